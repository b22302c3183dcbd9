/** One service of a Compose project, as a service of a stack. */
import { isRecord, type Json, recordOf } from "../../base/data/decode.ts";
import { plainOf } from "../../shared/cluster/labels/label.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { COMPOSE_SERVICE_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { adviceFor } from "./advice.ts";
import { containerLabels } from "./container-options.ts";
import { becomesJob, deployOf } from "./deploy.ts";
import { asVariable, withTemplates } from "./escapes.ts";
import { healthcheckOf } from "./health-check.ts";
import { fixedHostname } from "./host-names.ts";
import { volumeLabels } from "./local-volumes.ts";
import { mountsOf, SYSTEM_PATH } from "./mounts.ts";
import type { Attachments } from "./networks.ts";
import { examineRestart } from "./one-shots.ts";
import { referencesOf } from "./payloads.ts";
import { portsOf } from "./ports.ts";
import { type Project, stackName } from "./project.ts";
import { compact, type Section } from "./section.ts";
import { awaitedOf, namesToAwait } from "./start-order.ts";

const UNCHANGED = [
  ..."cap_add cap_drop credential_spec dns dns_search init isolation read_only".split(" "),
  ..."stdin_open stop_grace_period stop_signal sysctls tty user working_dir".split(" "),
];
/** The keys that Compose has applied already. */
const APPLIED = ["env_file", "extends", "label_file", "profiles"];
/** The labels of Traefik and of caddy-docker-proxy. */
const PROXY_LABEL = /^(?:traefik\.|caddy(?:_\d+)?(?:\.|$))/;
const PLACEHOLDER = /\{\{-? ?(?:index )?\.(?:Service|Node|Task)\./;

export interface ServiceInit {
  readonly stack: string;
  readonly key: string;
  readonly attachments: Attachments;
  /** See `PortsInit`. */
  readonly takenPorts: Set<string>;
  /** See `hostsInUse`. */
  readonly hostsInUse: ReadonlySet<string>;
}

export function serviceOf(project: Project, service: Section, init: ServiceInit): Json {
  const { key, attachments } = init;
  const { cli } = project;
  // Links become aliases of the linked service.
  service.skip(...APPLIED, "links");
  examine(service, key);
  const volumes = mountsOf(service, cli);
  const targets = volumes.map((mount) => String(mount["target"]));
  const { ports, labels } = publishedOf(service, init);
  const after = namesToAwait(project, service);
  const awaited = awaitedOf(project, key);
  const deploy = deployOf(service, awaited);
  if (!becomesJob(service, awaited)) examineRestart(project, key, service, init.hostsInUse);
  const isRestarted = recordOf(deploy["restart_policy"])["condition"] !== "none";
  return compact({
    image: imageOf(project, key, service),
    ...commandOf(service),
    ...service.copy(...UNCHANGED),
    hostname: service.text("hostname") ?? hostnameOf(service, init, { volumes, deploy }),
    ...cli.copy(service, "oom_score_adj"),
    environment: environmentOf(service),
    extra_hosts: extraHostsOf(service),
    healthcheck: healthcheckOf(project, key, service, isRestarted),
    logging: service.section("logging").copy("driver", "options"),
    ulimits: ulimitsOf(service),
    labels: withOwnLabels(service, containerLabels(service, targets)),
    networks: attachments.networks,
    ports,
    volumes,
    configs: referencesOf(service, "config"),
    secrets: referencesOf(service, "secret"),
    deploy: compact({
      ...deploy,
      labels: withOwnLabels(service.section("deploy"), {
        ...labels,
        ...volumeLabels(project, service),
        [COMPOSE_SERVICE_LABEL]: key,
        ...(after.length > 0 && { [LABELS.after.name]: after.join() }),
      }),
    }),
  });
}

function examine(service: Section, key: string): void {
  if (key !== stackName(key)) {
    service.noteWhole(`The service is named ${stackName(key)}, with the alias ${key}`);
  }
  const runtime = service.text("runtime") ?? "runc";
  if (runtime !== "runc") service.lose("runtime", adviceFor("runtime").text);
  const labels = Object.entries(service.labels());
  if (labels.some(([name, value]) => PROXY_LABEL.test(name) && value !== "false")) {
    service.lose(
      "labels",
      "A proxy that reads containers' labels finds only the tasks on its own node. Use weft.http.host, or move them to deploy.labels and let the proxy read services",
    );
  }
}

/** The service's host name. In the host's network, a container has the host's name. */
function hostnameOf(
  service: Section,
  { stack, key }: ServiceInit,
  { volumes, deploy }: { readonly volumes: readonly Json[]; readonly deploy: Json },
): string | undefined {
  const keepsFiles = ({ type, source, read_only }: Json) =>
    type !== "tmpfs" && !read_only && typeof source === "string" && !SYSTEM_PATH.test(source);
  if (!volumes.some(keepsFiles) || service.text("network_mode") === "host") return undefined;
  return fixedHostname(`${stack}_${stackName(key)}`, deploy["mode"] === undefined);
}

function imageOf(project: Project, key: string, service: Section): string {
  if (service.has("build")) {
    service.note(
      "build",
      "A stack builds nothing. Run 'docker compose build' first, or use 'weft deploy'",
      "cli note",
    );
  }
  const policy = service.text("pull_policy");
  // No node pulls a built image.
  if (policy === "never" && !service.has("build")) {
    service.lose(
      "pull_policy",
      "Nodes pull the image if a registry has that name. Give it a name that none has, or add build",
    );
  } else if (policy !== undefined && policy !== "always" && !service.has("build")) {
    service.note(
      "pull_policy",
      "Each deploy takes the tag's present image, unless the service has stored files",
    );
  }
  return service.text("image") ?? `${project.name}-${key}`;
}

/**
 * The service's entrypoint and command. In a stack, an empty entrypoint means the image's. The Engine takes one empty word
 * for no entrypoint.
 */
function commandOf(service: Section): Json {
  const [entrypoint, command = []] = [service.texts("entrypoint"), service.texts("command")];
  if (entrypoint?.length !== 0) return { entrypoint, command };
  if (command.length > 0) return { entrypoint: [""], command };
  service.lose("entrypoint", "The image's entrypoint stays. Add a command");
  return {};
}

function environmentOf(service: Section): Json {
  const variables = service.mapping("environment");
  for (const [name, value] of Object.entries(variables ?? {})) {
    if (typeof value !== "string" || !PLACEHOLDER.test(value)) continue;
    const text =
      "The value stays text, as in Compose. To have it expanded, set it in a second file for 'docker stack deploy'";
    service.note(`environment.${name}`, text);
  }
  return withTemplates(variables, asVariable);
}

/** The service's extra hosts. Older CLIs read only `NAME:ADDRESS`. Older versions of Compose write a mapping. */
function extraHostsOf(service: Section): readonly string[] {
  const entries = Object.entries(service.mapping("extra_hosts") ?? {});
  const hosts = service.texts("extra_hosts") ?? entries.map((entry) => entry.join("="));
  return hosts.map((host) => host.replace("=", ":"));
}

/** The service's ulimits. Compose leaves out limits of 0, and a stack needs both. */
function ulimitsOf(service: Section): Json {
  const limits = Object.entries(service.mapping("ulimits") ?? {});
  const complete = (limit: unknown) => (isRecord(limit) ? { soft: 0, hard: 0, ...limit } : limit);
  return Object.fromEntries(limits.map(([name, limit]) => [name, complete(limit)]));
}

function publishedOf(service: Section, { attachments, takenPorts }: ServiceInit) {
  const { isPublished, defaultAddress } = attachments;
  if (isPublished) return portsOf(service, { defaultAddress, taken: takenPorts });
  if (service.has("ports")) {
    service.note(
      "ports",
      "They are not published. Compose does not publish them in these networks either",
    );
  }
  return { ports: [], labels: {} };
}

/**
 * Merges the file's labels with the made ones. A label that is made from keys wins, so that none opens a port wider than
 * its address.
 */
function withOwnLabels(parent: Section, made: Labels): Json {
  const own = parent.labels();
  for (const [name, value] of Object.entries(made)) {
    // The made list has the names of the file's own.
    const isMerged = name === LABELS.after.name && LABELS.after.of(own).length > 0;
    if (isMerged || ["", value].includes(plainOf(own[name] ?? ""))) continue;
    parent.lose(
      `labels.${name}`,
      `Other keys set it to "${value}". Remove the label, or those keys`,
    );
  }
  return { ...parent.mapping("labels"), ...made };
}
