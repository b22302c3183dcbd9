/** Runs templates of Go's text/template, as far as the values of Docker's services can be used in them. */
import { MASK } from "../../../base/text/masked.ts";
import { formatPrinted } from "./format.ts";
import { BUILTINS, type Functions, type TemplateFunction } from "./functions.ts";
import { isInt } from "./literals.ts";
import {
  type Branch,
  type Command,
  type Operand,
  type ParsedTemplate,
  type Pipe,
  print,
  type Statement,
} from "./nodes.ts";
import { parseTemplate } from "./parser.ts";
import {
  type GoStruct,
  isMap,
  isStruct,
  isTrue,
  quoting,
  TemplateError,
  typeName,
  type Value,
} from "./values.ts";

/** Loops and templates that call each other fail after this many steps. Real templates need far fewer. */
const STEPS_MAX = 100_000;
/** The limit for the output, and for each value. */
const LENGTH_MAX = 4 * 1024 * 1024;
const CALL_DEPTH_MAX = 100;

export interface TemplateInit {
  /** Beside those that every template has. */
  readonly functions?: Functions;
  /** The result of `.Labels.key` without such a key: an error, or "". */
  readonly missingKey?: "error" | "zero";
}

/** The text of the template for these data; throws a TemplateError with Go's text. */
export function runTemplate(source: string, data: GoStruct, init: TemplateInit = {}): string {
  if (!source.includes("{{")) return source;
  const functions = { ...BUILTINS, ...init.functions };
  const template = parseTemplate(source, new Set(Object.keys(functions)));
  return new Run(template, functions, init.missingKey ?? "error").text(data);
}

interface Variable {
  readonly name: string;
  value: Value;
}

/** No value came through the pipe: nil is one. */
const NOTHING = Symbol("nothing");
type Piped = Value | typeof NOTHING;

class Run {
  readonly #template: ParsedTemplate;
  readonly #functions: Functions;
  readonly #missingKey: "error" | "zero";
  readonly #output: string[] = [];
  #length = 0;
  #steps = 0;
  #variables: Variable[] = [];
  /** Names of the templates that run, the innermost last. */
  readonly #running = ["expansion"];
  /** The node that errors name. */
  #node: Pipe | Command | Operand | Statement | undefined;

  constructor(template: ParsedTemplate, functions: Functions, missingKey: "error" | "zero") {
    this.#template = template;
    this.#functions = functions;
    this.#missingKey = missingKey;
  }

  text(data: Value): string {
    this.#variables = [{ name: "$", value: data }];
    this.#walk(this.#template.body, data);
    return this.#output.join("");
  }

  // ---- Statements ----------------------------------------------------------------------------

  /** Ends early, with the reason, at a "break" or "continue". */
  #walk(statements: readonly Statement[], dot: Value): "break" | "continue" | undefined {
    for (const statement of statements) {
      this.#at(statement);
      switch (statement.kind) {
        case "text":
          this.#write(statement.text);
          break;
        case "print": {
          const value = this.#pipe(statement.pipe, dot);
          if (statement.pipe.declares.length === 0) this.#write(formatPrinted(value));
          break;
        }
        case "template":
          this.#call(statement.name, statement.pipe, dot);
          break;
        case "break":
        case "continue":
          return statement.kind;
        case "range":
          this.#scoped(() => this.#range(statement, dot));
          break;
        case "if":
        case "with": {
          const left = this.#scoped(() => this.#branch(statement, dot));
          if (left !== undefined) return left;
        }
      }
    }
    return undefined;
  }

  #write(text: string): void {
    this.#length += text.length;
    this.#checkLength(this.#length);
    this.#output.push(text);
  }

  #checkLength(length: number): void {
    if (length > LENGTH_MAX) this.#fail(`the text has more than ${LENGTH_MAX} characters`);
  }

  /** Variables that are declared meanwhile end with it. */
  #scoped<T>(work: () => T): T {
    const { length } = this.#variables;
    const result = work();
    this.#variables.length = length;
    return result;
  }

  #branch({ kind, pipe, then, otherwise }: Branch, dot: Value) {
    const value = this.#pipe(pipe, dot);
    if (!isTrue(value)) return this.#walk(otherwise, dot);
    return this.#walk(then, kind === "with" ? value : dot);
  }

  #range({ pipe, then, otherwise }: Branch, dot: Value): void {
    const value = this.#pipe(pipe, dot);
    const { length } = this.#variables;
    let isEmpty = true;
    for (const [key, element] of this.#elements(value, pipe)) {
      isEmpty = false;
      this.#step();
      this.#setRangeVariables(pipe, key, element);
      const left = this.#walk(then, element);
      this.#variables.length = length;
      if (left === "break") return;
    }
    if (isEmpty) this.#walk(otherwise, dot);
  }

  *#elements(value: Value, { declares }: Pipe): Iterable<readonly [Value, Value]> {
    if (value === undefined) return;
    if (isMap(value)) yield* [...value].sort(([a], [b]) => (a < b ? -1 : 1));
    else if (typeof value !== "bigint") {
      this.#fail(quoting`range can't iterate over ${formatPrinted(value)}`);
    } else if (declares.length > 1) {
      this.#fail(quoting`can't use ${value} to iterate over more than one variable`);
    } else for (let number = 0n; number < value; number += 1n) yield [undefined, number];
  }

  /** One variable gets the element, the first of two the key. */
  #setRangeVariables({ declares, isAssignment }: Pipe, key: Value, element: Value): void {
    const values = declares.length > 1 ? [key, element] : [element];
    for (const [index, name] of declares.entries()) {
      const declared = this.#variables[this.#variables.length - declares.length + index];
      const variable = isAssignment || declared === undefined ? this.#variable(name) : declared;
      variable.value = values[index];
    }
  }

  #call(name: string, pipe: Pipe | undefined, dot: Value): void {
    const { body, defined } = this.#template;
    const statements = name === "expansion" ? body : defined.get(name);
    if (statements === undefined) this.#fail(`template ${JSON.stringify(name)} not defined`);
    if (this.#running.length > CALL_DEPTH_MAX) {
      this.#fail(`exceeded maximum template depth (${CALL_DEPTH_MAX})`);
    }
    this.#step();
    const value = pipe === undefined ? undefined : this.#pipe(pipe, dot);
    const outer = this.#variables;
    this.#variables = [{ name: "$", value }];
    this.#running.push(name);
    this.#walk(statements, value);
    this.#running.pop();
    this.#variables = outer;
  }

  // ---- Expressions ---------------------------------------------------------------------------

  #pipe(pipe: Pipe, dot: Value): Value {
    this.#at(pipe);
    let value: Piped = NOTHING;
    for (const command of pipe.commands) value = this.#command(command, dot, value);
    const result = value === NOTHING ? undefined : value;
    for (const name of pipe.declares) {
      if (pipe.isAssignment) this.#variable(name).value = result;
      else this.#variables.push({ name, value: result });
    }
    return result;
  }

  #command(command: Command, dot: Value, piped: Piped): Value {
    this.#step();
    const [first, ...given] = command.operands;
    if (first === undefined) return undefined;
    if (first.kind === "function") return this.#invoke(first, command, given, dot, piped);
    const hasArguments = given.length > 0 || piped !== NOTHING;
    if (first.kind === "field" || first.kind === "chain" || first.kind === "variable") {
      return this.#operand(first, dot, hasArguments);
    }
    if (first.kind !== "pipe") this.#at(first);
    if (hasArguments) this.#refuseArguments(first);
    if (first.kind === "nil") this.#fail("nil is not a command");
    return this.#operand(first, dot);
  }

  #refuseArguments(node: Operand): never {
    this.#fail(`can't give argument to non-function ${print(node)}`);
  }

  #operand(node: Operand, dot: Value, hasArguments = false): Value {
    if (node.kind === "pipe") return this.#pipe(node, dot);
    this.#at(node);
    switch (node.kind) {
      case "dot":
        return dot;
      case "nil":
        return undefined;
      case "constant":
        if (typeof node.value === "bigint" && !isInt(node.value)) {
          this.#fail(`${node.text} overflows int`);
        }
        return node.value;
      case "function":
        return this.#invoke(node, node, [], dot, NOTHING);
      case "field":
        return this.#fields(dot, node.names, hasArguments);
      case "variable": {
        const [name = "", ...names] = node.names;
        const { value } = this.#variable(name);
        if (names.length === 0 && hasArguments) this.#refuseArguments(node);
        return this.#fields(value, names, hasArguments);
      }
      case "chain": {
        if (node.of.kind === "nil") {
          this.#fail(`indirection through explicit nil in ${print(node)}`);
        }
        return this.#fields(this.#operand(node.of, dot), node.names, hasArguments);
      }
    }
  }

  #variable(name: string): Variable {
    const variable = this.#variables.findLast((each) => each.name === name);
    return variable ?? this.#fail(`undefined variable: ${name}`);
  }

  #fields(value: Value, names: readonly string[], hasArguments: boolean): Value {
    return names.reduce(
      (of, name, at) => this.#field(of, name, hasArguments && at === names.length - 1),
      value,
    );
  }

  #field(of: Value, name: string, hasArguments: boolean): Value {
    if (of === undefined) this.#fail(`nil data; no entry for key ${JSON.stringify(name)}`);
    if (isStruct(of) && Object.hasOwn(of.fields, name)) {
      if (hasArguments) this.#fail(`${name} has arguments but cannot be invoked as function`);
      return of.fields[name];
    }
    if (!isMap(of)) this.#fail(`can't evaluate field ${name} in type ${typeName(of)}`);
    if (hasArguments) this.#fail(`${name} is not a method but has arguments`);
    const value = of.get(name);
    if (value === undefined && this.#missingKey === "error") {
      this.#fail(`map has no entry for key ${JSON.stringify(name)}`);
    }
    return value ?? "";
  }

  // ---- Functions -----------------------------------------------------------------------------

  #invoke(
    node: Operand & { readonly kind: "function" },
    call: Command | Operand,
    given: readonly Operand[],
    dot: Value,
    piped: Piped,
  ): Value {
    this.#at(node);
    const { name } = node;
    const callee = this.#functions[name];
    if (callee === undefined) this.#fail(`${JSON.stringify(name)} is not a defined function`);
    this.#checkCount(name, callee, given.length, piped !== NOTHING);
    if (callee === BUILTINS["and"] || callee === BUILTINS["or"]) {
      return this.#decide(name, given, dot, piped);
    }
    const values = given.map((each, index) => this.#argument(each, dot, typeAt(callee, index)));
    if (piped !== NOTHING) values.push(this.#typed(piped, typeAt(callee, given.length)));
    try {
      if (callee === BUILTINS["call"]) refuseCall(given[0], values[0]);
      const result = callee.run(...values);
      if (typeof result === "string") this.#checkLength(result.length);
      return result;
    } catch (error) {
      if (!(error instanceof TemplateError) || error.message.startsWith("template: ")) throw error;
      this.#at(call);
      this.#fail(error.after(`error calling ${name}: `));
    }
  }

  #checkCount(
    name: string,
    { takes, isVariadic }: TemplateFunction,
    given: number,
    isPiped: boolean,
  ): void {
    const count = given + (isPiped ? 1 : 0);
    const wanted = isVariadic === true ? takes.length - 1 : takes.length;
    if (isVariadic === true ? count >= wanted : count === wanted) return;
    const [least, got] = isVariadic === true ? ["at least ", given] : ["", count];
    this.#fail(`wrong number of args for ${name}: want ${least}${wanted} got ${got}`);
  }

  /** `and` and `or`: operands behind the one that decides are not evaluated. */
  #decide(name: string, given: readonly Operand[], dot: Value, piped: Piped): Value {
    let value: Value;
    for (const operand of given) {
      value = this.#argument(operand, dot, "any");
      if (isTrue(value) === (name === "or")) return value;
    }
    return piped === NOTHING ? value : piped;
  }

  #argument(node: Operand, dot: Value, type: "any" | "string"): Value {
    this.#at(node);
    if (type === "string") {
      if (node.kind === "nil") this.#fail("cannot assign nil to string");
      if (node.kind === "constant" && node.type !== "string") {
        this.#fail(`expected string; found ${print(node)}`);
      }
    }
    return this.#typed(this.#operand(node, dot), type);
  }

  #typed(value: Value, type: "any" | "string"): Value {
    if (type === "any" || typeof value === "string") return value;
    if (value === undefined) this.#fail("invalid value; expected string");
    this.#fail(`wrong type for value; expected string; got ${typeName(value)}`);
  }

  // ---- Bounds and errors ---------------------------------------------------------------------

  #step(): void {
    this.#steps += 1;
    if (this.#steps > STEPS_MAX) this.#fail(`the template takes more than ${STEPS_MAX} steps`);
  }

  #at(node: Pipe | Command | Operand | Statement): void {
    this.#node = node;
  }

  #fail(reason: string | TemplateError): never {
    const { source } = this.#template;
    const node = this.#node;
    const before = source.slice(0, node?.at ?? 0);
    const line = before.split("\n").length;
    const column = Buffer.byteLength(before.slice(before.lastIndexOf("\n") + 1));
    const name = JSON.stringify(this.#running.at(-1));
    const context = node === undefined ? "" : print(node);
    const error = typeof reason === "string" ? new TemplateError(reason) : reason;
    throw error.after(`template: expansion:${line}:${column}: executing ${name} at <${context}>: `);
  }
}

function refuseCall(node: Operand | undefined, value: Value): never {
  if (value === undefined) throw new TemplateError("call of nil");
  const type = ` of type ${typeName(value)}`;
  if (node !== undefined) throw new TemplateError(`non-function ${print(node)}${type}`);
  throw new TemplateError(
    `non-function ${formatPrinted(value)}${type}`,
    `non-function ${MASK}${type}`,
  );
}

function typeAt({ takes, isVariadic }: TemplateFunction, index: number): "any" | "string" {
  const last = takes.at(-1) ?? "any";
  return isVariadic === true && index >= takes.length ? last : (takes[index] ?? last);
}
