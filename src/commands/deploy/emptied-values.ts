/** Finds the values of running services that an unset variable would empty. Compose only warns of such a variable. */
import { posix } from "node:path";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { asVariable } from "../compose/escapes.ts";
import { containerIn } from "./written-services.ts";

const UNSET = /The \\?"(\w+)\\?" variable is not set/g;
/** The first of the numbers that a second reading gives the unset variables. Ports and sizes accept a number too. */
const FIRST_MARK = 59_301;

export interface EmptiedInit {
  /** The project as Compose has printed it, with its warnings. */
  readonly project: Json;
  readonly warnings: string;
  /** Reads the project again with these variables. */
  readonly readWith: (variables: Readonly<Record<string, string>>) => Promise<Json>;
  /** The spec that the service with this key has. */
  readonly storedOf: (key: string) => Json | undefined;
  /** Resolves with the text of the cluster's config that has this ID. */
  readonly contentOf: (id: string) => Promise<string>;
}

export async function refuseEmptiedValues(init: EmptiedInit): Promise<void> {
  const { project, warnings, readWith, storedOf } = init;
  const running = Object.keys(recordOf(project["services"])).filter(storedOf);
  const unset = [...new Set(Array.from(warnings.matchAll(UNSET), ([, name = ""]) => name))];
  const marks = new Map(unset.map((name, at) => [name, String(FIRST_MARK + at)]));
  const isNeeded = marks.size > 0 && running.length > 0;
  const marked = isNeeded ? await readWith(Object.fromEntries(marks)) : project;
  const problemsOf = async (key: string) => {
    const serviceIn = ({ services }: Json) => recordOf(recordOf(services)[key]);
    const stored = storedOf(key) ?? {};
    const textsIn = (from: Json) => [
      ...textsOf(serviceIn(from)),
      ...[...contentsIn(from, serviceIn(from))].flatMap(([path, text]) => linesOf(path, text)),
    ];
    const paths = isNeeded ? contentsIn(marked, serviceIn(marked)) : new Map();
    const old = [...storedTextsOf(stored), ...(await storedLinesOf(stored, paths, init))];
    const names = [
      ...interpolatedIn(textsIn(project), textsIn(marked), old, marks),
      ...passedOnIn(serviceIn(project), stored),
    ];
    return [...new Set(names)].map(
      (name) => `${name} is not set, which would empty a value of ${String(stored["Name"])}.`,
    );
  };
  const problems = (await Promise.all(running.map(problemsOf))).flat();
  if (problems.length === 0) return;
  const fix =
    "Set each in .env or in the shell. To empty it on purpose, set it to nothing, as in NAME=";
  throw new InvalidParameterError([...problems, fix].join("\n"));
}

/** The variables whose places have text in the stored spec. */
function interpolatedIn(
  blank: readonly string[],
  marked: readonly string[],
  stored: readonly string[],
  marks: ReadonlyMap<string, string>,
): readonly string[] {
  const lost = stored.filter((text) => !blank.includes(text));
  const anyMark = new RegExp([...marks.values()].join("|"));
  return marked
    .filter((text) => !blank.includes(text))
    .flatMap((text) => {
      // The value may change in other places too, so only the text before the first variable has to agree.
      const [start = ""] = text.split(anyMark);
      const rest = text.slice(start.length).replaceAll(new RegExp(anyMark, "g"), "");
      const hasHadText = (old: string) =>
        old.startsWith(start) &&
        old.length > start.length &&
        !(rest && old.startsWith(start + rest));
      if (!lost.some(hasHadText)) return [];
      return [...marks].flatMap(([name, mark]) => (text.includes(mark) ? name : []));
    });
}

/**
 * The unset variables that the service takes from the environment. Compose prints null for `environment: [TOKEN]` if that
 * variable is not set.
 */
function passedOnIn({ environment }: Json, stored: Json): readonly string[] {
  const texts = storedTextsOf(stored);
  const hasValue = (start: string) => texts.some((it) => it.startsWith(start) && it !== start);
  return Object.entries(recordOf(environment)).flatMap(([name, value]) =>
    value === null && hasValue(`variable ${name}=`) ? name : [],
  );
}

function textsOf({ environment, entrypoint, command, labels, deploy }: Json): readonly string[] {
  return [
    ...pairsOf("variable", environment),
    ...commonTexts(entrypoint, command, labels, recordOf(deploy)["labels"]),
  ];
}

function storedTextsOf(spec: Json): readonly string[] {
  const { Env, Command, Args, Labels } = containerIn(spec);
  const plain = (line: unknown) =>
    String(line).replace(asVariable(""), "").replaceAll(asVariable("{{"), "{{");
  return [
    ...listOf(Env).map((line) => `variable ${plain(line)}`),
    ...commonTexts(Command, Args, Labels, spec["Labels"]),
  ];
}

/** The service's configs that have `content`, by their paths in the container. */
function contentsIn({ configs }: Json, service: Json): ReadonlyMap<string, string> {
  const references = listOf(service["configs"]).map(recordOf);
  return new Map(
    references.flatMap(({ source, target = source }) => {
      const content = stringOf(recordOf(recordOf(configs)[String(source)])["content"]);
      return content === undefined ? [] : [[posix.resolve("/", String(target)), content] as const];
    }),
  );
}

/** The lines that the running service has at these paths. */
async function storedLinesOf(
  spec: Json,
  paths: ReadonlyMap<string, string>,
  { contentOf }: EmptiedInit,
): Promise<readonly string[]> {
  const lines = listOf(containerIn(spec)["Configs"]).map(async (reference) => {
    const { File, ConfigID } = recordOf(reference);
    const path = posix.resolve("/", stringOf(recordOf(File)["Name"]) ?? "");
    return paths.has(path) ? linesOf(path, await contentOf(String(ConfigID))) : [];
  });
  return (await Promise.all(lines)).flat();
}

/** The lines of a config. Each line is a value of its own, so that an edit of another line hides no loss. */
function linesOf(path: string, content: string): readonly string[] {
  return content.split("\n").map((line) => `config ${path} ${line}`);
}

function commonTexts(entrypoint: unknown, command: unknown, ...labels: readonly unknown[]) {
  return [
    `entrypoint ${listOf(entrypoint).join(" ")}`,
    `command ${listOf(command).join(" ")}`,
    ...labels.flatMap((each) => pairsOf("label", each)),
  ];
}

function pairsOf(kind: string, values: unknown): readonly string[] {
  return Object.entries(recordOf(values)).map(
    ([name, value]) => `${kind} ${name}=${stringOf(value) ?? ""}`,
  );
}
