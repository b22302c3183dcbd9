/** Finds the names that the cluster would refuse in the middle of a deployment. Pure. */
import { type Json, stringOf } from "../../base/data/decode.ts";
import type { Section } from "./section.ts";

const DNS_LABEL = { lengthMax: 63, inner: /^[\w-]*$/, others: "- and _" };
const PAYLOAD = { lengthMax: 64, inner: /^[\w.-]*$/, others: ". - and _" };
const LIMITS = { service: DNS_LABEL, network: DNS_LABEL, config: PAYLOAD, secret: PAYLOAD };

export type NamedKind = keyof typeof LIMITS;

export interface Named {
  readonly kind: NamedKind;
  /** The entry of the stack file. */
  readonly key: string;
  readonly definition: Json;
  /** The entry of the Compose file. */
  readonly from: Section;
}

export function examineName(stack: string, { kind, key, definition, from }: Named): void {
  const { lengthMax, inner, others } = LIMITS[kind];
  const own = stringOf(definition["name"]);
  const name = own ?? `${stack}_${key}`;
  const subject = `The ${kind} would be named ${name}`;
  if (!inner.test(name) || /^[^a-z\d]|[^a-z\d]$/i.test(name)) {
    from.loseWhole(`${subject}. Use only letters and digits, with ${others} between them`);
  } else if (name.length > lengthMax) {
    const room = lengthMax - key.length - 1;
    const shorterStack =
      own === undefined && room > 0
        ? `, or pass --stack with a name of at most ${room} characters`
        : "";
    from.loseWhole(
      `${subject}, which has more than ${lengthMax} characters. Rename it${shorterStack}`,
    );
  }
}
