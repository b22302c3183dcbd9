/** Names of Docker's plugins. A plugin that was installed as an image has a tag, which users may omit. */

export function isSamePlugin(a: string, b: string): boolean {
  return withTag(a) === withTag(b);
}

function withTag(name: string): string {
  return name.slice(name.lastIndexOf("/") + 1).includes(":") ? name : `${name}:latest`;
}
