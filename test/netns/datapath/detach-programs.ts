/** Removes Weft's eBPF programs from the links in its arguments, as another program might. */
import { removeOffload } from "../../../src/node/datapath/offload/offload.ts";

removeOffload(process.argv.slice(2));
