/** The actions that an operator types on the manager. */
import { setAvailability } from "../cluster/operations/nodes.ts";
import { update } from "../cluster/operations/operation.ts";
import { scale, setImage } from "../cluster/operations/services.ts";
import type { ServiceSpec } from "../cluster/operations/specs.ts";
import { move } from "../cluster/operations/volume-move.ts";
import type { Action, Actions } from "./action.ts";
import type { Site } from "./site.ts";
import { DEVICE, type SiteHost, VOLUME } from "./site-host.ts";

const IMAGE = "database:latest";

export const COMMANDS: Actions = {
  deploy: { weight: 2, run: deploy },
  update: {
    weight: 1,
    run: ({ cluster, random, serviceName }) => setImage(cluster, random, serviceName, IMAGE),
  },
  remove: { weight: 1, topic: "names", run: (site) => removeServices(site, () => true) },
  rename: renaming("service", ["db", "postgres"]),
  "rename-stack": renaming("stack", ["shop", "store"]),
  "deploy-prune": { weight: 2, topic: "names", run: deployWithPrune },
  "scale-0": scaling(0, 1),
  "scale-1": scaling(1, 3),
  "scale-2": scaling(2, 3),
  drain: {
    weight: 3,
    topic: "drain",
    isOnHost: true,
    isPossible: (site, host) => !site.isDrained(host),
    run: ({ cluster, random }, { node }) => setAvailability(cluster, random, node, "drain"),
  },
  activate: {
    weight: 3,
    isOnHost: true,
    isPossible: (site, host) => site.isDrained(host),
    run: ({ cluster, random }, { node }) => setAvailability(cluster, random, node, "active"),
  },
  move: {
    weight: 4,
    topic: "move",
    isOnHost: true,
    isPossible: (site, host) => isReplicated(site) && !host.isBound && host.databases.length === 0,
    run: moveTo,
  },
  forget: choosing("forget", (site, host) => {
    site.giveUpCopy(host);
    site.writes.forget(host);
  }),
  return: choosing("return", (site, host) => {
    for (const other of site.hosts.filter((each) => each !== host))
      for (const program of other.databases) site.abandoned.add(program);
    site.giveUp((row) => !host.rows.has(row));
    site.writes.expectOnlyOf([]);
  }),
};

export async function choosePolicy(site: Site): Promise<void> {
  if (site.setting.policy === "leave") await site.ask("POST", "/weft/volumes/policy?name=leave");
}

async function moveTo(site: Site, target: SiteHost): Promise<void> {
  let source = target;
  await move(site.cluster, site.manager.node, {
    volume: VOLUME,
    to: target.node,
    beginCopy(from) {
      source = site.host(from);
      const rows = new Set(source.rows);
      target.rows.clear();
      return () => target.fill(rows);
    },
  });
  site.writes.move(source, target);
}

async function deployWithPrune(site: Site): Promise<void> {
  await removeServices(site, (name) => name !== site.serviceName);
  await deploy(site);
}

/** `docker stack deploy`. The variable differs after a rename, so only the image's `VOLUME` shows the twin. */
export async function deploy(site: Site): Promise<void> {
  const Labels = { "com.docker.stack.namespace": site.file.stack };
  const Options = { type: "none", o: "bind", device: DEVICE };
  const VolumeOptions = site.manager.isBound ? { Labels, DriverConfig: { Options } } : { Labels };
  const { storage, source: Source } = site.manager;
  const kind = storage === "path" ? { Type: "bind" } : { Type: "volume", VolumeOptions };
  const Mounts = [{ ...kind, Source, Target: "/data" }];
  const spec: ServiceSpec = {
    Name: site.serviceName,
    Labels,
    TaskTemplate: {
      ContainerSpec: { Image: IMAGE, Env: [`NAME=${site.serviceName}`], Labels, Mounts },
    },
    Mode: isReplicated(site) ? { Replicated: { Replicas: 1 } } : { Global: {} },
  };
  if ((await site.services()).some(({ Name }) => Name === spec.Name))
    await update(site.cluster, site.random, `/services/${spec.Name}`, () => spec);
  else await site.ask("POST", "/services/create", spec);
}

async function removeServices(site: Site, isRemoved: (name: string) => boolean): Promise<void> {
  for (const { Name } of await site.services())
    if (isRemoved(Name)) await site.ask("DELETE", `/services/${Name}`);
}

function renaming(part: keyof Site["file"], [one, other]: readonly [string, string]): Action {
  const run = (site: Site) => {
    site.file[part] = site.file[part] === one ? other : one;
    return deploy(site);
  };
  return { weight: 1, topic: "names", run };
}

function scaling(replicas: number, weight: number): Action {
  const run = (site: Site) => scale(site.cluster, site.random, site.serviceName, replicas);
  return { weight, topic: "scale", isPossible: isReplicated, run };
}

function choosing(verb: string, giveUp: (site: Site, host: SiteHost) => void): Action {
  return {
    weight: 1.5,
    topic: "choice",
    isOnHost: true,
    async run(site, host) {
      await site.ask("POST", `/weft/volumes/${verb}?volume=${host.source}&node=${host.name}`);
      giveUp(site, host);
    },
  };
}

function isReplicated({ setting }: Site): boolean {
  return setting.mode === "replicated";
}
