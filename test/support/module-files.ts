/** A module's unit tests share one process. A generated file imports them, each as a suite with its file's name. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

const MODULE_FILES = ".weft-lab/modules";
const RANDOM_VALUES = resolve("test/support/random-values.ts");
const FILE_SUITES = resolve("test/support/file-suites.ts");

/** A module is a folder in one of the groups of src/, or else a folder of src/ or of the repository. */
const MODULE = /^(?:src\/(?:(?:shared|manager|node|commands)\/|daemon\/(?=api\/))?)?([^/]+)\//;

/** The module's folder for each generated file. */
const folders = new Map<string, string>();

/** Generates one file for each module that imports all of its tests. */
export function moduleFiles(files: readonly string[]): readonly string[] {
  mkdirSync(MODULE_FILES, { recursive: true });
  const byModule = Map.groupBy(files.toSorted(), (file) => MODULE.exec(file)?.[1] ?? "");
  return [...byModule].map(([module, tests]) => {
    const file = join(MODULE_FILES, `${module}.test.ts`);
    const lines = [
      `import ${JSON.stringify(RANDOM_VALUES)};`,
      `import { describeFiles } from ${JSON.stringify(FILE_SUITES)};`,
      `describeFiles(${JSON.stringify(tests)});`,
    ];
    writeFileSync(file, lines.join("\n"));
    folders.set(file, [...new Set(tests.map((test) => MODULE.exec(test)?.[0]))].join(" or "));
    return file;
  });
}

export function isModuleFile(file: string): boolean {
  return folders.has(file);
}

/** A process that crashes loses its last events. So a generated file's own failure names only the module's folder. */
export function sourceOf(file: string): string {
  const folder = folders.get(file);
  return folder === undefined ? file : `a test file in ${folder}`;
}
