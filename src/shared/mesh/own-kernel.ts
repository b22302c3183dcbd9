/** A node's own state, which needs no manager. `weft mesh` and `weft trace` then show only this node's kernel. */
import type { PortProblem, Task } from "../cluster/objects.ts";
import type { KernelMesh } from "./kernel-mesh.ts";
import type { Mesh } from "./mesh.ts";
import type { HostTrace, TraceQuestion } from "./trace-result.ts";

export interface OwnKernel {
  /** As the managers sent it last. */
  readonly mesh: Mesh;
  /** This node's tasks, with their present status. */
  readonly tasks: readonly Task[];
  readonly portProblems: readonly PortProblem[];
  inspect(): Promise<KernelMesh>;
  trace(packet: TraceQuestion): Promise<HostTrace>;
}
