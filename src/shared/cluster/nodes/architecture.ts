/** The kernel's names of architectures that images call otherwise. */
const IN_IMAGES: Readonly<Record<string, string>> = { x86_64: "amd64", aarch64: "arm64" };

/** The name in images for a name from either source. */
export function architectureOf(name: string): string {
  return IN_IMAGES[name] ?? name;
}
