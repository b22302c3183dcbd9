/** Loads compiled eBPF programs into the kernel with libbpf, which belongs to `ip` and `tc`. */
import { promisify } from "node:util";
import { SystemError } from "../../base/errors.ts";
import koffi from "../system/koffi.ts";
import { CallError } from "../system/libc.ts";

export const LIBRARY = "libbpf.so.1";

/** The content of an object file in the kernel. */
export interface LoadedObject {
  /** The file descriptor of the program with this name in the source. */
  program(name: string): number;
  /** The same for a map. */
  map(name: string): number;
}

/** Programs and maps exist as long as this process, or as something that uses them. Throws if the kernel refuses one. */
export async function loadObject(bytes: Buffer): Promise<LoadedObject> {
  const library = koffi.load(LIBRARY);
  const call = (prototype: string) => library.func(prototype);
  // Turns off the library's messages on stderr.
  call("void *libbpf_set_print(void *print)")(null);
  const openObject = call("void *bpf_object__open_mem(void *bytes, size_t n, void *options)");
  const load = call("int bpf_object__load(void *object)");
  const findProgram = call(
    "void *bpf_object__find_program_by_name(void *object, const char *name)",
  );
  const descriptorOf = call("int bpf_program__fd(void *program)");
  const findMap = call("int bpf_object__find_map_fd_by_name(void *object, const char *name)");
  const object: unknown = openObject(bytes, bytes.length, null);
  if (object === null) throw new SystemError("libbpf cannot read the compiled program");
  // The kernel checks all paths through the program, which takes long.
  checkResult("load a program", await promisify<unknown, number>(load.async)(object));
  return {
    program: (name) => checkResult(`find ${name}`, descriptorOf(findProgram(object, name))),
    map: (name) => checkResult(`find ${name}`, findMap(object, name)),
  };
}

/** Checks the result of a libbpf call: throws for a negative errno, and returns any other value. */
export function checkResult(what: string, answer: number): number {
  if (answer < 0) throw new CallError(`cannot ${what}`, answer);
  return answer;
}
