/** A parsed template. Nodes can be printed again, since errors quote the one that failed. */
import type { Value } from "./values.ts";

interface Positioned {
  /** The node's offset in the template. */
  readonly at: number;
}

export interface Pipe extends Positioned {
  readonly kind: "pipe";
  /** Names of the variables that get the value. */
  readonly declares: readonly string[];
  /** The variables exist already. */
  readonly isAssignment: boolean;
  readonly commands: readonly Command[];
}

export interface Command extends Positioned {
  readonly kind: "command";
  /** The first one is a function, a field with its arguments, or the only one. */
  readonly operands: readonly Operand[];
}

export type Operand =
  | Pipe
  | (Positioned & { readonly kind: "field" | "variable"; readonly names: readonly string[] })
  | (Positioned & {
      readonly kind: "chain";
      readonly of: Operand;
      readonly names: readonly string[];
    })
  | (Positioned & { readonly kind: "function"; readonly name: string })
  | (Positioned & { readonly kind: "dot" | "nil" })
  | (Positioned & {
      readonly kind: "constant";
      readonly type: "string" | "number" | "bool";
      readonly value: Value;
      readonly text: string;
    });

export interface Branch extends Positioned {
  readonly kind: "if" | "with" | "range";
  readonly pipe: Pipe;
  readonly then: readonly Statement[];
  readonly otherwise: readonly Statement[];
}

export type Statement =
  | (Positioned & { readonly kind: "text"; readonly text: string })
  | (Positioned & { readonly kind: "print"; readonly pipe: Pipe })
  | (Positioned & { readonly kind: "template"; readonly name: string; readonly pipe?: Pipe })
  | (Positioned & { readonly kind: "break" | "continue" })
  | Branch;

export interface ParsedTemplate {
  readonly source: string;
  readonly body: readonly Statement[];
  /** Templates that the text defines, by name. */
  readonly defined: ReadonlyMap<string, readonly Statement[]>;
}

/** The node as Go prints it. */
export function print(node: Pipe | Command | Operand | Statement): string {
  switch (node.kind) {
    case "pipe": {
      const commands = node.commands.map(print).join(" | ");
      const operator = node.isAssignment ? "=" : ":=";
      return node.declares.length === 0
        ? commands
        : `${node.declares.join(", ")} ${operator} ${commands}`;
    }
    case "command":
      return node.operands.map(inParentheses).join(" ");
    case "field":
      return node.names.map((name) => `.${name}`).join("");
    case "variable":
      return node.names.join(".");
    case "chain":
      return [inParentheses(node.of), ...node.names].join(".");
    case "function":
      return node.name;
    case "dot":
      return ".";
    case "nil":
      return "nil";
    case "constant":
    case "text":
      return node.text;
    case "print":
      return `{{${print(node.pipe)}}}`;
    case "template":
      return `{{template ${JSON.stringify(node.name)}${node.pipe === undefined ? "" : ` ${print(node.pipe)}`}}}`;
    case "break":
    case "continue":
      return `{{${node.kind}}}`;
    case "if":
    case "with":
    case "range": {
      const otherwise =
        node.otherwise.length === 0 ? "" : `{{else}}${node.otherwise.map(print).join("")}`;
      return `{{${node.kind} ${print(node.pipe)}}}${node.then.map(print).join("")}${otherwise}{{end}}`;
    }
  }
}

function inParentheses(node: Operand): string {
  return node.kind === "pipe" ? `(${print(node)})` : print(node);
}
