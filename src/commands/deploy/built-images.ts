/** The images that a deploy builds. The manager's Engine builds them, so they suit the servers' processor. */

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { SystemError } from "../../base/errors.ts";
import { buildName } from "../../shared/cluster/build-names.ts";
import { isSameImage } from "../../shared/cluster/image-names.ts";
import {
  type ComposeOptions,
  type ComposeProgram,
  projectFlags,
} from "../compose/compose-program.ts";
import type { ConvertedFiles } from "../compose/convert-files.ts";
import { formatStack } from "../compose/escapes.ts";
import { borrowNames } from "./image-tags.ts";
import type { Workplace } from "./stack-deploy.ts";

/** The image of one service. */
export interface BuiltImage {
  /** The service's key in the file. */
  readonly key: string;
  /** The same in the stack. */
  readonly stackKey: string;
  /** The key of the service whose `build` makes the image. That is another one if this service only names its image. */
  readonly builder: string;
  /** The image's name, which only this deploy gives. */
  readonly name: string;
}

export interface Build {
  readonly compose: ComposeProgram;
  readonly options: ComposeOptions;
  /** The project's directory. It has `.env`, which can have the secrets of a build. */
  readonly directory: string;
  /** The project as Compose has printed it. */
  readonly project: Json;
  readonly images: readonly BuiltImage[];
}

/** Options of `docker compose build`. */
export interface BuildFlags {
  readonly pull: boolean;
  readonly "no-cache": boolean;
}

/** The variables of a build. They count before those of the user's shell and `.env`. */
const ENVIRONMENT = {
  // Without a platform, the Engine builds for its own.
  DOCKER_DEFAULT_PLATFORM: "",
  // Another builder would leave the image on another Engine.
  BUILDX_BUILDER: "default",
  // An attestation has the build's time, and so gives a cached image a new ID.
  BUILDX_NO_DEFAULT_ATTESTATIONS: "1",
};

/** Names the images of the services that have a `build`, or the image of one that has. */
export function builtImagesOf({
  project,
  stackName: stack,
  keyInStack,
}: Pick<ConvertedFiles, "project" | "stackName" | "keyInStack">): readonly BuiltImage[] {
  const day = new Date().toISOString().slice(0, 10).replaceAll("-", "");
  const tag = `${day}-${randomBytes(4).toString("hex")}`;
  const builders = buildersOf(project);
  const images: BuiltImage[] = [];
  for (const key of Object.keys(recordOf(project["services"]))) {
    const builder = builders.includes(key)
      ? key
      : builders.find((other) => isSameImage(nameIn(project, other), nameIn(project, key)));
    if (builder === undefined) continue;
    const name = buildName(stack, key, tag);
    // Keys such as `a_b` and `a-b` give one name.
    const isTaken = images.some((image) => image.name === name);
    images.push({
      key,
      stackKey: keyInStack(key),
      builder,
      name: isTaken ? `${name}-${images.length}` : name,
    });
  }
  return images;
}

function buildersOf(project: Json): readonly string[] {
  const services = Object.entries(recordOf(project["services"]));
  return services.flatMap(([key, service]) => ("build" in recordOf(service) ? key : []));
}

/** Compose's name for the service's image. */
function nameIn(project: Json, key: string): string {
  return imageIn(project, key) ?? `${stringOf(project["name"])}-${key}`;
}

function imageIn(project: Json, key: string): string | undefined {
  return stringOf(recordOf(recordOf(project["services"])[key])["image"]);
}

export function withBuiltImages(stack: Json, images: readonly BuiltImage[]): Json {
  const services = Object.entries(recordOf(stack["services"])).map(([key, service]) => {
    const image = images.find((each) => each.stackKey === key)?.name;
    return [key, image === undefined ? service : { ...recordOf(service), image }];
  });
  return { ...stack, services: Object.fromEntries(services) };
}

/** Builds the images. Compose prints its progress on standard error. */
export async function buildImages(
  build: Build,
  flags: BuildFlags,
  workplace: Workplace,
): Promise<void> {
  const { compose, options, directory, project } = build;
  const [program, ...words] = compose.command;
  const args = [
    ...words,
    ...projectFlags({ ...options, file: ["-"], "project-directory": directory }),
    "build",
    ...(["pull", "no-cache"] as const).flatMap((flag) => (flags[flag] ? `--${flag}` : [])),
  ];
  // Compose always sets its own names. All stacks of the project share them, and only a Dockerfile's FROM may need them.
  const unnamed = buildersOf(project).filter((key) => imageIn(project, key) === undefined);
  const restoreNames = await borrowNames(
    unnamed.map((key) => nameIn(project, key)),
    workplace,
  );
  const child = spawn(program, args, {
    env: { ...workplace.environment, ...ENVIRONMENT },
    signal: workplace.signal,
    stdio: ["pipe", process.stderr, process.stderr],
  });
  child.stdin.on("error", () => {}).end(formatStack(projectToBuild(build)));
  const [status] = (await once(child, "exit")) as [number | null];
  await restoreNames();
  if (status !== 0) throw new SystemError("the build has failed");
}

/** The keys that a build reads. The builder itself sets the deploy's names, so no other build can come in between. */
function projectToBuild({ project, images }: Build): Json {
  const all = recordOf(project["services"]);
  const services = Object.entries(all).map(([key, service]) => {
    const { image, build, platform, depends_on: order } = recordOf(service);
    // Compose prints no service of another profile, but keeps an optional dependency on it.
    const depends_on = Object.keys(recordOf(order)).filter((other) => other in all);
    const names = images.flatMap(({ builder, name }) => (builder === key ? name : []));
    const tags = [...listOf(recordOf(build)["tags"]), ...names];
    return [key, { image, platform, depends_on, build: build && { ...recordOf(build), tags } }];
  });
  const { name, secrets } = project;
  return { name, secrets, services: Object.fromEntries(services) };
}
