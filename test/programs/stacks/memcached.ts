/** A cache of sessions with one replica. Each restart loses them, so a needless restart shows. */
import { Dialogue } from "../clients/dialogue.ts";
import { Ledger } from "../clients/ledger.ts";
import { imageOf, type Program } from "../program.ts";

const PORT = 11211;

export const memcached: Program = {
  name: "memcached",
  image: imageOf("exec memcached -u app -t 1", { programs: { "/usr/bin/memcached": "memcached" } }),
  stack: `
services:
  cache:
    image: memcached
    environment: [VERSION=$VERSION]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.role==worker, node.hostname!=n2] }
`,
  client() {
    const application = Dialogue.withPort("cache", PORT);
    const operator = Dialogue.withPort("cache", PORT);
    const sessions = new Ledger();
    // The command needs at least one key.
    const stored = (ids: readonly string[]) => operator.ask(`get 0 ${ids.join(" ")}\r\n`, /^END$/);
    return {
      async use(id) {
        await application.ask(`set ${id} 0 0 ${id.length}\r\n${id}\r\n`, /^STORED$/);
        sessions.add(id);
      },
      check: async () => ({ harm: { "lost sessions": await sessions.lost(stored) } }),
    };
  },
};
