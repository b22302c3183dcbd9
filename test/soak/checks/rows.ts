/** A client on the LAN commits rows to PostgreSQL all the time. Each acknowledged row has to stay. */
import { POSTGRES } from "../../../src/lab/images.ts";
import type { Lab } from "../../../src/lab/lab.ts";
import type { Service } from "../../../src/lab/process.ts";
import { DATABASE_PORT, PASSWORD } from "../stacks/places.ts";
import { breach, type Fault } from "./fault.ts";

const service = "data_db";
const ROW = /^[\da-f-]{36}$/gm;
/** Keeps one session for as long as it lasts. psql prints a row's ID after its commit. */
const WRITE = `while true; do "$@" <<'SQL'; sleep 1; done
create table if not exists rows (id uuid);
insert into rows values (gen_random_uuid()) returning id \\watch 0.3
SQL`;

export class Rows {
  readonly #lab: Lab;
  readonly #writer: Service;
  /** Rows whose loss has been reported. */
  readonly #lost = new Set<string>();
  #checked = 0;

  private constructor(lab: Lab, writer: Service) {
    this.#lab = lab;
    this.#writer = writer;
  }

  static async start(lab: Lab): Promise<Rows> {
    return new Rows(lab, await lab.client().spawn(["sh", "-c", WRITE, "writer", ...psql(lab)]));
  }

  get count(): number {
    return this.#acknowledged().length;
  }

  async faults(): Promise<readonly Fault[]> {
    const count = this.count;
    const isWriting = count > this.#checked;
    this.#checked = count;
    const missing = await this.#missing();
    if (typeof missing === "string")
      return [{ expected: `${service} answers`, seen: missing, service }];
    const idle = { expected: `${service} commits rows`, seen: "no new one", service };
    return [...this.#report(missing), ...(isWriting ? [] : [idle])];
  }

  /** Only the breaches. The database may be away. */
  async losses(): Promise<readonly Fault[]> {
    const missing = await this.#missing();
    return typeof missing === "string" ? [] : this.#report(missing);
  }

  #report(missing: readonly string[]): readonly Fault[] {
    if (missing.length === 0) return [];
    for (const row of missing) this.#lost.add(row);
    const seen = `${missing.length} of ${this.count} are gone`;
    return [breach(`${service} has the committed row ${missing[0]}`, seen)];
  }

  #acknowledged(): readonly string[] {
    return this.#writer.output().match(ROW) ?? [];
  }

  /** A string is the client's error. */
  async #missing(): Promise<readonly string[] | string> {
    const acknowledged = this.#acknowledged();
    const { code, stdout, stderr } = await this.#lab
      .client()
      .exec([...psql(this.#lab), "-c", "table rows"]);
    // An empty database lacks the table.
    if (code !== 0 && !stderr.includes('"rows" does not exist')) return stderr.split("\n")[0] ?? "";
    return [
      ...new Set(acknowledged).difference(new Set(stdout.split("\n"))).difference(this.#lost),
    ];
  }
}

/** The client tries the nodes in turn. */
function psql({ hosts }: Lab): readonly string[] {
  const server = `host=${hosts.map(({ ip }) => ip).join()} port=${DATABASE_PORT}`;
  const connection = `${server} user=postgres password=${PASSWORD} connect_timeout=3 tcp_user_timeout=10000 keepalives_idle=5 keepalives_interval=1`;
  return [`${POSTGRES}/bin/psql`, "-XAtq", "-v", "ON_ERROR_STOP=1", connection];
}
