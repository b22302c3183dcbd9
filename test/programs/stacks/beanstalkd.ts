/** A work queue with a log on its volume. The producer connects for each job, and an idle worker waits in a request. */
import { Dialogue } from "../clients/dialogue.ts";
import { Ledger } from "../clients/ledger.ts";
import { imageOf, type Program } from "../program.ts";

const PORT = 11300;

export const beanstalkd: Program = {
  name: "beanstalkd",
  image: imageOf("exec beanstalkd -b /data", { programs: { "/usr/bin/beanstalkd": "beanstalkd" } }),
  stack: `
services:
  queue:
    image: beanstalkd
    init: true
    environment: [VERSION=$VERSION]
    volumes: ["data:/data"]
    stop_grace_period: 30s
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n3] }
volumes: { data: {} }
`,
  client() {
    const worker = Dialogue.withPort("queue", PORT, "watch mail\r\nignore default\r\nreserve\r\n");
    const operator = Dialogue.withPort("queue", PORT);
    const jobs = new Ledger();
    const peeks = new Map<string, string>();
    const stored = (ids: readonly string[]) =>
      operator.ask(`${ids.map((id) => peeks.get(id)).join("")}list-tube-used\r\n`, /^USING /);
    return {
      async use(id) {
        // The worker connects again if its connection has ended.
        worker.send("");
        using producer = Dialogue.withPort("queue", PORT);
        const [answer = ""] = await producer.ask(
          `put 0 0 60 ${id.length}\r\n${id}\r\n`,
          /^INSERTED /,
        );
        peeks.set(id, `peek ${answer.split(" ")[1]}\r\n`);
        jobs.add(id);
      },
      check: async () => ({ harm: { "lost jobs": await jobs.lost(stored) } }),
    };
  },
};
