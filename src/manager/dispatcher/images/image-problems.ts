/** Writes the problems of pinned images to their services, where every manager's `weft why` finds them. */
import type { ImageProblem, Service } from "../../../shared/cluster/objects.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import type { Store } from "../../store/store.ts";

/** `problems`: by the image's ID. Services that have the right value are not written. */
export async function storeImageProblems(
  store: Pick<Store, "view" | "update">,
  problems: ReadonlyMap<string, ImageProblem>,
): Promise<void> {
  const isOutdated = (service: Service) =>
    !sameValue(service.imageProblems ?? {}, problemsOf(service, problems));
  for (const { id } of store.view().list("service").filter(isOutdated)) {
    await store.update((tx) => {
      const service = tx.get("service", id);
      if (service === undefined || !isOutdated(service)) return;
      const { imageProblems: _old, ...rest } = service;
      const imageProblems = problemsOf(service, problems);
      tx.put(
        "service",
        Object.keys(imageProblems).length === 0 ? rest : { ...rest, imageProblems },
      );
    });
  }
}

function problemsOf(
  { spec, previousSpec }: Service,
  problems: ReadonlyMap<string, ImageProblem>,
): Record<string, ImageProblem> {
  const entries = [spec, previousSpec].flatMap((each) => {
    // A damaged service may lack its spec.
    const imageID = each?.taskTemplate?.pinnedImage?.id ?? "";
    const problem = problems.get(imageID);
    return problem === undefined ? [] : [[imageID, problem] as const];
  });
  return Object.fromEntries(entries);
}
