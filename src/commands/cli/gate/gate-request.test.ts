import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { UsageError } from "../usage-error.ts";
import { gateRequestOf, ownName } from "./gate-request.ts";

it("reads a command with or without the program's and the stack's name", () => {
  for (const command of ["logs -f -n 5 web", " weft logs shop web --follow --tail=5\r\n"]) {
    assert.deepEqual(gateRequestOf(command, "read", "shop"), {
      verb: "logs",
      operands: ["web"],
      flags: ["--follow", "--tail=5"],
    });
  }
  assert.deepEqual(gateRequestOf("deploy shop", "deploy", "shop").operands, ["shop"]);
});

it("refuses other commands, options and operands", () => {
  const refused = [
    ...[
      "",
      "id",
      "weft",
      "constructor",
      "rm shop",
      "run web sh",
      "why; id",
      "why $(id)",
      "why\nid",
      "why 'web'",
    ],
    ...[
      "why --host ssh://n2",
      "why --context=other",
      "logs -- --host=unix:///x",
      "logs --help",
      "why a b",
    ],
    ...["stats --by node", "stats --format json", "releases other", "releases other 1"],
    ...[
      "rollback other",
      "rollback --force",
      "deploy",
      "deploy -f /etc/passwd",
      "deploy --stack other app:1",
    ],
  ];
  for (const command of refused)
    assert.throws(() => gateRequestOf(command, "deploy", "shop"), UsageError, command);
  for (const command of ["rollback", "deploy app:1"])
    assert.throws(() => gateRequestOf(command, "read", "shop"), UsageError);
});

it("passes on only listed options, whatever the words are", async () => {
  const word = fc.oneof(
    fc.constantFrom(
      ..."-- - -f -fn -n --since --since= --host --host=x --context --wait --format 5 web".split(
        " ",
      ),
    ),
    fc.string(),
  );
  await fc.assert(
    fc.asyncProperty(
      fc.constantFrom("why", "logs", "deploy"),
      fc.array(word, { maxLength: 5 }),
      async (verb, words) => {
        try {
          const { operands, flags } = gateRequestOf([verb, ...words].join(" "), "deploy", "shop");
          return (
            operands.every((it) => /^\w/.test(it)) &&
            flags.every((it) => /^--(follow$|(since|tail|wait|format)=)/.test(it))
          );
        } catch (error) {
          return error instanceof UsageError;
        }
      },
    ),
    { seed: 1, numRuns: 1_000 },
  );
});

it("passes on no name that a command would take for another stack's", () => {
  const of = (stack: string, name: string) => ({
    name,
    labels: { "com.docker.stack.namespace": stack },
  });
  const services = [
    of("shop", "shop_web"),
    of("shop", "shop_db"),
    of("shop_db", "shop_db_x"),
    of("shop2", "shop2_web"),
  ];
  assert.deepEqual(
    ["shop", "web", "shop_web"].map((name) => ownName(name, "shop", services)),
    ["shop", "shop_web", "shop_web"],
  );
  for (const name of ["shop2", "shop2_web", "shop_db", "db_x", "shop_", "n1"])
    assert.throws(() => ownName(name, "shop", services), UsageError, name);
  assert.throws(
    () => ownName("shop", "shop", [...services, { name: "SHOP", labels: {} }]),
    /another stack or service/,
  );
  // It would be the prefix of an ID.
  assert.throws(() => ownName("s", "s", services), /has no service/);
});
