/** The pages of all settings: docs/reference/configuration.md and docs/reference/labels.md. */

import {
  NETWORK_ID_LABEL,
  NETWORK_LABEL,
  TASK_LABEL,
} from "../../../shared/cluster/engine-labels.ts";
import { keySyntaxOf, labelsOn } from "../../../shared/cluster/labels/label-table.ts";
import { DEFAULT_CONFIG_FILE } from "../options/common-options.ts";
import { DAEMON_OPTIONS } from "../options/daemon-options.ts";
import type { OptionSpec } from "../options/options.ts";
import { code, GENERATED, table } from "./markdown.ts";

export function configurationDocument(): string {
  return `# Configuration

${GENERATED}

## The daemon

\`weft daemon\` takes each option from the first of these places that has it:

1. the flag,
2. the environment variable,
3. the config file \`${DEFAULT_CONFIG_FILE}\`,
4. the default.

${table(["Flag", "Variable", "Default", "Meaning"], Object.entries(DAEMON_OPTIONS).map(optionRow))}

The config file is one JSON object. Its keys are the flags without the dashes. The daemon refuses unknown keys.
A flag that may be given more than once is a list or one string in the file, and a value with commas in the variable.

    {
      "metrics-addr": "127.0.0.1:9480",
      "publish-default-address": ["192.168.99.0/24", "lo"],
      "no-flow-offload": true
    }

\`weft doctor\`, \`keeper\`, \`docker-socket\`, \`reset\`, \`backup\`, \`restore\` and \`repair\` read the same file. Commands that only ask the daemon, such as \`weft mesh\`, [find it as \`docker\` does](../operate/laptop.md#which-cluster-a-command-asks).
Restart the daemon after a change: \`systemctl restart weft\`. Ports, tasks and connections continue.
`;
}

export function labelsDocument(): string {
  return `# Labels

${GENERATED}

## Values of labels

Blanks and one pair of quotes around a value do not count, so \`- weft.drain.timeout="2m"\` works in a stack file.
An empty value, as from an unset variable, is the same as no label. Only ${labelsOn("service")
    .flatMap(({ name, restricts }) => (restricts ? code(name) : []))
    .join(" and ")} refuse it, because their port would be open to all.
[Headers](../guides/host-names.md#headers) have exceptions to both rules.
\`docker service inspect\` may show a value without its quotes, and leave out an empty label.

A wrong value is refused. If a service has stored one earlier, \`weft why\` warns of it, and updates still work. Weft ignores that label, with these exceptions:

- A wrong limit on clients closes its port to other hosts.
- A wrong \`weft.http.*\` gives no route, and a wrong \`weft.schedule\` starts no run.
- A wrong \`weft.failover.after\` means \`never\`.

## Service labels

Set them with \`--label\` at \`docker service create\`, with \`--label-add\` at \`docker service update\`, or under \`deploy.labels\` in a stack file.
They apply to running tasks too, without replacing them. Only \`weft.docker.socket\` and a service's first host name can need new tasks. Unknown labels that begin with \`weft.\` are refused.
In stack files, \`labels\` beside \`deploy\` belong to the containers, and \`true\` needs quotes: \`weft.hold: "true"\`.

These labels have no effect on containers, networks and nodes, or in another spelling such as \`weft_publish_allow\`. Weft refuses them there and names the fix.
A service that already has such a label can be updated, with a warning. Other labels, such as \`weft-team\`, are yours.

${table(
  ["Label", "Value", "Example", "Default", "Meaning"],
  labelsOn("service").map((label) => [
    code(keySyntaxOf(label)),
    code(label.syntax),
    code(label.example),
    label.defaultText ?? (typeof label.default === "string" ? label.default : "none"),
    label.help,
  ]),
)}

With \`.PORT\`, the published port, a label applies to that port alone and replaces the general one there.
[Restrict a published port](../guides/routing-mesh.md#restrict-a-port) has examples.

## Container labels

Set them with \`--container-label\`, or under \`labels\` beside \`deploy\` in a stack file. A change replaces the tasks. [Containers](../guides/containers.md) has the rules.

${table(
  ["Label", "Value", "Example", "Meaning"],
  labelsOn("container").map(({ name, syntax, example, help }) => [
    code(name),
    code(syntax),
    code(example),
    help,
  ]),
)}

## Labels that Weft sets on the local Engine

Filter by them, as in \`docker ps --filter label=${TASK_LABEL}\`. Do not set them yourself.

${table(
  ["Label", "On", "Value"],
  [
    [code(TASK_LABEL), "containers of tasks", "ID of the task"],
    [code(NETWORK_LABEL), "networks made by Weft", "name of the cluster's network"],
    [code(NETWORK_ID_LABEL), "overlay networks of users", "ID of the cluster's network"],
  ],
)}
`;
}

function optionRow([name, spec]: [string, OptionSpec]): string[] {
  const value = spec.kind === "boolean" ? "" : ` ${spec.value ?? "VALUE"}`;
  const values = spec.default === undefined ? [] : [spec.default].flat();
  return [
    code(`--${name}${value}`),
    spec.env === undefined ? "" : code(spec.env),
    values.map((one) => code(String(one))).join(", "),
    spec.help,
  ];
}
