/** `/weft/stacks/NAME/addresses`: where clients reach a stack's host names and published ports. */
import { defined } from "../../../../base/data/defined.ts";
import { nodeName } from "../../../../manager/causes/words.ts";
import { storedMountsOf } from "../../../../manager/orchestrator/placement/stored-files.ts";
import { chooseCertificate } from "../../../../manager/store/queries/certificate-choice.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { LABELS } from "../../../../shared/cluster/labels/label-table.ts";
import type { PortRange } from "../../../../shared/cluster/objects/task-findings.ts";
import type { Node, PortConfig, Service } from "../../../../shared/cluster/objects.ts";
import { type Port, rangesOf, rangeText } from "../../../../shared/cluster/ports/port-ranges.ts";
import { IPV4_HALVES, publishAccess } from "../../../../shared/cluster/ports/publish-labels.ts";
import { httpRoutesOf } from "../../../../shared/cluster/routes/http-labels.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";
import { type Answer, type ApiCall, param } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { StackAddress } from "./stack-answers.ts";

type Address = Omit<StackAddress, "Service">;

export function getStackAddresses(call: ApiCall): Answer {
  const { backend, clock } = call.context;
  const snapshot = requireManager(call.context).store.view();
  const own = snapshot.get("node", backend.status().nodeID ?? "");
  const body: readonly StackAddress[] = snapshot
    .list("service")
    .filter(({ spec }) => stackOf(spec) === param(call, "name"))
    .toSorted((a, b) => a.spec.name.localeCompare(b.spec.name))
    .flatMap((service) =>
      [...urlsOf(snapshot, service, clock.now()), ...portsOf(snapshot, service, own)].map(
        (address) => ({ Service: service.spec.name, ...address }),
      ),
    );
  return { status: 200, body };
}

/** The URLs of the service's host names. A name answers in plain HTTP until it has a certificate. */
function urlsOf(snapshot: Snapshot, { spec }: Service, nowMs: number): readonly Address[] {
  return httpRoutesOf(spec).flatMap(({ hosts, path = "/", tls }) =>
    hosts.map((host) => {
      const isSecure = tls !== "off" && chooseCertificate(snapshot, host, nowMs) !== undefined;
      return { Address: `${isSecure ? "https" : "http"}://${host}${path}` };
    }),
  );
}

/** A published port at one address. */
interface Listener extends Port {
  /** The address at which the port answers. For a restricted port it may be a network or an interface. */
  readonly host: string;
  readonly scope: string | undefined;
  readonly targetPort: number;
  /** Every client that reaches a node may connect. */
  readonly isOpen: boolean;
}

/** The addresses of the service's published ports. Consecutive ports that answer at the same addresses are one range. */
function portsOf(snapshot: Snapshot, service: Service, own: Node | undefined): readonly Address[] {
  const listeners = (service.endpoint?.ports ?? []).flatMap((port) =>
    listenersOf(snapshot, service, port, own),
  );
  const hasFiles = storedMountsOf(service).length > 0;
  const byPlace = Map.groupBy(listeners, ({ host, scope }) => `${host} ${scope}`);
  return [...byPlace.values()].flatMap((ports) => {
    const { host = "", scope } = ports[0] ?? {};
    return rangesOf(ports).map((range) => ({
      Address: `${host.includes(":") ? `[${host}]` : host}:${rangeText(range)}`,
      ...defined({ Scope: scope, OpenPort: hasFiles ? openPortIn(range, ports) : undefined }),
    }));
  });
}

/** The range's first open port, as a Compose file has it. */
function openPortIn(range: PortRange, listeners: readonly Listener[]): string | undefined {
  const open = listeners.find(
    ({ isOpen, protocol, port }) =>
      isOpen && protocol === range.protocol && range.first <= port && port <= range.last,
  );
  return (
    open && `${open.port}:${open.targetPort}${open.protocol === "tcp" ? "" : `/${open.protocol}`}`
  );
}

/** Whether a list of networks has half of all addresses or more. */
function isUnrestricted(networks: readonly string[] | undefined): boolean {
  return networks === undefined || networks.some((network) => /\/[01]$/.test(network));
}

function listenersOf(
  snapshot: Snapshot,
  { id, spec }: Service,
  port: PortConfig,
  own: Node | undefined,
): readonly Listener[] {
  const { protocol, publishedPort, targetPort } = port;
  const onNode = (node: Node | undefined, number: number, scope: string): Listener[] => {
    const { allowedSources, boundTo = node?.description?.publishDefault } = publishAccess(
      spec.labels,
      number,
    );
    const isOpen = isUnrestricted(allowedSources) && isUnrestricted(boundTo);
    const common = { protocol, port: number, targetPort, isOpen };
    return boundTo === undefined || IPV4_HALVES.every((half) => boundTo.includes(half))
      ? [{ ...common, host: node?.status.addr ?? "", scope }]
      : boundTo.map((host) => ({ ...common, host, scope: `${scope}, if it has this address` }));
  };
  if (port.publishMode === "host") {
    return snapshot
      .tasksOfService(id)
      .filter(({ status }) => status.state === "running")
      .flatMap(({ nodeID = "", status }) => {
        const node = snapshot.get("node", nodeID);
        const isSame = (one: PortConfig) =>
          one.targetPort === targetPort && one.protocol === protocol;
        const number = publishedPort ?? status.portStatus?.ports.find(isSame)?.publishedPort;
        if (node === undefined || number === undefined) return [];
        return onNode(node, number, nodeName(node));
      });
  }
  if (publishedPort === undefined) return [];
  const everywhere = onNode(own, publishedPort, "every node");
  const floating = LABELS.floating.of(spec.labels);
  const atFloating = everywhere
    .slice(0, 1)
    .flatMap((listener) => floating.map((host) => ({ ...listener, host, scope: undefined })));
  return [...atFloating, ...everywhere];
}
