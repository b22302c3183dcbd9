/** `/weft/runs`: the tasks of `weft run`. Their input and output take the relay, as those of `docker exec` do. */

import { defined } from "../../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../../base/errors.ts";
import { command } from "../../../../base/text/shell-command.ts";
import { nodeName } from "../../../../manager/causes/words.ts";
import type { OneOffState } from "../../../../manager/one-offs/one-off-state.ts";
import {
  checked,
  type Decoded,
  demanded,
  list,
  optional,
  struct,
  text,
  texts,
  uint32,
} from "../../../../shared/cluster/objects/schema.ts";
import { checkTemplates } from "../../../../shared/cluster/tasks/template.ts";
import { nounOf } from "../../../../shared/cluster/volumes/copy-records.ts";
import { setChange } from "../../changes/changed-object.ts";
import { programName } from "../../relay/exec-record.ts";
import { type Answer, type ApiCall, bodyOf, param } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import { decodeText } from "../../wire/parse-json.ts";
import { findSuggestedService } from "../reports/why-scope.ts";
import type { RunAnswer, RunStateAnswer } from "./run-answers.ts";

/** The limit of a request, because its task is stored and sent as one object. A longer script belongs on the standard input. */
const REQUEST_BYTES_MAX = 256 * 1024;

const side = checked(uint32, (size) => size <= 0xffff, "it is above 65535");
const variable = checked(
  text,
  (pair) => /^[^=]+=/.test(pair),
  "a variable lacks the form NAME=VALUE",
);
const runRequest = struct("weft.RunRequest", {
  Command: demanded(
    "Command",
    checked(texts, ({ length }) => length > 0, "it is empty"),
  ),
  Entrypoint: optional("Entrypoint", text),
  Env: optional("Env", list(variable)),
  User: optional("User", text),
  Terminal: optional(
    "Terminal",
    struct("weft.Terminal", { Rows: demanded("Rows", side), Columns: demanded("Columns", side) }),
  ),
});
export type RunRequest = Decoded<typeof runRequest>;

export async function postRun(call: ApiCall): Promise<Answer> {
  const { store, oneOffs } = requireLeader(call.context);
  const { id, spec } = findSuggestedService(store.view(), call.query.get("service") ?? "");
  setChange(call.response, `service ${spec.name}`);
  const { Command, Entrypoint, Env, User, Terminal } = requestIn(await bodyOf(call));
  checkTemplates({ image: "", ...defined({ env: Env }) }, spec.labels);
  const terminal = Terminal && { rows: Terminal.Rows, columns: Terminal.Columns };
  const task = await oneOffs().create({
    service: id,
    command: Command,
    ...defined({ entrypoint: Entrypoint, env: Env, user: User, terminal }),
  });
  const home = store.view().get("node", task.nodeID ?? "");
  const node = home && nodeName(home);
  const program = programName(Entrypoint || Command[0]);
  call.context.log.info("run in a new task", { service: spec.name, task: task.id, node, program });
  const { restores = [], readOnly = [] } = task.oneOff ?? {};
  const Warnings = [
    ...restores.map(
      (name) =>
        `${nounOf(name)} has lost its files on ${node}. If this command puts any there, ${spec.name} continues with those`,
    ),
    ...readOnly.map(
      (path) =>
        `${path} is read-only, because another task runs on its stored files. To write there, use 'docker exec', or first stop that task, as with ${command("docker", "service", "scale", `${spec.name}=0`)}`,
    ),
  ];
  return { status: 200, body: { ID: task.id, Warnings } satisfies RunAnswer };
}

export async function getRun(call: ApiCall): Promise<Answer> {
  const oneOffs = requireLeader(call.context).oneOffs();
  const state = await oneOffs.stateOf(
    param(call, "id"),
    call.query.get("known") ?? "",
    call.signal,
  );
  return { status: 200, body: encodeState(state) };
}

export async function postRunStart(call: ApiCall): Promise<Answer> {
  await requireLeader(call.context).oneOffs().begin(param(call, "id"));
  return { status: 200, body: {} };
}

export function postRunEnd(call: ApiCall): Answer {
  requireLeader(call.context).oneOffs().end(param(call, "id"));
  return { status: 200, body: {} };
}

function requestIn(body: Buffer): RunRequest {
  if (body.length > REQUEST_BYTES_MAX)
    throw new InvalidParameterError("the command is too long: send a script to its input instead");
  return decodeText(runRequest, body.toString("utf8"));
}

function encodeState(state: OneOffState): RunStateAnswer {
  const State = state.kind;
  switch (state.kind) {
    case "preparing":
      return { State, ...defined({ Message: state.wait }) };
    case "prepared":
    case "started":
      return { State };
    case "exited":
      return { State, ExitCode: state.exitCode };
    case "failed":
      return { State, Message: state.error, ...defined({ ExitCode: state.exitCode }) };
  }
}
