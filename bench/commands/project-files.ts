/** The deploys of a project whose service may write a directory of the project. Docker Swarm sends no such files. */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { IMAGE } from "./project.ts";
import { HOME, type Typed } from "./stopwatch.ts";
import { repeat, type Turn } from "./turn.ts";

const TITLES = {
  untracked: "weft deploy --copy-untracked",
  first: "weft deploy, tracked files, first",
  unchanged: "weft deploy, tracked files, unchanged",
  changed: "weft deploy, tracked files, one changed",
} as const;
/** A thousand of these stay below the 10 MB that a project may send. */
const FILE_BYTES = 8_000;
const FOLDERS = 10;

export async function withFiles(turn: Turn, files: number): Promise<void> {
  const { watch, rounds, isSelected, type } = turn;
  const { untracked, first, unchanged, changed } = TITLES;
  if (!Object.values(TITLES).some(isSelected)) return;
  const { manager } = watch.cluster;
  const [stack, size] = [`site${files}`, `${files.toLocaleString("en-US")} files`];
  const directory = `${HOME}/${stack}`;
  const write = (number: number) => {
    const folder = manager.path(`${directory}/site/${number % FOLDERS}`);
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${folder}/${number}.html`, randomBytes(FILE_BYTES / 2).toString("hex"));
  };
  const git = (...words: readonly string[]) => manager.execOk(["git", "-C", directory, ...words]);
  const deploy = (action: RegExp, flag = ""): Typed => ({
    command: `env -C ${directory} weft deploy ${flag}`,
    prints: [1, action],
  });
  const remove = () =>
    watch.measure({ command: `weft rm ${stack} --volumes --yes`, prints: [1, /^Deleted volume /] });

  for (let number = 0; number < files; number++) write(number);
  writeFileSync(manager.path(`${directory}/compose.yaml`), fileOf(files));
  await git("init");
  if (isSelected(untracked)) {
    await type({ title: untracked, size, weft: deploy(/ create$/, "--copy-untracked") });
    await remove();
  }
  if (![first, unchanged, changed].some(isSelected)) return;
  await git("add", ".");
  await type({ title: first, size, weft: deploy(/ create$/) });
  await repeat(turn, { title: unchanged, size, weft: deploy(/ unchanged$/) });
  for (let round = 0; round < rounds && isSelected(changed); round++) {
    write(round);
    await type({ title: changed, size, weft: deploy(/_web +change /) });
  }
  await remove();
}

/** The service runs on the worker, and fails unless it has all files. */
function fileOf(files: number): string {
  const web = {
    image: IMAGE,
    command: ["sh", "-c", `[ $$(find /site -name '*.html' | wc -l) = ${files} ] && exec httpd -f`],
    stop_signal: "SIGKILL",
    volumes: ["./site:/site"],
    deploy: { placement: { constraints: ["node.role==worker"] } },
  };
  return JSON.stringify({ services: { web } });
}
