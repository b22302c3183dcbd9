/** Reads the state of an HAProxy process. */
import { SystemError } from "../../base/errors.ts";
import { emptyTables, type Server, type Tables } from "./desired-tables.ts";
import { MAPS, mapFile } from "./haproxy-tables.ts";
import type { RuntimeAPI } from "./runtime-api.ts";

/** A line of a table, by the names of its columns. */
export type Row = (column: string) => string;

export async function readTables(api: RuntimeAPI, directory: string): Promise<Tables> {
  const tables = emptyTables();
  for (const name of MAPS) {
    const answer = await api.ask(`show map ${mapFile(directory, name)}`);
    if (answer.startsWith("Unknown map identifier")) {
      // Such a process would serve protected routes without a password. The pool ends it.
      if (name === "options") throw new SystemError("HAProxy has no rules for routes' options");
      tables.absent.add(name);
      continue;
    }
    for (const line of linesOf(answer)) {
      const [reference = "", key = "", value = ""] = line.split(" ");
      if (!reference.startsWith("0x")) throw new SystemError(`HAProxy's map ${name}: ${line}`);
      tables.maps[name].set(key, value);
    }
  }
  for (const row of rowsOf(await api.ask("show servers state"), " ")) {
    // The way to the proxy's own TLS is no task.
    if (row("be_name") === "own") continue;
    const servers = tables.servers.get(row("be_name")) ?? new Map<string, Server>();
    tables.servers.set(row("be_name"), servers);
    servers.set(row("srv_name"), {
      address: row("srv_addr"),
      port: Number(row("srv_port")),
      weight: Number(row("srv_uweight")),
      state: row("srv_admin_state") === "0" ? "ready" : "draining",
    });
  }
  return tables;
}

/** The rows of a backend and its servers, or of all backends without their servers. */
export async function readStatistics(api: RuntimeAPI, backend?: string): Promise<readonly Row[]> {
  return rowsOf(await api.ask(`show stat ${backend ?? -1} ${backend ? -1 : 2} -1`), ",");
}

export async function readFrontends(api: RuntimeAPI): Promise<readonly Row[]> {
  return rowsOf(await api.ask("show stat -1 1 -1"), ",");
}

export async function countOpenFrontends(api: RuntimeAPI): Promise<number> {
  const rows = await readFrontends(api);
  return rows.filter((row) => ["OPEN", "FULL"].includes(row("status"))).length;
}

/** A text that changes with each request and response. It costs far less than the backends' statistics. */
export async function readActivity(api: RuntimeAPI): Promise<string> {
  const rows = await readFrontends(api);
  return rows.flatMap((row) => ["req_tot", "bout", "hrsp_5xx"].map(row)).join();
}

export async function readInfo(api: RuntimeAPI): Promise<ReadonlyMap<string, string>> {
  const pairs = linesOf(await api.ask("show info")).map((line) => line.split(": "));
  return new Map(pairs.map(([name = "", value = ""]) => [name, value]));
}

export function linesOf(text: string): readonly string[] {
  return text.split("\n").filter((line) => line !== "");
}

/** The line that begins with "# " names the columns. */
function rowsOf(text: string, separator: string): readonly Row[] {
  const lines = linesOf(text);
  const header = lines.findIndex((line) => line.startsWith("# "));
  if (header === -1) throw new SystemError(`HAProxy prints no table: ${lines[0] ?? ""}`);
  const names = lines[header]?.slice(2).split(separator) ?? [];
  const columns = new Map(names.map((name, at) => [name, at]));
  return lines.slice(header + 1).map((line) => {
    const values = line.split(separator);
    return (column) => values[columns.get(column) ?? -1] ?? "";
  });
}
