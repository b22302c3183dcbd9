/** Parsers of the labels `weft.balance.*`. Pure. */
import { wrong } from "./basic-values.ts";

/** The preference for a node's own tasks. */
export const OWN_NODE = "node";

const OFF = ["", "none"];
const NODE_LABELS = "node.labels.";
const QUALIFIED = /^(?:node|engine)\.labels\./i;
const LABEL_KEY = /^\w[\w./-]{0,252}$/;

/** `OWN_NODE`, or a node label as a constraint names it: `node.labels.zone`. Undefined for `none`. */
export function parsePreference(text: string): string | undefined {
  const word = wordOf(text);
  if (OFF.includes(word.toLowerCase())) return undefined;
  if ([OWN_NODE, "node.id", "node.hostname"].includes(word.toLowerCase())) return OWN_NODE;
  const prefix = QUALIFIED.exec(word)?.[0];
  const key = word.slice(prefix?.length ?? 0);
  if (LABEL_KEY.test(key)) return `${prefix?.toLowerCase() ?? NODE_LABELS}${key}`;
  throw wrong(
    word,
    "is neither node nor the key of one node label: write for example weft.balance.prefer=node or weft.balance.prefer=zone",
  );
}

export function parseStickiness(text: string): "client" | "none" {
  const word = wordOf(text);
  if (word.toLowerCase() === "client") return "client";
  if (OFF.includes(word.toLowerCase())) return "none";
  throw wrong(word, "is not a way to keep clients with a task: write weft.balance.sticky=client");
}

/** Quotes may stand anywhere, and a comma or dot at the end. */
function wordOf(text: string): string {
  return text.replaceAll(/["']/g, "").trim().replace(/[,.]$/, "");
}
