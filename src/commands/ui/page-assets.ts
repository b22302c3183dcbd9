/** The files of the page, as `npm run compile` has made them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { SystemError } from "../../base/errors.ts";
import { INSTALLATION_ROOT } from "../../base/installation.ts";
import type { Asset } from "./ui-server.ts";

const DIRECTORY = join(INSTALLATION_ROOT, "dist/ui");

const FILES = {
  "": ["page.html", "text/html; charset=utf-8"],
  "page.js": ["page.js", "text/javascript; charset=utf-8"],
  "page.css": ["page.css", "text/css; charset=utf-8"],
} as const;

export function readPageAssets(): ReadonlyMap<string, Asset> {
  return new Map(
    Object.entries(FILES).map(([path, [file, type]]) => {
      try {
        return [path, { type, body: readFileSync(join(DIRECTORY, file)) }];
      } catch (cause) {
        throw new SystemError("the page is not built: run 'npm run compile'", { cause });
      }
    }),
  );
}
