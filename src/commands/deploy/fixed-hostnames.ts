/** Gives a fixed host name to a converted service with a volume, which may be read-only or its image's `VOLUME`. Pure. */
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { COMPOSE_SERVICE_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { fixedHostname } from "../compose/host-names.ts";
import { containerIn, mountsIn, withContainer } from "./written-services.ts";

/**
 * The spec with a fixed host name. A service that runs with one of its own names as its host name keeps that, because it
 * may have its files below it.
 */
export function withFixedHostname(spec: Json, stored: Json | undefined): Json {
  const networks = listOf(recordOf(spec["TaskTemplate"])["Networks"]).map(recordOf);
  const isConverted = COMPOSE_SERVICE_LABEL in recordOf(spec["Labels"]);
  if (!isConverted || networks.some(({ Target }) => Target === "host")) return spec;
  const mode = recordOf(spec["Mode"]);
  const fixed = fixedHostname(
    String(spec["Name"]),
    Object.keys(mode).every((it) => it === "Replicated"),
  );
  const hasVolume = mountsIn(spec).some(({ Type, Source }) => Type === "volume" && Source);
  const given = containerIn(spec)["Hostname"] || (hasVolume && fixed);
  if (given !== fixed) return spec;
  const present = stringOf(containerIn(stored ?? {})["Hostname"]);
  const isOwnName = networks.some(({ Aliases }) =>
    listOf(Aliases).some((alias) => String(alias).toLowerCase() === present),
  );
  const isAlone = Number(recordOf(mode["Replicated"])["Replicas"] ?? 1) <= 1;
  return withContainer(spec, { Hostname: isOwnName && isAlone ? present : fixed });
}
