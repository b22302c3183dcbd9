/** Random templates for tests: mostly valid ones, from the grammar, and some with a character too many or too few. */
import * as fc from "fast-check";

const name = fc.constantFrom(
  "Service",
  "Node",
  "Task",
  "Name",
  "ID",
  "Labels",
  "tier",
  "Slot",
  "Foo",
);
const known = fc.constantFrom(
  ...".Service.ID .Service.Name .Service.Labels .Service.Labels.tier .Service.Labels.empty".split(
    " ",
  ),
  ...".Node.Hostname .Node.Platform .Node.Platform.OS .Task.ID .Task.Name .Task.Slot".split(" "),
);
const field = fc.oneof(
  { weight: 20, arbitrary: known },
  {
    weight: 1,
    arbitrary: fc.array(name, { minLength: 1, maxLength: 3 }).map((all) => `.${all.join(".")}`),
  },
);
const literal = fc.constantFrom(
  ...['"a"', '"web"', '"2"', '""', "`x`", '"%s"', '"%v-%d"', '"%5q"', '"tier"', "'a'"],
  ...["0", "1", "2", "-1", "1.5", "1e3", "0x10", "true", "false", "nil", ".", "$", "$x"],
);
const callee = fc.constantFrom(
  ..."and or not len index slice print printf println html js urlquery eq ne lt le gt ge join env".split(
    " ",
  ),
);

/** Calls whose operands fit more often than not. */
const call = fc.constantFrom(
  ...[
    'eq "2" A',
    "eq A A",
    'printf "%v|%v" A B',
    'printf "%8s" A',
    "print A B",
    "and A B",
    "or A B",
  ],
  ...["not A", "html A", "js A", "urlquery A", "println A B", 'index .Service.Labels "tier"'],
  ...["len .Service.Labels", "slice .Service.Name 1", 'join "," .Task.ID .Task.Name', 'env "A"'],
);

const { pipe } = fc.letrec<{ pipe: string; command: string; operand: string }>((tie) => ({
  operand: fc.oneof(
    { maxDepth: 3, withCrossShrink: true },
    { weight: 4, arbitrary: literal },
    { weight: 4, arbitrary: field },
    { weight: 1, arbitrary: tie("pipe").map((inner) => `(${inner})`) },
    { weight: 1, arbitrary: tie("pipe").map((inner) => `(${inner}).ID`) },
  ),
  command: fc.oneof(
    { weight: 2, arbitrary: tie("operand") },
    {
      weight: 6,
      arbitrary: fc
        .tuple(call, tie("operand"), tie("operand"))
        .map(([form, one, other]) => form.replace("A", one).replace("B", other)),
    },
    {
      weight: 1,
      arbitrary: fc
        .tuple(callee, fc.array(tie("operand"), { maxLength: 3 }))
        .map(([called, operands]) => [called, ...operands].join(" ")),
    },
  ),
  pipe: fc.array(tie("command"), { minLength: 1, maxLength: 3 }).map((all) => all.join(" | ")),
}));

const text = fc.constantFrom("", " ", "a", "\n", " b ", "é", "}}", "{");
const open = fc.constantFrom("{{", "{{ ", "{{- ");
const close = fc.constantFrom("}}", " }}", " -}}");

const { statements } = fc.letrec<{ statements: string; statement: string }>((tie) => {
  const action = (inner: fc.Arbitrary<string>) =>
    fc.tuple(open, inner, close).map((parts) => parts.join(""));
  const block = (keyword: string) =>
    fc
      .tuple(
        action(pipe.map((each) => `${keyword} ${each}`)),
        tie("statements"),
        fc.boolean(),
        tie("statements"),
      )
      .map(([start, then, hasElse, otherwise]) =>
        hasElse ? `${start}${then}{{else}}${otherwise}{{end}}` : `${start}${then}{{end}}`,
      );
  return {
    statement: fc.oneof(
      { maxDepth: 3 },
      { weight: 3, arbitrary: text },
      { weight: 5, arbitrary: action(pipe) },
      { weight: 1, arbitrary: action(pipe.map((each) => `$x := ${each}`)) },
      { weight: 1, arbitrary: action(pipe.map((each) => `$x = ${each}`)) },
      { weight: 1, arbitrary: block("if") },
      { weight: 1, arbitrary: block("with") },
      { weight: 1, arbitrary: block("range") },
      { weight: 1, arbitrary: block("range $k, $x :=") },
    ),
    statements: fc.array(tie("statement"), { maxLength: 4 }).map((all) => all.join("")),
  };
});

/** Half of the templates declare `$x` first; in one of five a character is missing. */
export const randomTemplate: fc.Arbitrary<string> = fc
  .tuple(fc.boolean(), statements, fc.nat({ max: 4 }), fc.nat())
  .map(([isDeclared, body, damage, at]) => {
    const whole = isDeclared ? `{{$x := "x"}}${body}` : body;
    if (damage > 0 || whole === "") return whole;
    const cut = at % whole.length;
    return whole.slice(0, cut) + whole.slice(cut + 1);
  });
