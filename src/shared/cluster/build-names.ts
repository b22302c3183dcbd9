/**
 * The names of the images that `weft deploy` builds: `weft.invalid/STACK/SERVICE:TAG`. Each deploy has a tag of its own,
 * so no other build can take a name. No registry can have this host (RFC 6761).
 */
import { parseImageReference } from "./image-names.ts";

const BUILD_NAME = /^weft\.invalid\/[^/]+\/[^/@]+$/;

export function buildName(stack: string, service: string, tag: string): string {
  return `weft.invalid/${asComponent(stack)}/${asComponent(service)}:${tag}`;
}

export function isBuildName(image: string): boolean {
  return BUILD_NAME.test(image);
}

/** Whether both names are builds of one service. */
export function areBuildsOfOneService(one: string, other: string): boolean {
  return isBuildName(one) && parseImageReference(one).name === parseImageReference(other).name;
}

/** An image's name allows fewer characters than a service's. */
function asComponent(name: string): string {
  return (
    name
      .toLowerCase()
      .match(/[a-z0-9]+/g)
      ?.join("-") ?? "unnamed"
  );
}
