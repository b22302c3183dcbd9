/** The addresses and routes of a simulated host. */
import { makeLink } from "../../../../src/kernel/routes/testing/host-objects.ts";
import type * as real from "../../../../src/kernel/routes/this-host.ts";
import { currentProcess } from "../world/process.ts";

export const thisHost: typeof real.thisHost = {
  addresses: (only) => (only === "IPv6" ? [] : thisHost.links().flatMap((link) => link.addresses)),
  links() {
    const { host } = currentProcess();
    host.interfaceListings += 1;
    return [makeLink("lo", "127.0.0.1/8"), makeLink("eth0", `${host.address}/24`)];
  },
  routes: () => [],
};
