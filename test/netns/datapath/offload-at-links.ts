/** Prints the programs of flow offload on this namespace's links. With "remove", it removes them. */

import { programs } from "../../../src/kernel/bpf/programs.ts";
import { linkNames } from "../../../src/kernel/routes/links.ts";
import { libc } from "../../../src/kernel/system/libc.ts";
import { removeOffload } from "../../../src/node/datapath/offload/offload.ts";

if (process.argv[2] === "remove") removeOffload(linkNames());
const found = [...linkNames()].flatMap((link) =>
  (["ingress", "egress"] as const).flatMap((direction) =>
    programs(direction)
      .at(libc().if_nametoindex(link))
      .map(({ name }) => `${link} ${name}`),
  ),
);
process.stdout.write(found.sort().join("\n"));
