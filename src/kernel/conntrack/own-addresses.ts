/** Recognizes this host's own addresses. */
import { networkInterfaces } from "node:os";

export type IsOwn = (address: string) => boolean;

/** The present addresses of the host's links. */
export function hostAddresses(): ReadonlySet<string> {
  const infos = Object.values(networkInterfaces()).flatMap((of = []) => of);
  return new Set(infos.map(({ address }) => address));
}

export function isOwnAmong(own: ReadonlySet<string>): IsOwn {
  return (address) => own.has(address) || address.startsWith("127.");
}
