/** Everyday procedures with volumes, typed as for Docker Swarm. */
import assert from "node:assert/strict";
import type { Operator } from "./operator.ts";
import type { Declared } from "./stack-file.ts";

export interface Procedure {
  readonly type: (operator: Operator) => Promise<unknown>;
  /** Absent if the procedure works as typed. */
  readonly needs?: Needed;
}

/** The command that Weft prints first. */
export interface Needed {
  /** The service for which the user asks `weft why`. Absent if a command of the procedure fails, and prints the advice. */
  readonly service?: string;
  readonly command: string;
  readonly confirmation: RegExp;
  /** The command gives up the rows of these replicas. */
  readonly givesUp?: string;
  /** The steps that the advice names before the command. */
  readonly first?: Procedure["type"];
  /** The rest of the procedure. */
  readonly rest?: Procedure["type"];
}

const HOSTS = ["n1", "n2", "n3"];
const DB: Declared = {
  name: "db",
  image: "database:latest",
  volumes: ["pgdata:/data"],
  writes: ["/data"],
};
const APP: Declared = {
  name: "app",
  image: "quick:latest",
  volumes: ["uploads:/uploads"],
  writes: ["/uploads"],
};
const BOUND: Declared = { ...DB, volumes: ["/srv/pg:/data"] };
const BACKUP: Declared = { ...DB, name: "backup", image: "idle:latest", writes: [] };

/** The service starts on n2 without a constraint, and the procedure follows. */
function after(service: Declared, type: Procedure["type"], needs?: Needed): Procedure {
  return {
    ...(needs && { needs }),
    async type(operator) {
      await operator.deployOn("n2", service);
      await type(operator);
    },
  };
}

/** The database starts in a bind mount on n2. Each host has that directory. */
function bound(type: Procedure["type"], needs: Needed): Procedure {
  return {
    needs,
    async type(operator) {
      for (const name of HOSTS) await operator.host(name).createVolume("/srv/pg");
      await after(BOUND, type).type(operator);
    },
  };
}

function forgetting(volume: string): Needed {
  const [command, confirmation] = [`weft volume forget ${volume} n2`, /^Gave up volume/];
  return { service: "db", command, confirmation, givesUp: "db" };
}

export const PROCEDURES: Readonly<Record<string, Procedure>> = {
  "dump and restore through docker exec": after(DB, async (it) => {
    const dump = it.dump("db");
    await it.wait();
    it.restore("db", dump);
    await it.restart("db");
  }),
  "scale to 0, untar into the volume, scale to 1": after(DB, async (it) => {
    await it.scale("db", 0);
    const tar = it.host("n2").tar("pgdata");
    await it.host("n2").untar("pgdata", tar);
    await it.scale("db", 1);
  }),
  "stack rm, volume rm, deploy": after(DB, async (it) => {
    await it.remove("db");
    await it.host("n2").removeVolume("pgdata");
    it.giveUp("db");
    await it.deploy(DB);
  }),
  "stack rm, volume rm, untar, deploy": after(DB, async (it) => {
    await it.remove("db");
    const tar = it.host("n2").tar("pgdata");
    await it.host("n2").removeVolume("pgdata");
    await it.host("n2").untar("pgdata", tar);
    await it.deploy(DB);
  }),
  "a major upgrade into a new volume, and delete the old one": after(
    DB,
    async (it) => {
      const old = it.programsOf("db");
      await it.deploy({ ...DB, volumes: ["pgdata18:/data"] });
      assert.deepEqual(it.programsOf("db"), old, "the old version keeps serving");
    },
    {
      ...forgetting("pgdata"),
      async rest(it) {
        const [home] = it.programsOf("db");
        if (home?.host.name === "n2") await it.host("n2").removeVolume("pgdata");
        await it.restart("db");
      },
    },
  ),
  "rename a volume, and copy its files": after(DB, async (it) => {
    await it.scale("db", 0);
    await it.host("n2").untar("rows", it.host("n2").tar("pgdata"));
    await it.deploy({ ...DB, volumes: ["rows:/data"] });
    await it.restart("db");
  }),
  "rename a global service's volume": {
    async type(it) {
      await it.deploy({ ...DB, replicas: "global", on: "n2" });
      await it.deploy({ ...DB, replicas: "global", on: "n2", volumes: ["rows:/data"] });
    },
    needs: forgetting("pgdata"),
  },
  "move the label of a global database": {
    async type(it) {
      await it.deploy({ ...DB, replicas: "global", on: "n2" });
      await it.deploy({ ...DB, replicas: "global", on: "n3" });
    },
    needs: forgetting("pgdata"),
  },
  "move the label of a global database back, without its later rows": {
    async type(it) {
      const global = { ...DB, replicas: "global" } as const;
      await it.deploy({ ...global, on: "n2" });
      await it.deploy({ ...global, on: "nowhere" });
      await it.host("n3").untar("pgdata", it.host("n2").tar("pgdata"));
      await it.deploy({ ...global, on: "n3" });
      await it.deploy({ ...global, on: "n2" });
    },
    needs: { ...forgetting("pgdata"), command: "weft volume forget pgdata n3" },
  },
  "change a volume to a bind mount, with mkdir everywhere": after(DB, async (it) => {
    await it.scale("db", 0);
    for (const name of HOSTS) await it.host(name).createVolume("/srv/pg");
    await it.host("n3").untar("/srv/pg", it.host("n2").tar("pgdata"));
    await it.deploy(BOUND);
    await it.restart("db");
  }),
  "a first task finds the files in its bind mount": {
    async type(it) {
      for (const name of HOSTS) await it.host(name).createVolume("/srv/pg");
      await it.host("n3").untar("/srv/pg", new Set([Symbol("row")]));
      await it.deploy(BOUND);
      assert.equal(it.programsOf("db")[0]?.host.name, "n3");
    },
  },
  "two services write one directory that each host has": {
    async type(it) {
      for (const name of HOSTS) await it.host(name).createVolume("/srv/uploads");
      const [web, worker] = ["web", "worker"].map((name) => ({
        ...APP,
        name,
        config: name,
        volumes: ["/srv/uploads:/uploads"],
      }));
      await it.deploy(web ?? APP, worker ?? APP);
      assert.equal(it.programsOf("web")[0]?.host, it.programsOf("worker")[0]?.host);
    },
  },
  "drain, while the other hosts have files in the bind mount": bound(
    async (it) => {
      for (const name of ["n1", "n3"])
        await it.host(name).untar("/srv/pg", new Set([Symbol("old")]));
      await it.setAvailability("n2", "drain");
    },
    { service: "db", command: "docker node update --availability active n2", confirmation: /^n2$/ },
  ),
  "drain, with a single file, a socket, a system's path and a read-only directory": {
    async type(it) {
      const files = ["/etc/app.conf", "/run/agent"];
      const directories = ["/var/lib/docker/volumes", "/srv/static"];
      for (const { directories: disk } of HOSTS.map((name) => it.host(name).node.engine)) {
        for (const path of files) disk.makeFile(path);
        for (const path of directories) disk.make(path, true);
      }
      const volumes = [...files, ...directories].map((path) => `${path}:${path}`);
      await it.deployOn("n2", {
        ...APP,
        volumes: volumes.with(-1, "/srv/static:/www:ro"),
        writes: [],
      });
      await it.setAvailability("n2", "drain");
      await it.removeHost("n2");
    },
  },
  '"Remove a host", with a database in a bind mount': bound((it) => it.moveVolumesFrom("n2"), {
    command: "weft volume forget /srv/pg n2",
    confirmation: /^Gave up directory \/srv\/pg on n2/,
    async first(it) {
      await it.scale("db", 0);
      await it.host("n1").untar("/srv/pg", new Set([Symbol("old")]));
      await it.host("n3").untar("/srv/pg", it.host("n2").tar("/srv/pg"));
      await it.deploy({ ...BOUND, on: "n3", replicas: 0 });
    },
    async rest(it) {
      await it.moveVolumesFrom("n2");
      await it.setAvailability("n2", "drain");
      await it.deploy({ ...BOUND, on: "n3" });
      await it.removeHost("n2");
    },
  }),
  "docker run -v on the wrong host": after(DB, async (it) => {
    await it.host("n3").createVolume("pgdata");
    await it.restart("db");
  }),
  "a global backup service with :ro": after(DB, async (it) => {
    await it.deploy({ ...BACKUP, volumes: ["pgdata:/data:ro"], replicas: "global" });
    await it.restart("db");
  }),
  "drain, with a volume that has a network address": after(
    { ...APP, options: { type: "nfs", o: "addr=10.0.0.5", device: ":/export" } },
    (it) => it.setAvailability("n2", "drain"),
  ),
  "three pinned databases with one volume name": {
    async type(it) {
      const all = ["n1", "n2", "n3"].map((on) => ({ ...DB, name: `db-${on}`, on }));
      await it.deploy(...all);
      for (const { name } of all) await it.restart(name);
    },
  },
  "volumes by slot, removed and deployed again": {
    async type(it) {
      const slots = { ...DB, volumes: ["pgdata-{{.Task.Slot}}:/data"], replicas: 3 };
      await it.deploy(slots);
      await it.remove("db");
      await it.deploy(slots);
    },
  },
  "reboot the only manager beside a switched-off worker": after(DB, async (it) => {
    await it.host("n3").shutDown();
    await it.host("n1").reboot();
  }),
  "restore a worker's snapshot in place": after(DB, async (it) => {
    const revert = it.host("n2").snapshot();
    const dump = it.dump("db");
    await it.restart("db");
    await it.host("n2").reboot(() => {
      revert();
      it.expectOnly("db", dump);
    });
  }),
  "scale to 0, volume rm, scale to 1": after(
    DB,
    async (it) => {
      await it.scale("db", 0);
      await it.host("n2").removeVolume("pgdata");
      await it.scale("db", 1);
    },
    {
      service: "db",
      command: "weft volume forget pgdata n2",
      confirmation: /^Gave up .*volume pgdata on n2/,
      givesUp: "db",
    },
  ),
  "copy a volume by hand, and change the constraint": after({ ...DB, on: "n2" }, async (it) => {
    await it.scale("db", 0);
    await it.host("n3").untar("pgdata", it.host("n2").tar("pgdata"));
    await it.deploy({ ...DB, on: "n3" });
  }),
  "blue/green with one uploads volume": after({ ...APP, name: "blue", port: 8081 }, (it) =>
    it.deploy({ ...APP, name: "green", port: 8082 }),
  ),
  "two nginx with other configs on one volume": after(
    { ...APP, name: "shop", config: "shop" },
    (it) => it.deploy({ ...APP, name: "blog", config: "blog" }),
  ),
  "drain, system prune --volumes, activate, with a global agent": {
    async type(it) {
      await it.deploy({ ...APP, name: "agent", replicas: "global" });
      await it.setAvailability("n2", "drain");
      await it.host("n2").removeVolume("uploads");
      await it.setAvailability("n2", "active");
    },
    needs: {
      service: "agent",
      command: "weft volume forget uploads n2",
      confirmation: /^Gave up .*volume uploads on n2/,
      givesUp: "agent.n2",
    },
  },
  "drain, with an unlabelled cache": after(APP, (it) => it.setAvailability("n2", "drain"), {
    service: "app",
    command: "docker node update --availability active n2",
    confirmation: /^n2$/,
  }),
  "drain, with a volume that binds a shared mount of the hosts": {
    async type(it) {
      it.mountEverywhere("/mnt/gluster");
      const options = { type: "none", o: "bind", device: "/mnt/gluster" };
      await it.deployOn("n2", { ...APP, options });
      await it.setAvailability("n2", "drain");
    },
  },
  "start a stopped service after that reboot of the manager": after(DB, async (it) => {
    await it.scale("db", 0);
    await it.host("n3").shutDown();
    await it.host("n1").reboot();
    await it.scale("db", 1);
  }),
  "replace a VPS, and rsync its volumes": after(DB, async (it) => {
    const next = await it.addHost();
    await it.join(next);
    await it.scale("db", 0);
    await next.untar("pgdata", it.host("n2").tar("pgdata"));
    await it.setAvailability("n2", "drain");
    await it.scale("db", 1);
    await it.removeHost("n2", { isForced: true });
  }),
  "scale to 0, volume rm, untar, scale to 1": after(DB, async (it) => {
    await it.scale("db", 0);
    const tar = it.host("n2").tar("pgdata");
    await it.host("n2").removeVolume("pgdata");
    await it.host("n2").untar("pgdata", tar);
    await it.scale("db", 1);
  }),
  "docker volume create on each host": {
    async type(it) {
      for (const name of ["n1", "n2", "n3"]) await it.host(name).createVolume("pgdata");
      await it.deploy(DB);
      await it.restart("db");
    },
  },
  "a global backup service without :ro": {
    async type(it) {
      await it.deploy({ ...BACKUP, replicas: "global" });
      await it.deploy(DB);
      await it.restart("db");
    },
  },
  "move the Engine's data directory": after(DB, (it) => it.host("n2").moveDataRoot()),
  "clone a worker, reset the clone, and join it": after(DB, async (it) => {
    const clone = await it.addHost(it.host("n2"));
    await it.join(clone);
    await it.restart("db");
  }),
  "add one backups volume to two services": after(DB, async (it) => {
    await it.deployOn("n3", APP);
    const withBackups = ({ volumes, writes, ...service }: Declared) => ({
      ...service,
      volumes: [...volumes, "backups:/backups"],
      writes: [...writes, "/backups"],
    });
    await it.deploy(withBackups(DB), withBackups(APP));
    await it.restart("db");
    await it.restart("app");
  }),
  '"Remove a host", beside three replicas with a log volume': {
    // The program writes files, but nobody needs them.
    async type(it) {
      await it.deploy({ ...APP, volumes: ["logs:/logs"], writes: [], replicas: 3 });
      await it.moveVolumesFrom("n3");
    },
    needs: {
      command: "docker service update --label-add weft.failover.after=0 app",
      confirmation: /^app$/,
      async rest(it) {
        await it.moveVolumesFrom("n3");
        await it.setAvailability("n3", "drain");
        await it.removeHost("n3");
      },
    },
  },
};
