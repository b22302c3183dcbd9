/** Recognizes this host's own addresses. */
import { networkInterfaces } from "node:os";

export type IsOwn = (address: string) => boolean;

/** Uses the present addresses. */
export function ownAddresses(): IsOwn {
  const infos = Object.values(networkInterfaces()).flatMap((of = []) => of);
  const own = new Set(infos.map(({ address }) => address));
  return (address) => own.has(address) || address.startsWith("127.");
}
