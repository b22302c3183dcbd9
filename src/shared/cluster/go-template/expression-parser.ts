/** Builds the nodes of a template's expressions: pipes, their commands, and the operands of those. */
import type { Token } from "./lexer.ts";
import { parseCharacter, parseNumber, unquote } from "./literals.ts";
import { type Command, type Operand, type Pipe, print } from "./nodes.ts";
import type { TokenReader } from "./token-reader.ts";

export class ExpressionParser {
  readonly #tokens: TokenReader;
  readonly #functions: ReadonlySet<string>;
  #variables: string[] = ["$"];

  constructor(tokens: TokenReader, functions: ReadonlySet<string>) {
    this.#tokens = tokens;
    this.#functions = functions;
  }

  /** Reads a block. The variables that it declares end with it. */
  inScope<T>(read: () => T): T {
    const count = this.#variables.length;
    const result = read();
    this.#variables.length = count;
    return result;
  }

  /** Reads a template within the text. It has no variables but its own. */
  inTemplate<T>(read: () => T): T {
    const outer = this.#variables;
    this.#variables = ["$"];
    const result = read();
    this.#variables = outer;
    return result;
  }

  pipe(context: string, end: "right" | ")"): Pipe {
    const { at } = this.#tokens.peekNonSpace();
    const { declares, isAssignment } = this.#declarations(context);
    const commands: Command[] = [];
    for (;;) {
      const token = this.#tokens.takeNonSpace();
      if (token.kind === "right" ? end === "right" : end === token.text) break;
      if (!isOperand(token)) this.#tokens.unexpected(token, context);
      this.#tokens.putBack();
      commands.push(this.#command());
    }
    if (commands.length === 0) this.#tokens.fail(`missing value for ${context}`);
    for (const [index, { operands }] of commands.entries()) {
      const [first] = operands;
      if (index > 0 && ["constant", "dot", "nil"].includes(first?.kind ?? "")) {
        this.#tokens.fail(`non executable command in pipeline stage ${index + 1}`);
      }
    }
    return { kind: "pipe", at, declares, isAssignment, commands };
  }

  /** Variables before ":=" or "="; only a range has two. */
  #declarations(context: string): Pick<Pipe, "declares" | "isAssignment"> {
    const declares: string[] = [];
    for (;;) {
      const variable = this.#tokens.peekNonSpace();
      if (variable.kind !== "variable") return { declares, isAssignment: false };
      const start = this.#tokens.position;
      this.#tokens.take();
      const { kind, text } = this.#tokens.takeNonSpace();
      if (kind !== "punctuation" || ![":=", "=", ","].includes(text)) {
        this.#tokens.returnTo(start);
        return { declares, isAssignment: false };
      }
      declares.push(variable.text);
      this.#variables.push(variable.text);
      if (text !== ",") return { declares, isAssignment: text === "=" };
      if (context !== "range" || declares.length > 1) {
        this.#tokens.fail(`too many declarations in ${context}`);
      }
      const following = this.#tokens.peekNonSpace();
      if (!["variable", "right"].includes(following.kind) && following.text !== ")") {
        this.#tokens.fail("range can only initialize variables");
      }
    }
  }

  #command(): Command {
    const { at } = this.#tokens.peekNonSpace();
    const operands: Operand[] = [];
    for (;;) {
      this.#tokens.peekNonSpace();
      const operand = this.#operand();
      if (operand !== undefined) operands.push(operand);
      const token = this.#tokens.take();
      if (token.kind === "space") continue;
      if (token.kind === "right" || token.text === ")") this.#tokens.putBack();
      else if (token.kind !== "punctuation" || token.text !== "|") {
        this.#tokens.unexpected(token, "operand");
      }
      break;
    }
    if (operands.length === 0) this.#tokens.fail("empty command");
    return { kind: "command", at, operands };
  }

  /** A term with the fields behind it; undefined when the next token begins none. */
  #operand(): Operand | undefined {
    const term = this.#term();
    if (term === undefined || this.#tokens.peek().kind !== "field") return term;
    const { at } = this.#tokens.peek();
    const names: string[] = [];
    while (this.#tokens.peek().kind === "field") names.push(this.#tokens.take().text.slice(1));
    if (term.kind === "field" || term.kind === "variable") {
      return { ...term, at, names: [...term.names, ...names] };
    }
    if (term.kind === "constant" || term.kind === "dot" || term.kind === "nil") {
      this.#tokens.fail(`unexpected . after term ${JSON.stringify(print(term))}`);
    }
    return { kind: "chain", at, of: term, names };
  }

  #term(): Operand | undefined {
    const token = this.#tokens.takeNonSpace();
    const { kind, text, at } = token;
    switch (kind) {
      case "identifier":
        if (!this.#functions.has(text))
          this.#tokens.fail(`function ${JSON.stringify(text)} not defined`);
        return { kind: "function", at, name: text };
      case "field":
        return { kind: "field", at, names: [text.slice(1)] };
      case "variable":
        if (!this.#variables.includes(text)) {
          this.#tokens.fail(`undefined variable ${JSON.stringify(text)}`);
        }
        return { kind: "variable", at, names: [text] };
      case "bool":
        return { kind: "constant", at, type: "bool", value: text === "true", text };
      case "number":
      case "character": {
        const read = kind === "number" ? parseNumber : parseCharacter;
        const value = this.#tokens.literal(() => read(text));
        return { kind: "constant", at, type: "number", value, text };
      }
      case "string": {
        const value = this.#tokens.literal(() => unquote(text));
        return { kind: "constant", at, type: "string", value, text };
      }
      case "keyword":
        if (text === ".") return { kind: "dot", at };
        if (text === "nil") return { kind: "nil", at };
        break;
      case "punctuation":
        if (text === "(") {
          return this.#tokens.deeper(() => this.pipe("parenthesized pipeline", ")"));
        }
        break;
      case "text":
      case "left":
      case "right":
      case "space":
      case "error":
      case "eof":
        break;
    }
    this.#tokens.putBack();
    return undefined;
  }
}

function isOperand({ kind, text }: Token): boolean {
  if (kind === "keyword") return text === "." || text === "nil";
  if (kind === "punctuation") return text === "(";
  return ["bool", "character", "field", "identifier", "number", "string", "variable"].includes(
    kind,
  );
}
