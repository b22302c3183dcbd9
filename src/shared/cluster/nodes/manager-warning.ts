/** A problem of a manager that still answers. `docker info`, `weft doctor` and `weft why` show it. */
export interface ManagerWarning {
  readonly problem: string;
  readonly fix: string;
}

/** The header of answers that may be outdated. */
export const WARNING_HEADER = "X-Weft-Warning";

export function warningText({ problem, fix }: ManagerWarning): string {
  return `${problem}: ${fix}`;
}
