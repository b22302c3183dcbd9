import assert from "node:assert/strict";
import { test } from "node:test";
import { ciphersIn } from "./profile.ts";
import { ENTRANCES, KINDS, type System, type SystemCosts } from "./system-costs.ts";
import { renderEncryption } from "./table.ts";

const REPORT = `# Samples,Symbol
 600        ,[k] pv_native_safe_halt
 140        ,[k] nft_do_chain
 40         ,[k] chacha_8block_xor_avx2
 18         ,[.] _dl_relocate_object
 2          ,[k] poly1305_init_arch
`;

function costsOf(system: System, cost: number, report = ""): SystemCosts {
  const rows = ENTRANCES.flatMap((entrance) =>
    KINDS.map((kind) => {
      const median = entrance === "port" && kind === "new" ? 2 * cost : cost;
      return { entrance, kind, rounds: [median * 3, median, median / 2] };
    }),
  );
  return { system, rows, ciphers: ciphersIn(report) };
}

const SYSTEMS = [
  costsOf("WireGuard", 100),
  costsOf("Docker Swarm", 150),
  costsOf("Weft", 120, REPORT),
  costsOf("unencrypted", 60),
];

test("each row divides Weft's median by Docker Swarm's and by the floor's", () => {
  const text = renderEncryption({ kernel: "6.12", systems: SYSTEMS });
  assert.match(text, /^port: new connection +240 +300 +0\.80 +200 +1\.20 +120$/m);
  assert.match(text, /^virtual IP: new connection +120 +150 +0\.80 +100 +1\.20 +60$/m);
});

test("a cipher's share leaves out idle time, and only its large functions are named", () => {
  const text = renderEncryption({ kernel: "6.12", systems: SYSTEMS });
  assert.match(text, /functions\nWeft: 21 %, chacha_8block_xor_avx2$/);
});

test("a missing system is an error", () => {
  const systems = SYSTEMS.slice(1);
  assert.throws(() => renderEncryption({ kernel: "6.12", systems }), /did not measure WireGuard/);
});
