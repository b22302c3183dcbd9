/** The manual page weft(8), from the same tables as the help texts. Pure. */
import type { Command, NamedCommand } from "../command.ts";
import { type OptionTable, variableNotes } from "../options/options.ts";
import { INTRODUCTION, inGroups, optionSyntax, usageOf } from "./help.ts";

const FILES: Readonly<Record<string, string>> = {
  "/etc/weft/config.json": "The daemon's options, as one JSON object.",
  "/var/lib/weft": "This node's state. On managers it holds the cluster's services and secrets.",
  "/run/weft.sock": "The socket of Docker's API.",
};

export function manPage(commands: readonly NamedCommand[], version: string): string {
  const names = inGroups(commands).flatMap(([group, members]) => [
    `.SS ${group}`,
    ...members.map(([name, { summary }]) => tagged(bold(`weft ${name}`), summary)),
  ]);
  const files = Object.entries(FILES).map(([path, meaning]) => tagged(bold(path), meaning));
  return [
    `.TH WEFT 8 "" "Weft ${version}" "System Administration"`,
    section(
      "NAME",
      `weft \\- Docker Swarm's orchestrator and routing mesh as a program of its own`,
    ),
    section("SYNOPSIS", `${bold("weft")} \\fICOMMAND\\fR [\\fIOPTIONS\\fR]`),
    section("DESCRIPTION", plain(INTRODUCTION), ".PP", plain(SERVICES)),
    section("COMMANDS", ...names),
    ...commands.map(([name, command]) => commandSection(name, command)),
    section("FILES", ...files),
    section("SEE ALSO", `${bold("docker")}(1), ${bold("journalctl")}(1), ${bold("nft")}(8)`),
    "",
  ].join("\n");
}

const SERVICES =
  "Services, nodes and networks are managed with Docker's own CLI, as in 'docker -H unix:///run/weft.sock service ls'.";

function commandSection(name: string, command: Command): string {
  const { description, options, exitStatuses = {}, examples = [] } = command;
  const statuses = Object.entries(exitStatuses).map(([status, text]) => tagged(status, text));
  return section(
    `WEFT ${name.toUpperCase()}`,
    plain(usageOf(name, command)),
    ...description.flatMap((paragraph) => [".PP", plain(paragraph)]),
    ...(options === undefined ? [] : optionList(options)),
    ...(statuses.length === 0 ? [] : [".PP", "Exit status:", ...statuses]),
    ...(examples.length === 0 ? [] : [".PP", "Examples:", ".PP", ".nf"]),
    ...examples.map((line) => `    ${escaped(line)}`),
    ...(examples.length === 0 ? [] : [".fi"]),
  );
}

function optionList(options: OptionTable): readonly string[] {
  return Object.entries(options).map(([name, spec]) => {
    const notes = variableNotes(spec);
    const note = notes.length === 0 ? "" : ` (${notes.join("; ")})`;
    return tagged(bold(optionSyntax(name, spec)), `${spec.help}${note}`);
  });
}

function section(title: string, ...lines: readonly string[]): string {
  return [`.SH ${title}`, ...lines].join("\n");
}

function tagged(tag: string, text: string): string {
  return `.TP\n${tag}\n${plain(text)}`;
}

function bold(text: string): string {
  return `\\fB${escaped(text)}\\fR`;
}

/** A line of text. Groff reads a dot or an apostrophe at its beginning as a request. */
function plain(text: string): string {
  return escaped(text).replace(/^(?=[.'])/, "\\&");
}

/** Groff replaces an unescaped hyphen, apostrophe and accent by typographic signs, which cannot be copied to a shell. */
function escaped(text: string): string {
  const signs: Readonly<Record<string, string>> = {
    "\\": "\\e",
    "-": "\\-",
    "'": "\\(aq",
    "`": "\\(ga",
    "^": "\\(ha",
    "~": "\\(ti",
  };
  return text.replaceAll(/[\\\-'`^~]/g, (sign) => signs[sign] ?? sign);
}
