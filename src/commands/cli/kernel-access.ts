/** `make cluster` gives a laptop a `weft` without koffi, the library for Linux's system calls. */
import { UsageError } from "./usage-error.ts";

export function hasKernelAccess(): boolean {
  try {
    import.meta.resolve("koffi");
    return process.platform === "linux";
  } catch {
    return false;
  }
}

export function requireKernelAccess(): void {
  if (hasKernelAccess()) return;
  throw new UsageError("this command works only on a host where Weft is installed. Type it there");
}
