import type { TrackedFlow } from "../tracked-flows.ts";

/** An established TCP connection with DNAT. */
export function makeFlow(fields: Partial<TrackedFlow> = {}): TrackedFlow {
  return {
    client: { address: "192.0.2.1", port: 4000 },
    server: { address: "192.168.99.100", port: 8080 },
    replyFrom: { address: "10.255.0.9", port: 80 },
    state: "ESTABLISHED",
    isAnswered: true,
    isAssured: true,
    leftS: 431_999,
    isPing: false,
    ...fields,
  };
}
