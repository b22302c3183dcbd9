/** The rules avoid things that some version of nftables or the kernel refuses or gets wrong. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { TABLE } from "../../../../shared/mesh/kernel-names.ts";
import { makeFacts, makeService, makeView } from "../../testing/datapath-views.ts";
import { desired } from "../desired.ts";

const PORT = { protocol: "tcp", publishedPort: 8080, targetPort: 80 } as const;
const LIMITED = { ...PORT, allowedSources: ["10.0.0.0/8"], boundTo: ["192.168.99.0/24"] };

function meshTable() {
  const view = makeView({ services: [makeService(8080, { ports: [LIMITED] })] });
  const table = desired(view, makeFacts(view)).ruleset.get(TABLE);
  assert(table !== undefined);
  return table;
}

it("no map has a conntrack zone: nftables 0.9.8 swaps the bytes of such a value, and 1.1.7 those of such a key", () => {
  const types = [...meshTable().sets.values()].map(({ type }) => type);
  assert(types.length > 0);
  assert.deepEqual(
    types.filter((type) => type.includes("ct zone")),
    [],
  );
});

it("no rule looks up `meta l4proto` in a set with intervals: nftables 1.0.6 converts it, and Linux 6.12.117 refuses that", () => {
  const { chains, sets } = meshTable();
  const withIntervals = [...sets].filter(([, { type }]) => type.includes("flags interval"));
  const names = new Set(withIntervals.map(([name]) => name));
  const keys = [...chains.values()].flatMap(({ rules }) =>
    rules.flatMap(({ text }) =>
      [...text.matchAll(/(\S+(?: \S+)?(?: \. \S+ \S+)*) (?:!= )?@(\w+)/g)]
        .filter(([, , set = ""]) => names.has(set))
        .map(([, key = ""]) => key),
    ),
  );
  assert(keys.length > 0);
  assert.deepEqual(
    keys.filter((key) => key.includes("meta l4proto")),
    [],
  );
});
