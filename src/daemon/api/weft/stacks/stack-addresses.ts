/** `/weft/stacks/NAME/addresses`: where clients reach a stack's host names and published ports. */
import { nodeName } from "../../../../manager/causes/words.ts";
import { chooseCertificate } from "../../../../manager/store/queries/certificate-choice.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { LABELS } from "../../../../shared/cluster/labels/label-table.ts";
import type { Node, PortConfig, Service } from "../../../../shared/cluster/objects.ts";
import { publishAccess } from "../../../../shared/cluster/ports/publish-labels.ts";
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
      [
        ...urlsOf(snapshot, service, clock.now()),
        ...(service.endpoint?.ports ?? []).flatMap((port) =>
          addressesOf(snapshot, service, port, own),
        ),
      ].map((address) => ({ Service: service.spec.name, ...address })),
    );
  return { status: 200, body };
}

/** A name answers in plain HTTP until it has a certificate. */
function urlsOf(snapshot: Snapshot, { spec }: Service, nowMs: number): readonly Address[] {
  return httpRoutesOf(spec).flatMap(({ hosts, path = "/", tls }) =>
    hosts.map((host) => {
      const isSecure = tls !== "off" && chooseCertificate(snapshot, host, nowMs) !== undefined;
      return { Address: `${isSecure ? "https" : "http"}://${host}${path}` };
    }),
  );
}

function addressesOf(
  snapshot: Snapshot,
  { id, spec }: Service,
  port: PortConfig,
  own: Node | undefined,
): readonly Address[] {
  const at = (address: string | undefined, { publishedPort, protocol }: PortConfig) =>
    `${address?.includes(":") ? `[${address}]` : (address ?? "")}:${publishedPort}/${protocol}`;
  const onNode = (node: Node | undefined, shown: PortConfig, scope: string): Address => {
    const { boundTo = node?.description?.publishDefault } = publishAccess(
      spec.labels,
      shown.publishedPort ?? 0,
    );
    // The node's own address may be outside of these networks.
    return boundTo === undefined
      ? { Address: at(node?.status.addr, shown), Scope: scope }
      : { Address: at("", shown), Scope: `${scope}, only at ${boundTo.join(", ")}` };
  };
  if (port.publishMode === "host") {
    return snapshot
      .tasksOfService(id)
      .filter(({ status }) => status.state === "running")
      .flatMap(({ nodeID = "", status }) => {
        const node = snapshot.get("node", nodeID);
        const bound = status.portStatus?.ports.find(
          ({ targetPort, protocol }) =>
            targetPort === port.targetPort && protocol === port.protocol,
        );
        const shown = port.publishedPort === undefined ? bound : port;
        if (node === undefined || shown === undefined) return [];
        return onNode(node, shown, nodeName(node));
      });
  }
  return [
    ...LABELS.floating.of(spec.labels).map((address) => ({ Address: at(address, port) })),
    onNode(own, port, "every node"),
  ];
}
