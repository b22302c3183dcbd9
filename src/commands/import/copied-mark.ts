/**
 * A label of the old Swarm with the IDs of all objects that a complete copy has found. The Swarm's last manager moves
 * only if no object is missing there.
 */
export const COPIED_LABEL = "weft.import.copied";
