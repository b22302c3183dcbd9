/** Debian's Chromium, for tests of the live page. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import type { Machine } from "../../src/lab/machine.ts";

const CHROMIUM = "/usr/bin/chromium";

/** Changes reach the page within a second; a busy machine takes longer. */
export const SHOWN_MS_MAX = 60_000;

export function browserUnavailable(): string | undefined {
  return existsSync(CHROMIUM) ? undefined : "Debian's package chromium is missing";
}

export function launchBrowser(executablePath = CHROMIUM): Promise<Browser> {
  return chromium.launch({ executablePath, args: ["--disable-gpu"] });
}

/** A browser in the network of a lab's machine, where it reaches that machine's loopback. */
export function launchBrowserOn({ pid, runDir }: Machine): Promise<Browser> {
  const script = join(runDir, "chromium");
  writeFileSync(script, `#!/bin/sh\nexec nsenter -t ${pid} -n ${CHROMIUM} "$@"\n`, { mode: 0o700 });
  return launchBrowser(script);
}
