/** One floating address on one node, as the node reports it. */
export interface FloatingStatus {
  readonly address: string;
  /** The interface that has or would get the address. Absent if the node has none in its subnet. */
  readonly link?: string;
  /** Present while the node holds the address. It grows with each move. */
  readonly term?: number;
  /** The MAC address of another machine that answers for the address, and is no known member. */
  readonly usedBy?: string;
  /** Why the node has failed to take or announce the address. */
  readonly problem?: string;
  /** Why the node does not serve all ports of the address' services. */
  readonly obstacle?: string;
}
