/** A program's stack with its client. */
import { LabError } from "../../src/lab/errors.ts";
import { NewLines } from "../../src/lab/new-lines.ts";
import { lastLines, type Service } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import type { Sample } from "./clients/client-process.ts";
import type { Program } from "./program.ts";
import { type Container, NETWORK, type Stage } from "./stage.ts";

const HEADER = `version: "3.8"\nnetworks: { default: { name: ${NETWORK}, external: true } }`;

export interface StackService {
  readonly name: string;
  readonly replicas: number;
  /** Whether it can run only on the stage's target. */
  readonly isPinned: boolean;
  /** Whether an update replaces its tasks. */
  readonly hasVersion: boolean;
}

interface ServiceJson {
  readonly Spec: {
    readonly Name: string;
    readonly Mode: { readonly Replicated: { readonly Replicas: number } };
    readonly TaskTemplate: {
      readonly ContainerSpec: { readonly Env?: readonly string[] };
      readonly Placement?: { readonly Constraints?: readonly string[] };
    };
  };
}

export class Deployment {
  readonly program: Program;
  readonly #stage: Stage;
  readonly #stack: string;
  readonly #client: Service;
  readonly #lines: NewLines;
  readonly #samples: Sample[] = [];
  #services: readonly StackService[] = [];
  #version = 0;

  private constructor(stage: Stage, program: Program, stack: string, client: Service) {
    this.program = program;
    this.#stage = stage;
    this.#stack = stack;
    this.#client = client;
    this.#lines = new NewLines(client.logFile);
  }

  /** A new name of the stack gives the program empty volumes. */
  static async create(stage: Stage, program: Program, stack: string): Promise<Deployment> {
    const client = await stage.startClient(program, `${stack}.client`);
    const deployment = new Deployment(stage, program, stack, client);
    await deployment.deployNextVersion();
    return deployment;
  }

  /** The services, as the stack file has them. */
  get services(): readonly StackService[] {
    return this.#services;
  }

  async deployNextVersion(): Promise<void> {
    const [stage, stack] = [this.#stage, this.#stack];
    await stage.docker(["stack", "deploy", "--resolve-image=never", "-c", "-", stack], {
      stdin: HEADER + this.program.stack,
      env: { VERSION: String(++this.#version) },
    });
    const label = { [`com.docker.stack.namespace=${stack}`]: true };
    const services = await stage.list<ServiceJson>("/services", { label });
    const pin = `node.hostname==${stage.target.name}`;
    this.#services = services.map(({ Spec: { Name, Mode, TaskTemplate } }) => ({
      name: Name,
      replicas: Mode.Replicated.Replicas,
      isPinned: TaskTemplate.Placement?.Constraints?.includes(pin) === true,
      hasVersion: TaskTemplate.ContainerSpec.Env?.includes(`VERSION=${this.#version}`) === true,
    }));
  }

  ownOf(containers: readonly Container[]): readonly Container[] {
    return containers.filter(({ service }) => service.startsWith(`${this.#stack}_`));
  }

  /** The client's results so far. Its log also has the errors of commands such as psql. */
  samples(): readonly Sample[] {
    if (!this.#client.running)
      throw new LabError(
        `the client of ${this.#stack} has ended:\n${lastLines(this.#client.output())}`,
      );
    for (const line of this.#lines.take()) {
      const [json] = /\{"atMs".*/.exec(line) ?? [];
      if (json !== undefined) this.#samples.push(JSON.parse(json) as Sample);
    }
    return this.#samples;
  }

  async remove(): Promise<void> {
    await this.#client.end("SIGKILL");
    await this.#stage.docker(["stack", "rm", this.#stack]);
    const isGone = async () => this.ownOf(await this.#stage.containers()).length === 0;
    await until(isGone, { what: `the tasks of ${this.#stack} to end`, intervalMs: 1_000 });
  }
}
