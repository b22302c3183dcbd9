/** The users of the routes with auth, as a file in memory. A daemon that has no manager continues with it. */
import { hash } from "node:crypto";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { onceForEach } from "../../../base/data/memo.ts";
import { readIfPresent } from "../../../base/disk/files.ts";
import { type User, type UserLists, userListKey } from "../../../shared/cluster/routes/htpasswd.ts";
import { write } from "../memory-file.ts";
import { type ProxyProblem, type ProxyRoute, routeID } from "../proxy.ts";
import { NO_USERS } from "./auth-rules.ts";

export class UserFile {
  readonly #path: string;
  #lists: UserLists;

  /** The directory must be in memory. */
  constructor(directory: string) {
    this.#path = join(directory, "users-1.json");
    this.#lists = new Map(JSON.parse(readIfPresent(this.#path) ?? "[]"));
  }

  /** The lists arrive before the routes, so a list stays while a route still has it. */
  update(sent: UserLists, routes: readonly ProxyRoute[]): void {
    const used = new Set(routes.map(keyOf));
    const lists = new Map([...[...this.#lists].filter(([key]) => used.has(key)), ...sent]);
    if (!isDeepStrictEqual(lists, this.#lists)) write(this.#path, JSON.stringify([...lists]));
    this.#lists = lists;
  }

  /** The entries of the map `locks`. */
  locksOf(routes: readonly ProxyRoute[]): ReadonlyMap<string, string> {
    return new Map(
      routes.filter(keyOf).map((route) => [routeID(route), idOf(this.#listOf(route) ?? [])]),
    );
  }

  /** Managers report an unusable secret themselves. */
  problemsOf(routes: readonly ProxyRoute[]): readonly ProxyProblem[] {
    const message = "no manager has sent the users of its auth since the boot";
    const closed = routes.filter(keyOf).filter((route) => this.#listOf(route) === undefined);
    return closed.map(({ serviceID }) => ({ kind: "route", serviceID, message }));
  }

  usersOf(listID: string): readonly User[] | undefined {
    return [...this.#lists.values()].find((users) => idOf(users) === listID);
  }

  #listOf(route: ProxyRoute): readonly User[] | undefined {
    return this.#lists.get(keyOf(route) ?? "");
  }
}

function keyOf({ serviceID, options }: ProxyRoute): string | undefined {
  return options?.auth && userListKey(serviceID, options.auth);
}

/** It changes with the list, so HAProxy checks all credentials again. */
const idOf = onceForEach((users: readonly User[]) =>
  users.length === 0 ? NO_USERS : hash("sha256", JSON.stringify(users)),
);
