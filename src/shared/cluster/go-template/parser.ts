/** Builds the nodes of a template from its tokens. Grammar and error texts are those of Go's text/template. */
import { ExpressionParser } from "./expression-parser.ts";
import type { Token } from "./lexer.ts";
import { unquote } from "./literals.ts";
import type { Branch, ParsedTemplate, Statement } from "./nodes.ts";
import { isKeyword, TokenReader } from "./token-reader.ts";

/** Throws what is wrong with the text. `functions`: the names that it may call. */
export function parseTemplate(source: string, functions: ReadonlySet<string>): ParsedTemplate {
  return new Parser(source, functions).run();
}

/** The token that ends a list of statements. */
type End = "end" | "else";

class Parser {
  readonly #source: string;
  readonly #tokens: TokenReader;
  readonly #expressions: ExpressionParser;
  readonly #defined = new Map<string, readonly Statement[]>();
  #rangeDepth = 0;

  constructor(source: string, functions: ReadonlySet<string>) {
    this.#source = source;
    this.#tokens = new TokenReader(source);
    this.#expressions = new ExpressionParser(this.#tokens, functions);
  }

  run(): ParsedTemplate {
    const body: Statement[] = [];
    while (this.#tokens.peek().kind !== "eof") {
      const start = this.#tokens.position;
      if (this.#tokens.peek().kind === "left") {
        this.#tokens.take();
        if (isKeyword(this.#tokens.takeNonSpace(), "define")) {
          this.#definition();
          continue;
        }
        this.#tokens.returnTo(start);
      }
      const statement = this.#statement();
      if (typeof statement === "string") this.#tokens.fail(`unexpected {{${statement}}}`);
      body.push(statement);
    }
    return { source: this.#source, body, defined: this.#defined };
  }

  #statements(): { readonly list: readonly Statement[]; readonly end: End } {
    const list: Statement[] = [];
    while (this.#tokens.peekNonSpace().kind !== "eof") {
      const statement = this.#statement();
      if (typeof statement === "string") return { list, end: statement };
      list.push(statement);
    }
    this.#tokens.fail("unexpected EOF");
  }

  #statement(): Statement | End {
    const token = this.#tokens.takeNonSpace();
    if (token.kind === "text") return { kind: "text", at: token.at, text: token.text };
    if (token.kind !== "left") this.#tokens.unexpected(token, "input");
    this.#tokens.actionLine = token.line;
    const statement = this.#tokens.deeper(() => this.#action());
    this.#tokens.actionLine = 0;
    return statement;
  }

  #action(): Statement | End {
    const token = this.#tokens.takeNonSpace();
    if (token.kind === "keyword") {
      switch (token.text) {
        case "if":
        case "with":
        case "range":
          return this.#branch(token.text);
        case "else":
          return this.#else();
        case "end":
          this.#expectRight("end");
          return "end";
        case "template":
          return this.#template(token);
        case "block":
          return this.#block();
        case "break":
        case "continue":
          return this.#loopControl(token.text, token.at);
      }
    }
    this.#tokens.putBack();
    const pipe = this.#expressions.pipe("command", "right");
    return { kind: "print", at: token.at, pipe };
  }

  #expectRight(context: string): void {
    const token = this.#tokens.takeNonSpace();
    if (token.kind !== "right") this.#tokens.unexpected(token, context);
  }

  #loopControl(kind: "break" | "continue", at: number): Statement {
    this.#expectRight(`{{${kind}}}`);
    if (this.#rangeDepth === 0) this.#tokens.fail(`{{${kind}}} outside {{range}}`);
    return { kind, at };
  }

  /** After "else", an "if" or "with" stays for the branch that reads it. */
  #else(): End {
    const token = this.#tokens.peekNonSpace();
    if (!isKeyword(token, "if") && !isKeyword(token, "with")) this.#expectRight("else");
    return "else";
  }

  #branch(kind: Branch["kind"]): Branch {
    return this.#expressions.inScope(() => {
      const pipe = this.#expressions.pipe(kind, "right");
      if (kind === "range") this.#rangeDepth += 1;
      const { list, end } = this.#statements();
      if (kind === "range") this.#rangeDepth -= 1;
      const otherwise = end === "else" ? this.#otherwise(kind) : [];
      return { kind, at: pipe.at, pipe, then: list, otherwise };
    });
  }

  /** `{{else if x}}` is `{{else}}{{if x}}`, and both blocks have one end. */
  #otherwise(kind: Branch["kind"]): readonly Statement[] {
    if (kind !== "range" && isKeyword(this.#tokens.peek(), kind)) {
      this.#tokens.take();
      return [this.#tokens.deeper(() => this.#branch(kind))];
    }
    const { list, end } = this.#statements();
    if (end !== "end") this.#tokens.fail(`expected end; found {{${end}}}`);
    return list;
  }

  #definition(): void {
    const context = "define clause";
    const name = this.#templateName(this.#tokens.takeNonSpace(), context);
    this.#expectRight(context);
    this.#define(name, context);
  }

  /** Reads a template within the text up to its end. */
  #define(name: string, context: string): void {
    const rangeDepth = this.#rangeDepth;
    this.#rangeDepth = 0;
    const { list, end } = this.#expressions.inTemplate(() => this.#statements());
    if (end !== "end") this.#tokens.fail(`unexpected {{${end}}} in ${context}`);
    this.#rangeDepth = rangeDepth;
    const known = this.#defined.get(name);
    if (known !== undefined && !isBlank(known) && !isBlank(list)) {
      this.#tokens.fail(`template: multiple definition of template ${JSON.stringify(name)}`);
    }
    if (known === undefined || isBlank(known)) this.#defined.set(name, list);
  }

  #templateName(token: Token, context: string): string {
    if (token.kind !== "string") this.#tokens.unexpected(token, context);
    return this.#tokens.literal(() => unquote(token.text));
  }

  #template({ at }: Token): Statement {
    const context = "template clause";
    const token = this.#tokens.takeNonSpace();
    const name = this.#templateName(token, context);
    if (this.#tokens.peekNonSpace().kind === "right") {
      this.#tokens.takeNonSpace();
      return { kind: "template", at: token.at, name };
    }
    return {
      kind: "template",
      at: Math.max(at, token.at),
      name,
      pipe: this.#expressions.pipe(context, "right"),
    };
  }

  #block(): Statement {
    const context = "block clause";
    const token = this.#tokens.takeNonSpace();
    const name = this.#templateName(token, context);
    const pipe = this.#expressions.pipe(context, "right");
    this.#define(name, context);
    return { kind: "template", at: token.at, name, pipe };
  }
}

function isBlank(statements: readonly Statement[]): boolean {
  return statements.every((each) => each.kind === "text" && each.text.trim() === "");
}
