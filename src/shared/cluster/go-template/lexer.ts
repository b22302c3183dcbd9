/** Splits a template into tokens, by the rules of Go's text/template. */

export type TokenKind =
  | "text"
  | "left"
  | "right"
  | "space"
  | "identifier"
  | "field"
  | "variable"
  | "number"
  | "character"
  | "string"
  | "bool"
  | "keyword"
  | "punctuation"
  | "error"
  | "eof";

export interface Token {
  readonly kind: TokenKind;
  /** As written; of an error its text. */
  readonly text: string;
  /** Its offset in the template. */
  readonly at: number;
  /** 1 for the first line. */
  readonly line: number;
}

const KEYWORDS = new Set(
  ". block break continue define else end if range nil template with".split(" "),
);
/** Longest first. An identifier ends at white space, at one of these, or at the end of the action. */
const TERMINATORS = /[\s.,|:()]/;
const SPACE = /[ \t\r\n]/;
const WORD = /[\p{L}\p{Nd}_]*/uy;
const QUOTED = /"(?:[^"\\\n]|\\[^\n])*"/y;
const CHARACTER = /'(?:[^'\\\n]|\\[^\n])*'/y;
const RAW = /`[^`]*`/y;
const NUMBER =
  /[+-]?(?:0[xX][0-9a-fA-F_]*(?:\.[0-9a-fA-F_]*)?(?:[pP][+-]?[0-9_]*)?|0[oO][0-7_]*(?:\.[0-7_]*)?|0[bB][01_]*(?:\.[01_]*)?|[0-9_]*(?:\.[0-9_]*)?(?:[eE][+-]?[0-9_]*)?)i?/y;

/** The last token is the end or an error. */
export function tokensOf(template: string): readonly Token[] {
  return new Lexer(template).run();
}

class Lexer {
  readonly #input: string;
  readonly #tokens: Token[] = [];
  #at = 0;
  #line = 1;
  #lineCountedTo = 0;
  #depth = 0;

  constructor(input: string) {
    this.#input = input;
  }

  run(): readonly Token[] {
    let isInside = false;
    while (this.#tokens.at(-1)?.kind !== "error") {
      if (!isInside) {
        isInside = this.#text();
        if (!isInside && this.#at >= this.#input.length) break;
      } else isInside = !this.#insideAction();
    }
    if (this.#tokens.at(-1)?.kind !== "error") this.#add("eof", "EOF");
    return this.#tokens;
  }

  /** Reads up to the next action, and its delimiter; false after a comment and at the end. */
  #text(): boolean {
    const found = this.#input.indexOf("{{", this.#at);
    const end = found === -1 ? this.#input.length : found;
    const isTrimmed = found !== -1 && this.#isTrimMarker(end + 2, "left");
    const text = this.#input.slice(this.#at, end);
    const kept = isTrimmed ? trimEnd(text) : text;
    if (kept !== "") this.#add("text", kept);
    this.#at = end;
    if (found === -1) return false;
    const inner = end + 2 + (isTrimmed ? 2 : 0);
    if (this.#input.startsWith("/*", inner)) {
      this.#comment(inner);
      return false;
    }
    this.#add("left", "{{");
    this.#at = inner;
    this.#depth = 0;
    return true;
  }

  #comment(start: number): void {
    const end = this.#input.indexOf("*/", start + 2);
    this.#at = start;
    if (end === -1) return this.#fail("unclosed comment");
    this.#at = end + 2;
    if (!this.#isAtRight()) return this.#fail("comment ends before closing delimiter", start);
    this.#skipRight();
  }

  /** Reads one token of an action; true when the action ends with it. */
  #insideAction(): boolean {
    const start = this.#at;
    const character = this.#input[start] ?? "";
    if (this.#isAtRight()) {
      if (this.#depth > 0) this.#fail("unclosed left paren");
      else {
        const marker = SPACE.test(character) ? 2 : 0;
        this.#add("right", "}}", start + marker);
        this.#skipRight();
      }
      return true;
    }
    if (character === "") this.#fail("unclosed action");
    else if (SPACE.test(character)) this.#space();
    else if (character === '"') this.#match("string", QUOTED, "unterminated quoted string");
    else if (character === "`") this.#match("string", RAW, "unterminated raw quoted string");
    else if (character === "'") {
      this.#match("character", CHARACTER, "unterminated character constant");
    } else if (character === "$") this.#word("variable", 1);
    else if (character === "." && !/[0-9]/.test(this.#input[start + 1] ?? "")) {
      this.#word("field", 1);
    } else if (/[-+.0-9]/.test(character)) this.#number();
    else if (/[\p{L}\p{Nd}_]/u.test(this.#character())) this.#word("identifier", 0);
    else this.#punctuation(character);
    return false;
  }

  #space(): void {
    const start = this.#at;
    let end = start;
    while (SPACE.test(this.#input[end] ?? "")) end += 1;
    // The last space may belong to the closing delimiter.
    if (this.#input.startsWith("-}}", end)) end -= 1;
    if (end > start) this.#add("space", this.#input.slice(start, end));
    this.#at = end;
  }

  #match(kind: TokenKind, pattern: RegExp, refusal: string): void {
    const text = this.#matched(pattern, this.#at);
    if (text === "") return this.#fail(refusal);
    this.#add(kind, text);
    this.#at += text.length;
  }

  #word(kind: TokenKind, prefix: number): void {
    const start = this.#at;
    const end = start + prefix + this.#matched(WORD, start + prefix).length;
    const text = this.#input.slice(start, end);
    this.#at = end;
    if (!this.#isAtTerminator()) {
      const next = this.#character();
      return this.#fail(`bad character ${codePoint(next)}`, start);
    }
    this.#add(kindOf(text, kind), text, start);
  }

  #number(): void {
    const start = this.#at;
    const text = this.#matched(NUMBER, start);
    this.#at = start + text.length;
    const next = this.#character();
    if (/[\p{L}\p{Nd}_]/u.test(next)) {
      return this.#fail(`bad number syntax: ${JSON.stringify(text + next)}`, start);
    }
    this.#add("number", text, start);
  }

  #punctuation(character: string): void {
    const start = this.#at;
    this.#at += 1;
    if (character === ":") {
      if (this.#input[this.#at] !== "=") return this.#fail("expected :=", start);
      this.#at += 1;
      return this.#add("punctuation", ":=", start);
    }
    if (character === "(") this.#depth += 1;
    if (character === ")") this.#depth -= 1;
    if (this.#depth < 0) return this.#fail("unexpected right paren", start);
    if (character > " " && character < "\u007f") return this.#add("punctuation", character, start);
    this.#at = start;
    this.#fail(`unrecognized character in action: ${codePoint(this.#character())}`);
  }

  #matched(pattern: RegExp, at: number): string {
    pattern.lastIndex = at;
    return pattern.exec(this.#input)?.[0] ?? "";
  }

  /** The whole character at the present position, which may be two of JavaScript's. */
  #character(): string {
    const code = this.#input.codePointAt(this.#at);
    return code === undefined ? "" : String.fromCodePoint(code);
  }

  #isAtTerminator(): boolean {
    const next = this.#input[this.#at];
    return next === undefined || TERMINATORS.test(next) || this.#input.startsWith("}}", this.#at);
  }

  /** "{{- " and " -}}" remove the white space around the action. */
  #isTrimMarker(at: number, side: "left" | "right"): boolean {
    const [first = "", second = ""] = this.#input.slice(at, at + 2);
    return side === "left"
      ? first === "-" && SPACE.test(second)
      : SPACE.test(first) && second === "-";
  }

  #isAtRight(): boolean {
    const isTrimmed = this.#isTrimMarker(this.#at, "right");
    return this.#input.startsWith("}}", isTrimmed ? this.#at + 2 : this.#at);
  }

  #skipRight(): void {
    const isTrimmed = this.#isTrimMarker(this.#at, "right");
    this.#at += isTrimmed ? 4 : 2;
    while (isTrimmed && SPACE.test(this.#input[this.#at] ?? "")) this.#at += 1;
  }

  #fail(text: string, at = this.#at): void {
    this.#add("error", text, at);
  }

  #add(kind: TokenKind, text: string, at = this.#at): void {
    for (; this.#lineCountedTo < at; this.#lineCountedTo += 1) {
      if (this.#input[this.#lineCountedTo] === "\n") this.#line += 1;
    }
    this.#tokens.push({ kind, text, at, line: this.#line });
  }
}

function kindOf(text: string, kind: TokenKind): TokenKind {
  if (text === "." || (kind === "identifier" && KEYWORDS.has(text))) return "keyword";
  return kind === "identifier" && ["true", "false"].includes(text) ? "bool" : kind;
}

function trimEnd(text: string): string {
  let end = text.length;
  while (end > 0 && SPACE.test(text[end - 1] ?? "")) end -= 1;
  return text.slice(0, end);
}

/** As Go's %#U: "U+007D '}'". */
function codePoint(character: string): string {
  const code = character.codePointAt(0);
  if (code === undefined) return "U+FFFFFFFFFFFFFFFF";
  const hex = code.toString(16).toUpperCase().padStart(4, "0");
  return /[\p{C}\p{Z}]/u.test(character) && character !== " "
    ? `U+${hex}`
    : `U+${hex} '${character}'`;
}
