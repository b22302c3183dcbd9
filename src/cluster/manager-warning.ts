/** A problem of a manager that still answers. `docker info` and `weft doctor` show it. */
export interface ManagerWarning {
  readonly problem: string;
  readonly fix: string;
}

export function warningText({ problem, fix }: ManagerWarning): string {
  return `${problem}: ${fix}`;
}
