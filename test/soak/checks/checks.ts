/** All checks of the stacks. Only the comparison with `weft why` asks Weft anything. */
import type { Lab } from "../../../src/lab/lab.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import type { Service } from "../../../src/lab/process.ts";
import {
  EDGE_NAME,
  PASSWORD,
  PROGRAMS,
  RECORDER_PORT,
  SECURE_NAME,
  STRANGER,
  TRAEFIK_PORT,
} from "../stacks/places.ts";
import type { Stacks } from "../stacks/stacks.ts";
import { isPlain, stickyFaults } from "./answers.ts";
import { appProbes, floatingOf, isForbidden, type Surroundings } from "./app-probes.ts";
import { Client } from "./clients.ts";
import type { Fault, Look } from "./fault.ts";
import { isolationFaults } from "./isolation.ts";
import { keepConnections } from "./kept-connections.ts";
import { addressFaults } from "./kernels.ts";
import { ANSWER_MS, faultsOf, type Probe, type Probed, send } from "./probes.ts";
import { Rows } from "./rows.ts";
import { doubleRuns, missingRuns, parseReports, type Report } from "./runs.ts";

/** HTTPS requests take turns during operations. All their handshakes at once would starve Traefik on a busy machine. */
const HANDSHAKES_PER_LOOK = 3;

export class Checks {
  readonly rows: Rows;
  readonly surroundings: Surroundings;
  readonly #stacks: Stacks;
  readonly #recorder: Service;
  #nextHandshake = 0;

  private constructor(lab: Lab, stacks: Stacks, recorder: Service, rows: Rows) {
    this.surroundings = { hosts: lab.hosts, ...Client.allOf(lab) };
    this.#stacks = stacks;
    this.#recorder = recorder;
    this.rows = rows;
  }

  /** The programs end with the lab. */
  static async start(lab: Lab, stacks: Stacks): Promise<Checks> {
    const client = lab.client();
    await client.addAddress(`${STRANGER}/24`);
    const recorder = await client.spawn([...NODE, `${PROGRAMS}/recorder.ts`, `${RECORDER_PORT}`]);
    const checks = new Checks(lab, stacks, recorder, await Rows.start(lab));
    await checks.surroundings.lan.call({ requests: [] });
    return checks;
  }

  get reports(): readonly Report[] {
    return parseReports(this.#recorder.output());
  }

  /** The requests to the drawn services. */
  get probes(): readonly Probe[] {
    return this.#stacks.apps.flatMap((app) => appProbes(app, this.surroundings));
  }

  /** The checks of what must never happen. They hold in the middle of any operation. */
  get invariants(): readonly Look[] {
    const { lan, inside } = this.surroundings;
    const looks: readonly Look[] = [
      ...[lan, ...inside].map((client) => () => this.#tryClosedWays(client)),
      () => this.#tryIsolation(),
      () => this.rows.losses(),
      async () => doubleRuns(this.reports),
    ];
    return looks.map((look) => async () => (await look()).filter(({ isBreach }) => isBreach));
  }

  /** One round of all checks. `isExcused` selects the requests that cannot succeed, because the operator has broken something. */
  async faults(isExcused: (probe: Probe) => boolean): Promise<readonly Fault[]> {
    const { apps, addresses } = this.#stacks;
    const probed = await send(
      [...this.probes, ...this.#siteProbes()].filter((probe) => !isExcused(probe)),
    );
    const floating = apps.flatMap((app) => floatingOf(app) ?? []);
    // The manual does not say whether a service without tasks has its address.
    const held = apps.filter(({ labels }) => labels["weft.hold"] === "true").map(floatingOf);
    const judged = addresses.filter((address) => !held.includes(address));
    const found = await Promise.all([
      isolationFaults(apps, probed),
      addressFaults(this.surroundings.hosts, judged, floating),
      this.rows.faults(),
    ]);
    return [
      ...this.#faultsOf(probed),
      ...doubleRuns(this.reports),
      ...apps.flatMap((app) => stickyFaults(app, probed)),
      ...missingRuns(this.reports, this.#stacks.versionOf("data") ?? 0, Date.now()),
      ...found.flat(),
    ];
  }

  /** Opens connections to the services' ports at the selected addresses. */
  keepConnections(
    isSelected: (address: string) => boolean,
    stranded: readonly string[] = [],
    timeoutMs?: number,
  ): Promise<() => Promise<Look>> {
    const { lan, hosts } = this.surroundings;
    const probes = this.probes.filter(({ client, request, answer }) => {
      const isAtPort =
        request.kind === "http" && request.host === undefined && request.localAddress === undefined;
      // Only connections from outside the cluster follow a floating address.
      const isLasting = client === lan || !this.#stacks.addresses.includes(request.address);
      return isLasting && answer !== undefined && isAtPort && isSelected(request.address);
    });
    return keepConnections(
      hosts,
      probes,
      { floating: this.#stacks.addresses, stranded },
      timeoutMs,
    );
  }

  async #tryClosedWays(from: Client): Promise<readonly Fault[]> {
    const closed = [...this.probes, ...this.#siteProbes()].filter(
      ({ client, answer }) => client === from && answer === undefined,
    );
    const { secure = [], plain = [] } = Object.groupBy(closed, ({ request }) =>
      "certificate" in request ? "secure" : "plain",
    );
    const due = secure
      .slice(0, HANDSHAKES_PER_LOOK)
      .flatMap(() => secure[this.#nextHandshake++ % secure.length] ?? []);
    return this.#faultsOf(await send([...plain, ...due], "callIfRunning"));
  }

  async #tryIsolation(): Promise<readonly Fault[]> {
    const { apps } = this.#stacks;
    const open = this.probes.filter(
      (probe) => probe.answer !== undefined && apps.some((app) => isPlain(app, probe)),
    );
    const probed = await send(open);
    return [...this.#faultsOf(probed), ...(await isolationFaults(apps, probed))];
  }

  #faultsOf(probed: readonly Probed[]): readonly Fault[] {
    return faultsOf(probed, (probe, body) => {
      const deploys = this.#stacks.deploysOf(probe.service);
      // The closed ways of the other services are the same in every deploy.
      if (deploys.length === 0) return probe.answer === undefined;
      return isForbidden(probe, body, deploys, this.surroundings);
    });
  }

  /** Traefik serves the site's latest build at its latest name. The containers also ask the site itself. */
  #siteProbes(): readonly Probe[] {
    const { lan, hosts, inside } = this.surroundings;
    const answer = `${this.#stacks.versionOf("edge")}\n`;
    const http = { kind: "http", timeoutMs: ANSWER_MS } as const;
    const proxied = { ...http, port: TRAEFIK_PORT, host: this.#stacks.siteName };
    // Traefik is the default service. Its routes strip a prefix, ask for a password, and have an issued certificate.
    const routes = [
      [{ host: this.#stacks.siteName }, answer],
      [{ host: EDGE_NAME, path: "/open/ping" }, "OK"],
      [{ host: EDGE_NAME, path: "/closed/ping" }, undefined],
      [{ host: EDGE_NAME, path: "/closed/ping", auth: `soak:${PASSWORD}` }, "OK"],
      [{ host: SECURE_NAME, path: "/ping", port: 443, certificate: this.#stacks.issuerRoot }, "OK"],
    ] as const;
    const routed = this.#stacks.hasDefault ? routes : [];
    const direct = { ...http, address: "edge_site", port: 80 };
    return [
      ...hosts.flatMap(({ ip: address }) =>
        routed.map(([route, expected]) => ({
          service: "edge_traefik",
          client: lan,
          request: { ...http, address, port: 80, ...route },
          answer: expected,
        })),
      ),
      ...hosts.map(({ ip }) => ({
        service: "edge_traefik",
        client: lan,
        request: { ...proxied, address: ip },
        answer,
      })),
      ...inside
        .filter(({ kind }) => kind === "container")
        .map((client) => ({ service: "edge_site", client, request: direct, answer })),
    ];
  }
}
