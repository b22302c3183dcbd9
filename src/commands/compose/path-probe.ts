/**
 * Compose and Docker's CLI make every path absolute. A second reading through two symbolic links shows which ones
 * depend on the working directory or on the user's home, also in included files and through variables.
 */
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { pathIn } from "./path-roles.ts";

export class PathProbe implements Disposable {
  readonly #directory = mkdtempSync(join(tmpdir(), "weft-paths-"));
  readonly #root = join(this.#directory, "root");
  readonly #home = join(this.#directory, "home");

  constructor() {
    symlinkSync("/", this.#root);
    symlinkSync(homedir(), this.#home);
  }

  /** The environment of the second reading. Go takes $PWD for the working directory. */
  environment(first: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
    return { ...first, PWD: this.moved("."), HOME: this.#home };
  }

  /** The same file in the second reading. */
  moved(path: string): string {
    return join(this.#root, resolve(path));
  }

  /** As `./data`, `../data` or `~/data`, for a path of the second reading. Undefined if the file has it absolute. */
  nameOf(path: string, projectDirectory: string): string | undefined {
    if (pathIn(this.#directory, path) === undefined) return undefined;
    if (pathIn(this.#root, path) === undefined) return `~/${relative(this.#home, path)}`;
    const name = relative(this.moved(projectDirectory), path);
    return name === "" ? "." : name.split("/")[0] === ".." ? name : `./${name}`;
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true });
  }
}
