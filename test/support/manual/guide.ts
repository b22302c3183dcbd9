/** Follows a page of the manual on a lab's machines, as its reader does. docs/internals/hacking.md has the notation. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { COMPOSE, DEBIAN_CLI, NEWEST_CLI } from "../../../src/lab/docker-clis.ts";
import { Host } from "../../../src/lab/host.ts";
import type { Lab } from "../../../src/lab/lab.ts";
import type { RunResult } from "../../../src/lab/process.ts";
import { traced } from "../../../src/lab/trace.ts";
import { until } from "../../../src/lab/until.ts";
import { LAPTOP_USER, LabLaptop } from "../lab-laptop.ts";
import { textOf } from "./examples.ts";
import { type CommandStep, isAsShown, type Step, stepsOf } from "./page-steps.ts";

export interface GuideOptions {
  /** Texts of the page, and the lab's values for them. A function is called when its text is reached. */
  readonly replace?: Readonly<Record<string, string | (() => Promise<string>)>>;
  /** Machines of the page, and the ones that type their commands. The laptop's context names the page's n1. */
  readonly machines?: Readonly<Record<string, string>>;
  /** For a test that continues on this host: it types the laptop's commands, except those of a mere client. */
  readonly operator?: string;
  /** Commands that cannot run in a lab. */
  readonly skip?: RegExp;
  /** Further commands that are repeated until they print what the page shows. */
  readonly repeat?: RegExp;
  /** For pages that continue with the files of another one. */
  readonly directory?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** These change nothing, so they are repeated until they print what the page shows. */
const QUERY =
  /^(curl|dig|weft (why|mesh|trace|status)|(docker|weft)( \w+)? (ls|ps|services|inspect|logs|status))\b/;
/** A Compose project needs a newer CLI than Debian 12 has. */
const NEEDS_NEWER_CLI = /\bweft (compose|deploy)\b/;
/** A step fails after this time. */
const STEP_MS = Number(process.env["WEFT_GUIDE_SECONDS"] ?? 240) * 1000;

const SSH_CONFIG = `Match user root
  ControlMaster auto
  ControlPath ~/.ssh/control-%C
  ControlPersist 10m
  ServerAliveInterval 10
`;

export class Guide {
  /** The working directory on every machine. */
  readonly directory: string;
  readonly #page: string;
  readonly #lab: Lab;
  readonly #options: GuideOptions;
  readonly #steps: readonly Step[];
  readonly #done = new Set<Step>();

  /** `page` is a page or some of its chapters, as `textOf` takes them. */
  constructor(page: string, lab: Lab, options: GuideOptions = {}) {
    const text = textOf(page);
    for (const old of Object.keys(options.replace ?? {})) {
      assert.ok(text.includes(old), `${page} lacks the text to replace: ${old}`);
    }
    this.directory = options.directory ?? `/run/manual/${basename(page).replace(/\.md.*/, "")}`;
    this.#page = page;
    this.#lab = lab;
    this.#options = options;
    this.#steps = stepsOf(text);
  }

  /** Runs the steps between each of these headings and the next one. */
  async run(...headings: readonly string[]): Promise<void> {
    for (const heading of headings) {
      const steps = this.#steps.filter((step) => step.heading === heading);
      assert.ok(steps.length > 0, `${this.#page} has no steps under "${heading}"`);
      for (const step of steps) await this.#take(step);
    }
  }

  /** Runs all steps that have not run. */
  async finish(): Promise<void> {
    for (const step of this.#steps) if (!this.#done.has(step)) await this.#take(step);
  }

  /** Writes a file into the working directory of every machine. */
  write(name: string, text: string): void {
    for (const machine of this.#machines().filter(({ isUp }) => isUp)) {
      const path = machine.path(join(this.directory, name));
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, text);
    }
  }

  async #take(step: Step): Promise<void> {
    this.#done.add(step);
    const { skip, repeat, operator } = this.#options;
    if (step.kind === "file") return this.write(step.name, await this.#replaced(step.text));
    if (skip?.test(step.text)) return;
    const text = await this.#replaced(step.text);
    const isOperators = step.machine === "c1" && !/^(curl|dig) /.test(text);
    const machine = isOperators ? (operator ?? step.machine) : step.machine;
    const command = { ...step, machine, text, output: await this.#replaced(step.output) };
    const isRepeated = QUERY.test(step.text) || repeat?.test(step.text);
    const type = () => this.#type(command);
    await traced(`${step.machine}# ${step.text}`, () =>
      isRepeated ? until(type, { what: "the page's output", timeoutMs: STEP_MS }) : type(),
    );
  }

  /** The command must print what the page shows. If the page shows nothing, it must succeed. */
  async #type({ machine: name, text, output }: CommandStep): Promise<true> {
    const machine = this.#machines().find(
      (each) => each.name === (this.#options.machines?.[name] ?? name),
    );
    assert.ok(machine, `the lab has no machine ${name}`);
    // Lab hosts have no systemd.
    const verb = /^systemctl (start|stop) weft$/.exec(text)?.[1];
    if (verb !== undefined && machine instanceof Host) {
      await (verb === "start" ? machine.startUnit() : machine.stopUnit());
      return true;
    }
    const { code, stdout } = await (machine instanceof Host
      ? this.#typeOnHost(machine, text)
      : this.#typeOnLaptop(text));
    assert.ok(
      output === "" ? code === 0 : isAsShown(stdout, output),
      `${this.#page}: ${name}# ${text}\nended with ${code} and printed:\n${stdout}\nThe page shows:\n${output}`,
    );
    return true;
  }

  #typeOnHost(host: Host, text: string): Promise<RunResult> {
    // `weft setup` installs this CLI, and it is the oldest one that readers have.
    const script = [
      `mkdir -p ${this.directory}; cd ${this.directory}; exec 2>&1`,
      `PATH="${REPOSITORY}/bin:${dirname(NEEDS_NEWER_CLI.test(text) ? NEWEST_CLI : DEBIAN_CLI)}:${dirname(COMPOSE)}:$PATH"`,
      text,
    ].join("\n");
    const env = { DOCKER_HOST: "unix:///run/weft.sock", ...this.#options.env };
    return host.exec(["bash", "-ec", script], { env, timeoutMs: STEP_MS });
  }

  async #typeOnLaptop(text: string): Promise<RunResult> {
    const { directory } = this;
    const { env = {}, machines } = this.#options;
    const laptop = await LabLaptop.of(this.#lab);
    const manager = this.#lab.hosts.find(({ name }) => name === (machines?.["n1"] ?? "n1"));
    if (/\b(docker|weft|ssh) /.test(text)) await follow(laptop, manager ?? assert.fail("no n1"));
    const own = `mkdir -p ${directory}; chown -R ${LAPTOP_USER} ${directory}; exec "$@"`;
    const cli = NEEDS_NEWER_CLI.test(text) ? "newest" : "debian";
    const argv = laptop.argv(`exec 2>&1\n${text}`, { directory, env, cli });
    return await laptop.machine.exec(["sh", "-ec", own, "sh", ...argv], { timeoutMs: STEP_MS });
  }

  async #replaced(text: string): Promise<string> {
    let result = text;
    for (const [old, value] of Object.entries(this.#options.replace ?? {})) {
      if (!result.includes(old)) continue;
      result = result.split(old).join(typeof value === "string" ? value : await value());
    }
    return result;
  }

  #machines() {
    return [...this.#lab.hosts, ...this.#lab.clients];
  }
}

/** The host of each laptop's current context. */
const contexts = new WeakMap<LabLaptop, Host>();

/** Gives the laptop the context and the SSH settings that the manual recommends. */
async function follow(laptop: LabLaptop, manager: Host): Promise<void> {
  if (contexts.get(laptop) === manager) return await laptop.reach(manager);
  await laptop.write(".ssh/config", SSH_CONFIG);
  await laptop.use(manager);
  contexts.set(laptop, manager);
}
