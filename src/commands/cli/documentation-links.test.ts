/** The links and paths in the project's Markdown pages lead to files and headings that exist. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const PAGES = ["*.md", "docs/**/*.md", "src/**/*.md"].flatMap((pattern) =>
  globSync(pattern, { cwd: ROOT }).map((page) => join(ROOT, page)),
);

/** The lines outside of code blocks. */
function proseOf(page: string): string {
  return readFileSync(page, "utf8")
    .replace(/^```[^]*?^```/gm, "")
    .replace(/^ {4}.*$/gm, "");
}

/** The anchors that GitHub and GitLab generate for the headings. */
function anchorsOf(page: string): ReadonlySet<string> {
  const headings = proseOf(page).matchAll(/^#+ (.*)$/gm);
  return new Set(
    [...headings].map(([, heading = ""]) =>
      heading
        .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
        .toLowerCase()
        .replace(/[^\p{L}\p{N}_ -]/gu, "")
        .replaceAll(" ", "-"),
    ),
  );
}

test("links between pages lead to existing files and headings", () => {
  const broken = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)].flatMap(([, target = ""]) => {
      if (/^[a-z]+:/.test(target)) return [];
      const [path = "", anchor] = target.split("#");
      const file = path === "" ? page : join(dirname(page), path);
      const isThere = existsSync(file) && (anchor === undefined || anchorsOf(file).has(anchor));
      return isThere ? [] : [`${relative(ROOT, page)}: ${target}`];
    }),
  );
  assert.deepEqual(broken, []);
});

test("source files that pages name exist", () => {
  const missing = PAGES.flatMap((page) =>
    [...proseOf(page).matchAll(/`((?:src|test|bench|scripts|docs)\/[\w./-]+\w)`/g)]
      .filter(([, path = ""]) => !existsSync(join(ROOT, path)))
      .map(([, path = ""]) => `${relative(ROOT, page)}: ${path}`),
  );
  assert.deepEqual(missing, []);
});
