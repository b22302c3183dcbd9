/** The API version in a request's path, as in "/v1.41/networks". */

/** Whether the client knows API version 1.`minor`. Without a version in its path it knows the newest one. */
export function knowsVersion(url: string, minor: number): boolean {
  const known = /^\/v1\.(\d+)\//.exec(url)?.[1];
  return known === undefined || Number(known) >= minor;
}
