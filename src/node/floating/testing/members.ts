/** Members of a LAN with one floating address. */
import type { NodeClaims } from "../claims.ts";
import type { Member } from "../election.ts";

export const ADDRESS = "192.168.99.50";
export const macOf = (index: number): string => `02:00:00:00:00:0${index}`;

export function member(
  index: number,
  state: Member["state"],
  { term, ...more }: Partial<NodeClaims> & { term?: number } = {},
): Member {
  const own = `192.168.99.${index}`;
  const claims = {
    links: [{ address: `${own}/24`, mac: macOf(index) }],
    terms: new Map(term === undefined ? [] : [[ADDRESS, term]]),
    handovers: [],
    failed: [],
    obstacles: new Map(),
    isReady: true,
    isLeaving: false,
    hasProgram: false,
    ...more,
  };
  const node = {
    nodeID: `n${index}`,
    index,
    underlayAddress: own,
    overlayAddress: "",
    addresses: [],
  };
  return { node, state, claims: state === undefined ? undefined : claims };
}
