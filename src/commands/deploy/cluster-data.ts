/** Asks the cluster for the facts that `planData` needs, and applies its plan to a deploy. */
import { posix } from "node:path";
import { type Json, recordOf } from "../../base/data/decode.ts";
import { messageOf, NotFoundError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { type ClusterData, planData } from "./data-plan.ts";
import { type ReadImageFiles, withImageFiles } from "./image-files.ts";
import type { Source } from "./stack-source.ts";
import { knownVolumesOf, readStackState } from "./stack-state.ts";
import { imageIn } from "./written-services.ts";

const NOT_PULLED = "  An image that is not built or pulled yet may add a volume for each VOLUME.";

export interface ClusterDataInit {
  /** Makes a GET request to the manager. */
  readonly ask: (path: string) => Promise<unknown>;
  /** Lets the manager's Engine pull the images that it lacks. Only an image shows its `VOLUME`. */
  readonly pull?:
    | {
        readonly image: (name: string, login: string) => Promise<unknown>;
        readonly warn: (text: string) => void;
        readonly files: ReadImageFiles;
      }
    | undefined;
}

export interface PlannedSource extends Source {
  /** The choices, for the plan. */
  readonly dataLines: readonly string[];
}

/** The deploy with its volumes. Throws if the deploy would start a service without its data. */
export async function withPlannedData(
  source: Source,
  init: ClusterDataInit,
): Promise<PlannedSource> {
  const { writes, paths } = source;
  const cluster = await readClusterData(source, init);
  const { services: planned, lines } = planData(writes.services, paths, cluster);
  const isDeclared = (image: string, path: string) =>
    cluster.imageVolumes.get(image)?.some((each) => posix.resolve("/", each) === path);
  const services: Json[] = [];
  for (const spec of planned) {
    const stored = cluster.stored.find(({ Name }) => Name === spec["Name"]);
    const read: ReadImageFiles = async (image, path) =>
      isDeclared(imageIn(spec), path) ? await init.pull?.files(image, path) : undefined;
    services.push(await withImageFiles(spec, stored, read));
  }
  const isOpen = !init.pull && writes.services.some((it) => !cluster.imageVolumes.has(imageIn(it)));
  const all = isOpen ? [...lines, NOT_PULLED] : lines;
  const dataLines = all.length === 0 ? [] : ["Mounts:", ...all];
  return { ...source, writes: { ...writes, services }, dataLines };
}

async function readClusterData(
  { stack, writes }: Source,
  init: ClusterDataInit,
): Promise<ClusterData> {
  const images = [...new Set(writes.services.map(imageIn))];
  const loginOf = (image: string) =>
    writes.logins[String(writes.services.find((spec) => imageIn(spec) === image)?.["Name"])] ?? "";
  const [state, found] = await Promise.all([
    readStackState(stack.name, init.ask),
    Promise.all(
      images.map(async (image) => ({ image, paths: await volumesOf(image, loginOf(image), init) })),
    ),
  ]);
  return {
    stored: state.stored,
    volumes: knownVolumesOf(state),
    anonymous: new Map(Object.entries(state.Anonymous ?? {})),
    imageVolumes: new Map(found.flatMap(({ image, paths }) => (paths ? [[image, paths]] : []))),
  };
}

/** The paths of the image's `VOLUME`. Undefined if the manager's Engine does not get the image. */
async function volumesOf(
  image: string,
  login: string,
  { ask, pull }: ClusterDataInit,
): Promise<readonly string[] | undefined> {
  const inspect = () =>
    ask(`/images/${encodeURIComponent(image)}/json`).then(
      (answer) => Object.keys(recordOf(recordOf(recordOf(answer)["Config"])["Volumes"])),
      (error: unknown) => {
        if (!(error instanceof NotFoundError)) throw error;
        return undefined;
      },
    );
  const paths = await inspect();
  if (paths !== undefined || pull === undefined) return paths;
  const [name, digest] = image.split("@");
  let reason = "no registry has answered for it";
  if (digest !== undefined) {
    pull.warn(`Pulling ${name}\n`);
    try {
      await pull.image(image, login);
      return await inspect();
    } catch (error) {
      reason = plainText(messageOf(error));
    }
  }
  pull.warn(
    `Warning: the manager lacks the image ${name}, so a VOLUME in it gets its name at the next deploy, after a task has found it: ${reason}\n`,
  );
  return undefined;
}
