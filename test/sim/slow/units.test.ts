/** Tests of single modules that need time, sockets, disks or etcd. The platform must be in place before they are loaded. */
import "../cluster/platform/install.ts";
import { globSync } from "node:fs";

const files = globSync(`${import.meta.dirname}/../cluster/units/*.cases.ts`).sort();
await Promise.all(files.map((file) => import(file)));
