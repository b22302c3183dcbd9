/** `weft doctor` */
import { existsSync } from "node:fs";
import { messageOf } from "../../base/errors.ts";
import { exitCodeOf, type Finding, fail, ok, renderFindings } from "../doctor/finding.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { stayOnThisHost } from "./connection/local-commands.ts";
import {
  choiceOf,
  DEFAULT_CONFIG_FILE,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "./options/common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./options/daemon-options.ts";
import type { OptionTable } from "./options/options.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  host: { ...DAEMON_OPTIONS.host, help: "the daemon's sockets; the first unix:// one is used" },
  "docker-host": DAEMON_OPTIONS["docker-host"],
  etcd: DAEMON_OPTIONS.etcd,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const doctorCommand: Command = {
  summary: "Check this host, and say how to fix what is wrong",
  description: [
    "Checks the config file, and the kernel, tools, ports, Docker Engine, firewalls, routes and clock of this host. On a member of a cluster it also checks the rules in the kernel, and the connection to every other node with small and full-size packets.",
    "Applies the links, routes and rules of a small cluster in a network namespace of its own, and changes nothing else. Needs root.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "Weft can work here; there may be warnings", 1: "a problem stops Weft" },
  examples: ["weft doctor", "weft doctor --format json | jq '.[] | select(.level != \"ok\")'"],
  async run(words) {
    const options = readHostOptions(OPTIONS, words);
    stayOnThisHost(options.host);
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [{ probeHost }, { findingsOf }] = await Promise.all([
      import("../doctor/probe.ts"),
      import("../doctor/checks.ts"),
    ]);
    const socket = options.host.find((host) => host.startsWith("unix://")) ?? "";
    const facts = await probeHost({
      engineSocket: options["docker-host"].replace(/^unix:\/\//, ""),
      askDaemon: (path) => askDaemon(socket, path),
      etcd: options.etcd,
    });
    const config = facts.isRoot ? await checkConfig(options.config) : [];
    const findings = [...config, ...findingsOf(facts)];
    const text =
      format === "json" ? `${JSON.stringify(findings, undefined, 2)}\n` : renderFindings(findings);
    process.stdout.write(text);
    return exitCodeOf(findings);
  },
};

/** `named`: the file of --config. */
async function checkConfig(named: string | undefined): Promise<readonly Finding[]> {
  const { daemonSettingsOf } = await import("./options/daemon-settings.ts");
  const { probeConfig } = await import("../doctor/config-probe.ts");
  const file = named ?? DEFAULT_CONFIG_FILE;
  let settings: ReturnType<typeof daemonSettingsOf>;
  try {
    settings = daemonSettingsOf(named === undefined ? [] : ["--config", named]);
  } catch (error) {
    const found = `the daemon does not start with these options: ${messageOf(error)}`;
    return [fail("config", found, `correct ${file}. 'weft daemon --help' lists its keys`)];
  }
  const problems = await probeConfig(settings, file);
  const fine = existsSync(file) ? `the daemon accepts ${file}` : "no file, so the defaults";
  return problems.length > 0 ? problems : [ok("config", fine)];
}
