/** The options that `weft compose convert` and `weft deploy` share. */
import type { OptionTable } from "./options.ts";

export const COMPOSE_OPTIONS = {
  file: {
    kind: "strings",
    short: "f",
    value: "FILE",
    help: "Compose file, or - for standard input; may be repeated",
  },
  profile: { kind: "strings", value: "NAME", help: "profile to enable; may be repeated" },
  "env-file": {
    kind: "strings",
    value: "FILE",
    help: "file with variables, instead of .env; may be repeated",
  },
  "project-name": {
    kind: "string",
    short: "p",
    value: "NAME",
    help: "name of the Compose project",
  },
  "project-directory": {
    kind: "string",
    value: "DIR",
    help: "directory of .env and of relative paths; default that of the first file",
  },
} as const satisfies OptionTable;
