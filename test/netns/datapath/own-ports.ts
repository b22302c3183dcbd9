/** The hook of own-state.ts for a mesh in network namespaces. It resets a test's open connections, and removes its ports. */
import { type Hook, type Owned, OwnState } from "../../support/own-state.ts";
import type { Mesh } from "./mesh.ts";

export function ownPorts(hook: Hook, meshOf: () => Mesh): OwnState {
  return new OwnState(hook, (owned) => removePorts(meshOf(), owned));
}

/** The names are those of open connections. */
export async function removePorts(mesh: Mesh, { names, ports }: Owned): Promise<void> {
  for (const name of names)
    await Promise.all(mesh.lab.places.map((place) => place.call({ call: "reset", name })));
  if (ports.length === 0) return;
  for (const port of ports) mesh.unpublish(port);
  await mesh.apply();
}
