/** Labels as the API checks them. */
import { refuseNewProblems, serviceLabelProblems } from "../labels/label-problems.ts";
import type { Labels, ServiceSpec } from "../objects.ts";
import { makeService } from "./factories.ts";

export function specWithLabels(labels: Labels): ServiceSpec {
  return { ...makeService({}).spec, labels };
}

/** Throws the API's error for a new service with these labels. */
export function checkLabels(labels: Labels): void {
  refuseNewProblems(serviceLabelProblems(specWithLabels(labels)));
}
