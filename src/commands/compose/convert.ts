/** Turns a project, as `docker compose config` prints it, into a stack file. Pure. */
import { type Json, recordOf } from "../../base/data/decode.ts";
import { DockerCli } from "./docker-cli.ts";
import { examineCopies } from "./local-volumes.ts";
import { volumeOf } from "./mounts.ts";
import { examineName } from "./name-limits.ts";
import { attachmentsOf, networkOf } from "./networks.ts";
import { hostsInUse } from "./one-shots.ts";
import { type ContentDirectory, PAYLOAD_KINDS, payloadOf } from "./payloads.ts";
import { checkNames, type Project, stackName } from "./project.ts";
import { compact, type Finding, Section } from "./section.ts";
import { serviceOf } from "./service.ts";

export interface ConversionInit {
  /** The major version of the CLI that will deploy the stack. */
  readonly cliVersion: number;
  /** The stack's name, by default that of the project. */
  readonly stackName?: string | undefined;
  readonly contentDirectory?: ContentDirectory | undefined;
}

export interface Conversion {
  readonly stack: Json;
  /** The contents of configs and secrets that the stack reads, by path. */
  readonly files: ReadonlyMap<string, string>;
  readonly findings: readonly Finding[];
  /** The stack's key for a key of Compose's services, also for one of an inactive profile. */
  readonly keyInStack: (key: string) => string;
}

export function convertProject(json: Json, init: ConversionInit): Conversion {
  const root = new Section(json);
  root.skip("version");
  const project: Project = {
    name: root.text("name") ?? "",
    services: runnableServices(root),
    networks: root.named("networks"),
    volumes: root.named("volumes"),
    cli: new DockerCli(init.cliVersion),
  };
  checkNames("service", project.services.keys());
  const prefix = init.stackName ?? project.name;
  const { services, added } = servicesOf(project, prefix);
  examineCopies(project);
  checkNames("network", [...project.networks.keys(), ...Object.keys(added)]);
  const networks = [...project.networks].map(([key, from]) => {
    const definition = networkOf(project.name, key, from);
    examineName(prefix, { kind: "network", key: stackName(key), definition, from });
    return [stackName(key), definition] as const;
  });
  const files = new Map<string, string>();
  const payloads = PAYLOAD_KINDS.map((kind) => {
    const definitions = mapNamed(root, `${kind}s`, (key, payload) => {
      const { definition, file } = payloadOf(
        project.name,
        [kind, key],
        payload,
        init.contentDirectory,
      );
      if (file !== undefined) files.set(...file);
      examineName(prefix, { kind, key, definition, from: payload });
      return definition;
    });
    return [`${kind}s`, definitions] as const;
  });
  const stack = compact({
    version: project.cli.format,
    services,
    networks: { ...Object.fromEntries(networks), ...added },
    volumes: mapNamed(root, "volumes", (key, volume) => volumeOf(project.name, key, volume)),
    ...Object.fromEntries(payloads),
  });
  return { stack, files, findings: root.findings(), keyInStack: stackName };
}

/** The variables whose values are configs or secrets. */
export function payloadVariables(json: Json): readonly string[] {
  const root = new Section(json);
  const payloads = PAYLOAD_KINDS.flatMap((kind) => [...root.named(`${kind}s`).values()]);
  return payloads.flatMap((payload) => payload.text("environment") ?? []);
}

function runnableServices(root: Section): ReadonlyMap<string, Section> {
  const services = new Map(root.named("services"));
  for (const [key, service] of services) {
    if (service.has("image") || service.has("build")) continue;
    service.leaveOut("A service of a provider is left out. Run it outside the stack");
    services.delete(key);
  }
  return services;
}

function servicesOf(
  project: Project,
  prefix: string,
): { readonly services: Json; readonly added: Json } {
  const shared = { stack: prefix, takenPorts: new Set<string>(), hostsInUse: hostsInUse(project) };
  const added = {};
  const services = [...project.services].map(([key, service]) => {
    const attachments = attachmentsOf(project, key, service);
    Object.assign(added, attachments.added);
    examineName(prefix, { kind: "service", key: stackName(key), definition: {}, from: service });
    for (const [name, network] of Object.entries(attachments.added)) {
      examineName(prefix, {
        kind: "network",
        key: name,
        definition: recordOf(network),
        from: service,
      });
    }
    return [stackName(key), serviceOf(project, service, { key, attachments, ...shared })] as const;
  });
  return { services: Object.fromEntries(services), added };
}

function mapNamed(
  root: Section,
  kind: string,
  convert: (key: string, entry: Section) => Json,
): Json {
  return Object.fromEntries(
    [...root.named(kind)].map(([key, entry]) => [key, convert(key, entry)]),
  );
}
