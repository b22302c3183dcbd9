/** Names of services and networks: which are valid, which are equal, and which a service gets without one. */
import { type Random, randomBelow } from "../../../base/random.ts";
import { rpcError } from "../rpc-errors.ts";

/** The length of a name, which is one label of a DNS name. */
const LENGTH_MAX = 63;
const VALID = /^[A-Za-z0-9](?:[-_A-Za-z0-9]*[A-Za-z0-9])?$/;

/** Throws SwarmKit's refusal of a service's or network's name. */
export function checkName(name: string): void {
  if (!VALID.test(name)) {
    throw rpcError("InvalidArgument", "name must be valid as a DNS name component");
  }
  if (name.length > LENGTH_MAX) {
    throw rpcError("InvalidArgument", `name must be ${LENGTH_MAX} characters or fewer`);
  }
}

const QUALITIES =
  "able airy amber azure brave brisk calm clear crisp dense eager early even fair fast firm fond free fresh glad grand green keen kind late light lively loyal lucid mild neat noble plain prime proud quick quiet rapid ready round sharp silent sleek smooth solid still stout sunny swift tidy true vivid warm wise".split(
    " ",
  );
const THINGS =
  "anchor arch beacon bell birch bobbin bridge brook canal canvas cedar cliff cloth compass coral cove crane delta dune elm ember fern field fjord flax forge grove harbor heath heddle heron island jetty kite lantern larch ledge linen loom maple meadow mill moor oak orchard pearl pier pine plain pond quarry reed reef ridge river sail shuttle silk slope spindle spruce stream thread tide tower valley warp wharf willow yarn".split(
    " ",
  );

/** Returns a readable name for which `taken` is false, with a number if necessary. */
export function inventName(random: Random, taken: (name: string) => boolean): string {
  const pick = (words: readonly string[]) => words[randomBelow(random, words.length)];
  const name = `${pick(QUALITIES)}_${pick(THINGS)}`;
  if (!taken(name)) return name;
  for (let number = 2; ; number += 1) {
    if (!taken(`${name}${number}`)) return `${name}${number}`;
  }
}

/** Whether two names differ at most by case. */
export function isNamedLike(a: string, b: string): boolean {
  return a.toLowerCase() === b.toLowerCase();
}
