import assert from "node:assert/strict";
import { test } from "node:test";
import { masked } from "./masked.ts";

const unknown = (host: string) => `could not translate host name "${host}" to address`;
const DATABASE = "postgres://postgres:p@sswordtail@postgres:5432/shop";
const FILE = "# for the container\npassword = sunshine\n";

test("a secret does not hide the cause of an error", () => {
  const cases = [
    [unknown("postgres"), "postgres\n"],
    [unknown("postgres"), DATABASE, "postgres"],
    [unknown("database"), "host=database password=hunter2"],
    ["connect ECONNREFUSED 127.0.0.1:6379", "redis://:hunter2@127.0.0.1:6379"],
    ["connect ECONNREFUSED 127.0.0.1:6379", "1"],
    ["unable to find user app", "user"],
    ["starting container failed: no password", FILE],
  ] as const;
  for (const [text, ...secrets] of cases) assert.equal(masked(text, secrets), text);
});

test("a password is masked, also where it resembles a host or a word", () => {
  const cases = [
    [`cannot open ${DATABASE}`, DATABASE, "cannot open ***"],
    [unknown("sswordtail@postgres"), DATABASE, unknown("***")],
    [unknown("sswordtail"), DATABASE, unknown("***")],
    [unknown("f3a9c1d07b"), "f3a9c1d07b", unknown("***")],
    [`login postgres: ${unknown("postgres")}`, "postgres", `login ***: ${unknown("postgres")}`],
    ["tried 'sunshine'", FILE, "tried '***'"],
    ["tried sunshine", "sunshine:admin", "tried ***"],
    ["mysql -phunter2", "hunter2", "mysql -p***"],
    ["tried !?!?-+-+", "!?!?-+-+", "tried ***"],
  ] as const;
  for (const [text, secret, shown] of cases) assert.equal(masked(text, [secret]), shown);
  assert.equal(masked("tried container", [FILE, "container"]).includes("container"), false);
});
