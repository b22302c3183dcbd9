/** The images that a deploy builds. The manager's Engine builds them, so they suit the servers' processor. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { SystemError } from "../../base/errors.ts";
import { runProgram } from "../../base/process/program.ts";
import { isSameImage } from "../../shared/cluster/image-names.ts";
import {
  type ComposeOptions,
  type ComposeProgram,
  projectFlags,
} from "../compose/compose-program.ts";
import type { Workplace } from "./stack-deploy.ts";

export interface BuiltImage {
  /** The name that Compose gives it. */
  readonly name: string;
  /**
   * The name under which tasks run it: PROJECT-SERVICE. A registry may have an older image of the file's own name, and
   * Docker's CLI would choose that one.
   */
  readonly runsAs: string;
}

/** `docker tag` is ended after this time. */
const TAG_MS_MAX = 120_000;

export function builtImagesOf(project: Json): readonly BuiltImage[] {
  return Object.entries(recordOf(project["services"])).flatMap(([key, service]) => {
    const { build, image } = recordOf(service);
    const byDefault = `${stringOf(project["name"])}-${key}`;
    return build === undefined
      ? []
      : { name: stringOf(image) ?? byDefault, runsAs: byDefault.toLowerCase() };
  });
}

/** Gives the built images to all services that name them, also to those without a `build` of their own. */
export function withBuiltImages(
  stack: Json,
  images: readonly BuiltImage[],
): { readonly stack: Json; readonly keys: readonly string[] } {
  const services = recordOf(stack["services"]);
  const built = Object.entries(services).flatMap(([key, service]) => {
    const image = images.find(({ name }) =>
      isSameImage(name, stringOf(recordOf(service)["image"]) ?? ""),
    );
    return image === undefined
      ? []
      : [[key, { ...recordOf(service), image: image.runsAs }] as const];
  });
  return {
    stack: { ...stack, services: { ...services, ...Object.fromEntries(built) } },
    keys: built.map(([key]) => key),
  };
}

export interface Build {
  readonly compose: ComposeProgram;
  readonly options: ComposeOptions;
  /** The content of the file `-`. */
  readonly input: string;
  readonly images: readonly BuiltImage[];
}

/** Compose prints its progress on standard error. */
export async function buildImages(
  { compose, options, input, images }: Build,
  { environment, signal }: Workplace,
): Promise<void> {
  // These two settings of the user's machine would build for another processor, or on another Engine.
  const { DOCKER_DEFAULT_PLATFORM: _, ...kept } = environment;
  // An attestation has the build's time, and so gives a cached image a new ID.
  const env = { ...kept, BUILDX_BUILDER: "default", BUILDX_NO_DEFAULT_ATTESTATIONS: "1" };
  const [program, ...words] = compose.command;
  const child = spawn(program, [...words, ...projectFlags(options), "build"], {
    env,
    signal,
    stdio: ["pipe", process.stderr, process.stderr],
  });
  child.stdin.on("error", () => {}).end(input);
  const [status] = (await once(child, "exit")) as [number | null];
  if (status !== 0) throw new SystemError("the build has failed");
  for (const { name, runsAs } of images.filter((image) => image.name !== image.runsAs)) {
    const tagged = await runProgram("docker", ["tag", "--", name, runsAs], {
      environment,
      signal,
      deadlineMs: TAG_MS_MAX,
    });
    if (tagged.status !== 0) throw new SystemError(tagged.stderr.trim());
  }
}
