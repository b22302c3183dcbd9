/** Reads the tokens of a template one by one. Errors name their line, with the texts of Go's text/template. */
import { type Token, tokensOf } from "./lexer.ts";
import { TemplateError } from "./values.ts";

/** The depth of nested parentheses and blocks. Go allows more, and real templates need far fewer. */
const DEPTH_MAX = 500;

export class TokenReader {
  readonly #tokens: readonly Token[];
  #next = 0;
  /** The last token that was looked at: errors name its line. */
  #furthest = 0;
  #depth = 0;
  /** The line on which the present action begins. 0 outside of actions. */
  actionLine = 0;

  constructor(source: string) {
    this.#tokens = tokensOf(source);
  }

  /** The number of tokens that were taken. */
  get position(): number {
    return this.#next;
  }

  returnTo(position: number): void {
    this.#next = position;
  }

  /** Puts the last token back. */
  putBack(): void {
    this.#next -= 1;
  }

  peek(): Token {
    this.#furthest = Math.max(this.#furthest, Math.min(this.#next, this.#tokens.length - 1));
    const token = this.#tokens[this.#next] ?? this.#tokens.at(-1);
    if (token === undefined) throw new TemplateError("no tokens");
    return token;
  }

  take(): Token {
    const token = this.peek();
    this.#next += 1;
    return token;
  }

  takeNonSpace(): Token {
    while (this.peek().kind === "space") this.#next += 1;
    return this.take();
  }

  peekNonSpace(): Token {
    const token = this.takeNonSpace();
    this.#next -= 1;
    return token;
  }

  fail(text: string): never {
    const line = this.#tokens[this.#furthest]?.line ?? 1;
    throw new TemplateError(`template: expansion:${line}: ${text}`);
  }

  unexpected(token: Token, context: string): never {
    if (token.kind !== "error") this.fail(`unexpected ${quoted(token)} in ${context}`);
    const isElsewhere = this.actionLine !== 0 && this.actionLine !== token.line;
    const started = ` started at expansion:${this.actionLine}`;
    const action = token.text.endsWith(" action") ? "" : " in action";
    this.fail(isElsewhere ? `${token.text}${action}${started}` : token.text);
  }

  /** Runs what may fail with a text of its own, which then gets the line. */
  literal<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (error instanceof TemplateError) this.fail(error.message);
      throw error;
    }
  }

  deeper<T>(read: () => T): T {
    if (this.#depth >= DEPTH_MAX) this.fail("max expression depth exceeded");
    this.#depth += 1;
    const result = read();
    this.#depth -= 1;
    return result;
  }
}

export function isKeyword(token: Token, text: string): boolean {
  return token.kind === "keyword" && token.text === text;
}

/** As Go's errors quote a token. */
function quoted({ kind, text }: Token): string {
  if (kind === "eof") return "EOF";
  if (kind === "keyword") return `<${text}>`;
  const [start, rest] = [Array.from(text).slice(0, 10).join(""), Buffer.byteLength(text) > 10];
  return `${JSON.stringify(start)}${rest ? "..." : ""}`;
}
