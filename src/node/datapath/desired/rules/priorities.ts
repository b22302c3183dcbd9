/** Priorities of Weft's chains. */
export const PRIORITY = {
  /** Before the chains of all other programs. */
  first: -1_000_000_000,
  /** Before conntrack. */
  raw: -300,
  /** After conntrack, before routing. */
  mangle: -150,
  /** Shortly before the NAT chains of the Engine and of users, so that the mesh gets its published ports. */
  dstnat: -110,
  filter: 0,
  /** The filter chains of firewalld's own table. */
  firewalld: 10,
  srcnat: 90,
  /** After the chains of all other programs. */
  last: 1_000_000_000,
} as const;
