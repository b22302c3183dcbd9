/** Deploys and removes the stacks as an operator does, and knows what is deployed. */
import { hash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Random } from "../../../src/base/random.ts";
import { runOk } from "../../../src/lab/process.ts";
import { unixHttp } from "../../../src/lab/unix-http.ts";
import { until } from "../../../src/lab/until.ts";
import type { SoakCluster } from "../cluster.ts";
import { type App, drawApps } from "./apps.ts";
import type { Features } from "./features.ts";
import { enableIssuer } from "./issuer.ts";
import { LabelDraws, type Labels } from "./labels.ts";
import { BACK, DOMAIN, FRONT, PASSWORD, ZONES } from "./places.ts";
import {
  LOCAL_IMAGES,
  SITE_RULE,
  type StackFile,
  type StackName,
  siteRule,
  stackFile,
} from "./stack-files.ts";

/** Marks the images that the operator has built. */
export const BUILT_LABEL = "soak.built";

export interface DeployedApp extends App {
  readonly version: number;
  readonly labels: Labels;
  /** Its own certificate or the issuer's root, in the PEM format. */
  readonly certificate: string;
}

interface Deployed {
  readonly version: number;
  readonly file: StackFile;
}

const KEYS = { ec: ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], rsa: ["rsa:2048"] };

export class Stacks implements Disposable {
  /** The root of the certificates that Weft orders. */
  readonly issuerRoot: string;
  readonly #cluster: SoakCluster;
  readonly #draws: LabelDraws;
  readonly #apps: readonly App[];
  readonly #deployed = new Map<StackName, Deployed>();
  readonly #history: DeployedApp[] = [];
  /** Has the secrets' files. The hosts see it at the same path. */
  readonly #directory = mkdtempSync(join(tmpdir(), "weft-soak-"));
  #versions = 0;
  #siteNames = 0;

  private constructor(
    cluster: SoakCluster,
    apps: readonly App[],
    draws: LabelDraws,
    issuerRoot: string,
  ) {
    this.issuerRoot = issuerRoot;
    this.#cluster = cluster;
    this.#apps = apps;
    this.#draws = draws;
  }

  /** Prepares nodes, networks and files. Deploys nothing. */
  static async prepare(cluster: SoakCluster, random: Random, features: Features): Promise<Stacks> {
    const stacks = new Stacks(
      cluster,
      drawApps(random, features),
      new LabelDraws(random, features),
      features.hasLabel("weft.http.tls") ? await enableIssuer(cluster) : "",
    );
    writeFileSync(stacks.#path("password"), PASSWORD);
    writeFileSync(stacks.#path("users"), `soak:{SHA}${hash("sha1", PASSWORD, "base64")}\n`);
    for (const [node, zone] of Object.entries(ZONES)) {
      await until(() => cluster.docker("node", "update", "--label-add", `zone=${zone}`, node), {
        what: `${node} to take its label`,
      });
    }
    await Promise.all([
      ...[FRONT, BACK].map((name) =>
        cluster.docker("network", "create", "-d", "overlay", "--attachable", name),
      ),
      ...stacks.#apps.map((app) => stacks.#makeCertificate(app)),
    ]);
    return stacks;
  }

  /** The drawn services of the deployed stacks. */
  get apps(): readonly DeployedApp[] {
    return this.#history.filter(({ stack, version }) => version === this.versionOf(stack));
  }

  /** A drawn service in each deploy so far, oldest first. That includes a deploy whose command still runs. */
  deploysOf(service: string): readonly DeployedApp[] {
    return this.#history.filter(({ name }) => name === service);
  }

  /** False with a version that lacks the label. */
  get hasDefault(): boolean {
    return (
      "weft.http.default" in
      (this.#deployed.get("edge")?.file.services["traefik"]?.deploy.labels ?? {})
    );
  }

  /** Every address that is, was or may become a floating one. */
  get addresses(): readonly string[] {
    return this.#apps.map(({ floating }) => floating);
  }

  /** Undefined while the stack is removed. */
  versionOf(stack: StackName): number | undefined {
    return this.#deployed.get(stack)?.version;
  }

  /** The name under which Traefik should serve the site. */
  get siteName(): string {
    return `site${this.#siteNames}.${DOMAIN}`;
  }

  /**
   * Builds the stack's local image, and deploys a new version with newly drawn labels. Does not wait for the tasks.
   * `before` runs between the build and the deploy.
   */
  async deploy(
    stack: StackName,
    { migrationSeconds = 2, before = async (): Promise<void> => {} } = {},
  ): Promise<void> {
    const version = ++this.#versions;
    const [draws, apps, directory] = [this.#draws, this.#apps, this.#directory];
    const file = stackFile(stack, { version, draws, apps, directory, migrationSeconds });
    if (stack === "data" || stack === "edge") await this.#build(LOCAL_IMAGES[stack], version);
    await before();
    this.#history.push(...this.#appsOf(stack, { version, file }));
    // After `stack rm`, a deploy fails until the stack's own network is gone.
    const command = ["stack", "deploy", "--compose-file", "-", stack];
    await until(() => this.#cluster.manager.dockerOk(command, { stdin: JSON.stringify(file) }), {
      what: `the deploy of ${stack}`,
    });
    this.#deployed.set(stack, { version, file });
  }

  async remove(stack: StackName): Promise<void> {
    await this.#cluster.docker("stack", "rm", stack);
    this.#deployed.delete(stack);
  }

  /** Gives the site a new name. Traefik serves it only if its socket still leads to the cluster. */
  async renameSite(): Promise<void> {
    this.#siteNames++;
    const line = `labels.${SITE_RULE}`;
    const logged = () => this.#cluster.manager.daemonLog().split(line).length;
    const before = logged();
    await this.update("edge_site", "--label-add", `${SITE_RULE}=${siteRule(this.siteName)}`);
    if (!this.#draws.features.hasDiscovery) return;
    await until(() => logged() === before + 1, { what: "one line in the log of changes" });
  }

  /** Repeats the command if the orchestrator has written the service at the same time. */
  async update(service: string, ...args: readonly string[]): Promise<void> {
    await until(() => this.#cluster.docker("service", "update", "--detach", ...args, service), {
      what: `the update of ${service}`,
    });
  }

  /** Promotes the service's canary. Weft refuses that until one runs. */
  async promote(service: string): Promise<void> {
    const path = `/weft/promote?service=${service}`;
    await unixHttp(this.#cluster.manager.weftSocket, { method: "POST", path });
  }

  /** A line for each deployed service, with its labels for Weft. */
  describe(): readonly string[] {
    return [...this.#deployed].flatMap(([stack, { file }]) =>
      Object.entries(file.services).map(([key, { labels, deploy }]) => {
        const own = Object.entries({ ...deploy.labels, ...labels }).filter(([label]) =>
          label.startsWith("weft."),
        );
        return [`${stack}_${key}:`, ...own.map((pair) => pair.join("="))].join(" ");
      }),
    );
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #appsOf(stack: StackName, { version, file }: Deployed): readonly DeployedApp[] {
    return this.#apps
      .filter((app) => app.stack === stack)
      .map((app) => {
        const labels = file.services[app.key]?.deploy.labels ?? {};
        const own = readFileSync(this.#path(`${app.name}.crt`), "utf8");
        const certificate = labels["weft.http.tls"] === "auto" ? this.issuerRoot : own;
        return { ...app, version, labels, certificate };
      });
  }

  async #build(image: string, version: number): Promise<void> {
    const stdin = `FROM busybox\nLABEL ${BUILT_LABEL}=true\nENV BUILD=${version}\n`;
    const options = { stdin, env: { DOCKER_BUILDKIT: "0" } };
    await this.#cluster.manager.dockerOk(["build", "--tag", image, "-"], options);
  }

  async #makeCertificate({ name, host = DOMAIN, keyType, isWildcard }: App): Promise<void> {
    const names = `subjectAltName=DNS:${host}${isWildcard ? `,DNS:*.${DOMAIN}` : ""}`;
    const file = this.#path(`${name}.crt`);
    const key = await runOk([
      ...["openssl", "req", "-x509", "-days", "365", "-subj", `/CN=${host}`, "-addext", names],
      ...["-newkey", ...KEYS[keyType], "-nodes", "-keyout", "-", "-out", file],
    ]);
    writeFileSync(this.#path(`${name}.pem`), `${readFileSync(file, "utf8")}${key}`);
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }
}
