/** Factories for endpoint announcements in tests. */
import type { AnnouncedEndpoint, AnnouncedState } from "../endpoint-announcements.ts";

/** Endpoints by state. Those that are not gone get an address derived from their position in the list. */
export function announcedEndpoints(
  words: Readonly<Partial<Record<AnnouncedState, readonly string[]>>>,
): readonly AnnouncedEndpoint[] {
  const all = Object.entries(words) as [AnnouncedState, readonly string[]][];
  return all.flatMap(([state, taskIDs]) =>
    taskIDs.map((taskID, index) => ({
      taskID,
      state,
      addresses: state === "gone" ? [] : [{ vni: 4_096, address: `10.255.0.${(index % 200) + 9}` }],
      ports: [],
      ipv6Ports: [],
    })),
  );
}
