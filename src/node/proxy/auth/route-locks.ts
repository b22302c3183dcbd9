/** The daemon's part of basic auth: the users of each protected route, and the socket at which HAProxy asks for a check. */
import { join } from "node:path";
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { UserLists } from "../../../shared/cluster/routes/htpasswd.ts";
import { keyDirectory } from "../certificate-files.ts";
import { rootDirectory } from "../haproxy-tables.ts";
import type { ProxyProblem, ProxyRoute } from "../proxy.ts";
import { CHECK_SOCKET } from "./auth-rules.ts";
import { PasswordChecker } from "./password-checker.ts";
import { UserFile } from "./user-file.ts";

export interface Locks {
  /** The entries of the map `locks`. */
  readonly entries: ReadonlyMap<string, string>;
  readonly problems: readonly ProxyProblem[];
}

export class RouteLocks {
  readonly #directory: string;
  readonly #passwords: PasswordChecker;
  #users: UserFile | undefined;

  constructor(directory: string, clock: Clock, log: Logger) {
    this.#directory = directory;
    this.#passwords = new PasswordChecker({
      clock,
      log,
      usersOf: (id) => this.#users?.usersOf(id),
    });
  }

  /** Stores the lists that a manager has sent. Open `CertificateFiles` first: it puts their directory into memory. */
  async update(routes: readonly ProxyRoute[], sent: UserLists | undefined): Promise<Locks> {
    const users = (this.#users ??= new UserFile(keyDirectory(this.#directory)));
    if (sent !== undefined) users.update(sent, routes);
    const entries = users.locksOf(routes);
    if (entries.size > 0)
      await this.#passwords.listen(join(rootDirectory(this.#directory), CHECK_SOCKET));
    return { entries, problems: users.problemsOf(routes) };
  }

  close(): void {
    this.#passwords.close();
    this.#users = undefined;
  }
}
