/**
 * Detects changes of legacy iptables rules, which cause no event. The kernel returns an outline of each table (number
 * of rules, size, hook offsets) with two system calls and without a lock. A rule that is replaced by one of equal size
 * is found by the regular audit.
 */
import { libc } from "../../../kernel/system/libc.ts";
import { PolledFiles } from "../../../kernel/system/polled-files.ts";
import { AF_INET, AF_INET6, SOCK_CLOEXEC, SOCK_DGRAM } from "../../../kernel/system/sockets.ts";
import { FIREWALL_TOOLS, type FirewallTool, LEGACY_TABLES } from "./filter-table.ts";

/** IPT_SO_GET_INFO and IP6T_SO_GET_INFO. Of struct ipt_getinfo, only the table's name is set. */
const GET_INFO = 64;
const INFO_BYTES = 84;
const TABLE = "filter";
/** Address family and socket level. */
const FAMILIES: Readonly<Record<FirewallTool, readonly [family: number, level: number]>> = {
  iptables: [AF_INET, 0],
  ip6tables: [AF_INET6, 41],
};

/** The outline of one family's filter table. Undefined if it does not exist. */
export type ReadLegacyTable = (family: FirewallTool) => string | undefined;

export class LegacyTables {
  readonly #read: ReadLegacyTable;
  #known: string | undefined;

  constructor(read?: ReadLegacyTable) {
    const files = new PolledFiles();
    this.#read = read ?? ((tool) => readLegacyTable(files, tool));
  }

  /** The present outlines. */
  outlines(): string {
    return FIREWALL_TOOLS.map(this.#read).join();
  }

  /** Stores the outlines for later comparisons. */
  note(outlines: string): void {
    this.#known = outlines;
  }

  /** Makes the next comparison report a change, because Weft has changed the tables itself. */
  invalidate(): void {
    this.#known = "";
  }

  /** Whether a table has changed since `note`. False before. */
  haveChanged(): boolean {
    return this.#known !== undefined && this.outlines() !== this.#known;
  }
}

/** Reads only an existing table, because the kernel would create a missing one. */
function readLegacyTable(files: PolledFiles, tool: FirewallTool): string | undefined {
  const tables = files.read(LEGACY_TABLES[tool]);
  if (tables === undefined || tables === "" || !tables.split("\n").includes(TABLE))
    return undefined;
  const { socket, getsockopt, close } = libc();
  const [family, level] = FAMILIES[tool];
  const fd = socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return undefined;
  try {
    const info = Buffer.alloc(INFO_BYTES);
    info.write(TABLE, "latin1");
    const isThere = getsockopt(fd, level, GET_INFO, info) === 0;
    return isThere ? info.toString("base64") : undefined;
  } finally {
    close(fd);
  }
}
