/** Keeps a project's private files that Git does not track through a rollback, as other secrets keep their values. */
import type { SecretID } from "../../base/ids.ts";
import { PAYLOAD_BYTES_MAX } from "../../shared/cluster/objects/payload.ts";
import type { ContainerSpec, ServiceSpec } from "../../shared/cluster/objects.ts";
import {
  decodePack,
  encodePack,
  packPartOf,
  packSource,
  privateEntriesOf,
} from "../../shared/cluster/tasks/packs.ts";
import type { Transaction } from "../store/store.ts";
import { writePart } from "./pack-parts.ts";

type Reference = NonNullable<ContainerSpec["secrets"]>[number];

/** Gives each private file of `old` the content that it has in `present`. The other files of its directory go back. */
export function withPresentPrivateFiles(
  tx: Transaction,
  old: ServiceSpec,
  present: ServiceSpec,
): ServiceSpec {
  const [oldPacks, presentPacks] = [packsOf(old), packsOf(present)];
  const changed = new Map(
    [...oldPacks].flatMap(([key, parts]) => {
      const merged = mergedPack(tx, key, parts, presentPacks.get(key));
      return merged === undefined ? [] : [[key, merged] as const];
    }),
  );
  if (changed.size === 0) return old;
  const { containerSpec } = old.taskTemplate;
  const others = containerSpec.secrets?.filter((it) => !changed.has(partOf(it)?.key ?? "")) ?? [];
  const secrets = [...others, ...[...changed.values()].flat()];
  return {
    ...old,
    taskTemplate: { ...old.taskTemplate, containerSpec: { ...containerSpec, secrets } },
  };
}

/** The old pack with the present private files. Undefined if it has them already. */
function mergedPack(
  tx: Transaction,
  key: string,
  old: readonly Reference[],
  present: readonly Reference[] | undefined,
): readonly Reference[] | undefined {
  const [first] = old;
  const { labels } = tx.get("secret", first?.secretID ?? "")?.spec ?? {};
  if (present === undefined || first?.file === undefined || labels === undefined) return undefined;
  const [oldBytes, presentBytes] = [bytesOf(tx, old), bytesOf(tx, present)];
  const privates = new Map(privateEntriesOf(decodePack(presentBytes)).map((it) => [it.path, it]));
  const pack = encodePack(
    decodePack(oldBytes).map((entry) => {
      const later = privates.get(entry.path);
      return entry.kind === "file" && later?.kind === "file" && !later.isTracked ? later : entry;
    }),
  );
  if (pack.equals(oldBytes)) return undefined;
  const { file } = first;
  const size = PAYLOAD_BYTES_MAX.secret;
  return Array.from({ length: Math.ceil(pack.length / size) }, (_, number) => {
    const name = `${first.secretName.slice(0, first.secretName.lastIndexOf("."))}.${number}`;
    const data = pack.subarray(number * size, (number + 1) * size).toString("base64");
    return {
      secretID: writePart(tx, "secret", { name, labels, data }) as SecretID,
      secretName: name,
      file: { ...file, name: `${packSource(key)}/${number}` },
    };
  });
}

/** The parts of the packs that are secrets, in their order. */
function packsOf({ taskTemplate }: ServiceSpec): ReadonlyMap<string, readonly Reference[]> {
  const parts = (taskTemplate.containerSpec.secrets ?? [])
    .filter(partOf)
    .toSorted((a, b) => (partOf(a)?.number ?? 0) - (partOf(b)?.number ?? 0));
  return Map.groupBy(parts, (part) => partOf(part)?.key ?? "");
}

function partOf({ file }: Reference) {
  return packPartOf(file?.name ?? "");
}

function bytesOf(tx: Transaction, parts: readonly Reference[]): Buffer {
  return Buffer.concat(
    parts.map(({ secretID }) => Buffer.from(tx.get("secret", secretID)?.spec.data ?? "", "base64")),
  );
}
