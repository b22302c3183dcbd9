/** The name that an image has while its Engine pushes it to Weft on loopback. The name is not the user's, and means no registry. */
export const EXPORT_PATH = "weft-export";

/** The name may have a tag or a digest. containerd's store records it without the port. */
export function isExportName(name: string): boolean {
  return /^127\.0\.0\.1(?::\d+)?\/weft-export(?:[:@]|$)/.test(name);
}
