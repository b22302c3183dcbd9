/** The parts of a project that the conversion of each service reads, and their names in a stack. */
import { InvalidParameterError } from "../../base/errors.ts";
import type { DockerCli } from "./docker-cli.ts";
import type { Section } from "./section.ts";

export interface Project {
  readonly name: string;
  /** By their keys in the file. Each has an image or a build. */
  readonly services: ReadonlyMap<string, Section>;
  readonly networks: ReadonlyMap<string, Section>;
  readonly volumes: ReadonlyMap<string, Section>;
  readonly cli: DockerCli;
}

export function replicasOf(service: Section): number {
  return service.section("deploy").number("replicas") ?? service.number("scale") ?? 1;
}

/** The name of a service or network in the stack. It is part of a DNS label, so it has no dots. */
export function stackName(key: string): string {
  const letters = key.replaceAll(".", "-").split("");
  const isInner = (letter: string) => letter !== "-" && letter !== "_";
  return letters.slice(letters.findIndex(isInner), letters.findLastIndex(isInner) + 1).join("");
}

/** Throws an error if two entries would get one name. The cluster ignores the case of names. */
export function checkNames(kind: string, keys: Iterable<string>): void {
  const taken = new Map<string, string>();
  for (const key of keys) {
    const name = stackName(key).toLowerCase();
    const other = taken.get(name);
    if (name === "" || other !== undefined) {
      const problem = other === undefined ? "no name" : `the name of ${other}`;
      throw new InvalidParameterError(`the ${kind} ${key} has ${problem} in a stack. Rename it`);
    }
    taken.set(name, key);
  }
}

/** The name that the file gives to a network, volume, config or secret. Without one, the stack's name is the prefix. */
export function ownName(project: string, key: string, object: Section): string | undefined {
  const name = object.text("name");
  return name === `${project}_${key}` && object.flag("external") !== true ? undefined : name;
}
