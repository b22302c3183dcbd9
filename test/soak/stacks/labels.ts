/**
 * Draws the labels of a deploy. Each label of the product has an entry, and a test fails without one. The entries avoid
 * combinations that Weft refuses or warns of. Labels are written out, so that a renamed one fails the soak.
 */
import type { Random } from "../../../src/base/random.ts";
import { chance, pick } from "../../sim/cluster/world/chance.ts";
import { namedRandom } from "../named-random.ts";
import { type App, secretOf } from "./apps.ts";
import type { Features } from "./features.ts";
import { ALLOWED, EDGE_NAME, SECURE_NAME } from "./places.ts";

export type Labels = Readonly<Record<string, string>>;

/** Undefined leaves the label out. `above` has the labels of the entries before this one. */
type Draw<Subject> = (random: Random, subject: Subject, above: Labels) => string | undefined;
type Table<Subject> = Readonly<Record<string, Draw<Subject>>>;

const APP: Table<App> = {
  "weft.drain.timeout": (random) => maybe(random, "0", "2s"),
  "weft.drain.idle": (random) => maybe(random, "http", "answered", "none"),
  "weft.failover.after": (random) => maybe(random, "0", "20s", "never"),
  "weft.update.canary": (random) => maybe(random, "0%", "30%"),
  "weft.rebalance": (random) => maybe(random, "auto", "manual", "never"),
  "weft.scale.keep": (random) => maybe(random, "true", "false"),
  // The checks' own requests exceed the lower target.
  "weft.scale.cpu": (random) => maybe(random, "0.0001", "0.5"),
  "weft.scale.max": (_random, _app, above) => above["weft.scale.cpu"] && "3",
  "weft.scale.min": (random, _app, above) => above["weft.scale.cpu"] && maybe(random, "2"),
  "weft.after": (random) => maybe(random, "data_db", "data_db,data_migrate"),
  "weft.hold": (random) => (chance(random, 0.1) ? "true" : maybe(random, "false")),
  "weft.publish.floating": (random, { floating, isSharing }) =>
    isSharing || chance(random, 0.7) ? floating : undefined,
  "weft.publish.allow": (random) => maybe(random, ALLOWED),
  "weft.publish.address": (random, { floating, isSharing }, above) =>
    isSharing ? floating : maybe(random, "eth0", above["weft.publish.floating"] ?? "eth0"),
  "weft.http.host": (_random, { host }) => host,
  "weft.http.port": (_random, { host, port }) => host && `${port}`,
  "weft.http.path": (random, { host }) => host && maybe(random, "/api"),
  "weft.http.tls": (random, app) => app.host && pick(random, ["off", secretOf(app), "auto"]),
  "weft.balance.sticky": (random) => maybe(random, "client", "none"),
  "weft.balance.prefer": (random, _app, above) => {
    if (above["weft.balance.sticky"] === "client") return undefined;
    return maybe(random, "zone", "weft.publish.floating" in above ? "zone" : "node");
  },
};

const CONTAINER: Table<App> = {
  "weft.container.devices": (random) => maybe(random, "/dev/zero:/dev/source:r"),
  // The lab has no GPU, and an empty label sets nothing.
  "weft.container.gpus": (random) => maybe(random, ""),
  // A lab in a container cannot grant all capabilities.
  "weft.container.privileged": (random) => maybe(random, "false"),
  "weft.container.security-opt": (random) => maybe(random, "no-new-privileges"),
  "weft.container.shm-size": (random) => maybe(random, "16m"),
  "weft.container.ipc": (random) => maybe(random, "private", "shareable"),
  "weft.container.pid": (random) => maybe(random, "host"),
};

const DATABASE: Table<void> = {
  // With `leave`, a drain leaves the rows behind. operator/drain-round.ts tries both policies.
  "weft.volumes": () => "stay",
  "weft.snapshot": (random) => maybe(random, "pause", "off"),
  "weft.volumes.shared": (random) => maybe(random, "false"),
  "weft.failover.after": (random) => maybe(random, "2m", "never"),
  "weft.drain.timeout": (random) => maybe(random, "0", "2s"),
  "weft.drain.idle": (random) => maybe(random, "answered", "none"),
};

const MIGRATION: Table<void> = {
  "weft.after": (random) => maybe(random, "db"),
};

const REPORT: Table<void> = {
  "weft.schedule": () => "* * * * *",
  "weft.schedule.zone": (random) => maybe(random, "Europe/Berlin", "Asia/Kathmandu"),
  "weft.schedule.overlap": (random) => maybe(random, "skip", "allow", "replace"),
  "weft.schedule.deadline": (random) => maybe(random, "10m"),
};

const TRAEFIK: Table<void> = {
  // Traefik needs the cluster's API.
  "weft.docker.socket": (random) => maybe(random, "cluster"),
  "weft.http.default": () => "80,443",
  "weft.http.open.host": () => EDGE_NAME,
  "weft.http.open.path": () => "/open",
  "weft.http.open.tls": () => "off",
  "weft.http.open.strip": () => "true",
  "weft.http.open.scheme": () => "http",
  "weft.http.open.compress": () => "true",
  "weft.http.open.hsts": () => "365d",
  "weft.http.open.request-header.X-Soak": () => "request",
  "weft.http.open.response-header.X-Soak": () => "response",
  "weft.http.closed.host": () => EDGE_NAME,
  "weft.http.closed.path": () => "/closed",
  "weft.http.closed.strip": () => "true",
  "weft.http.closed.tls": () => "off",
  "weft.http.closed.auth": () => "users",
  "weft.http.secure.host": () => SECURE_NAME,
  "weft.http.www.host": () => `www.${EDGE_NAME}`,
  "weft.http.www.tls": () => "off",
  "weft.http.www.redirect": () => EDGE_NAME,
};

/** The labels of every service in one deploy. */
export class LabelDraws {
  readonly #random: Random;
  readonly features: Features;

  constructor(random: Random, features: Features) {
    this.#random = random;
    this.features = features;
  }

  app = (app: App): Labels => (app.hasLabels ? this.#draw(APP, app) : {});
  container = (app: App): Labels => (app.hasLabels ? this.#draw(CONTAINER, app) : {});
  database = (): Labels => this.#draw(DATABASE, undefined);
  migration = (): Labels => this.#draw(MIGRATION, undefined);
  report = (): Labels => this.#draw(REPORT, undefined);
  traefik = (): Labels => this.#draw(TRAEFIK, undefined);

  #draw<Subject>(table: Table<Subject>, subject: Subject): Labels {
    const labels: Record<string, string> = {};
    const seed = this.#random.next();
    for (const [label, draw] of Object.entries(table)) {
      const value = draw(namedRandom(seed, label), subject, labels);
      if (value !== undefined && this.features.hasLabel(label)) labels[label] = value;
    }
    return labels;
  }
}

/** One of the values in half of the draws. */
function maybe(random: Random, ...values: readonly [string, ...string[]]): string | undefined {
  return chance(random, 0.5) ? pick(random, values) : undefined;
}
