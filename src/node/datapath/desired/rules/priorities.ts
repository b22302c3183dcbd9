/** Priorities of Weft's chains. */
export const PRIORITY = {
  /** Before conntrack. */
  raw: -300,
  /** After conntrack, before routing. */
  mangle: -150,
  /** Shortly before the NAT chains of the Engine and of users, so that the mesh gets its published ports. */
  dstnat: -110,
  filter: 0,
  srcnat: 90,
} as const;
