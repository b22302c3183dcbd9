/** A command of the mesh's plan, and the changes that the kernel gets for it. */

import { unreachable } from "../../../base/assert.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import type { LinkAddress, Route, RoutingRule } from "../../../kernel/routes/network-objects.ts";
import {
  LINK,
  ROUTE_PROTOCOL,
  TASK_GATEWAY,
  TASK_GATEWAY6,
  VXLAN_TTL,
} from "../../../shared/mesh/kernel-names.ts";
import { underlayOf } from "../desired/encrypted-underlay.ts";
import type { TaskLink, VxlanLink } from "../desired/network-state.ts";
import { protocolOf } from "../desired/reply-routes.ts";

export type NetworkCommand =
  | { readonly kind: "link.add"; readonly name: string; readonly link: VxlanLink }
  | {
      readonly kind: "link.set";
      readonly name: string;
      readonly link: VxlanLink;
      readonly from: VxlanLink;
    }
  | { readonly kind: "link.up"; readonly name: string }
  | { readonly kind: "link.delete"; readonly name: string }
  /** `from` is undefined if the link was not read. The commands do not change a correct link. */
  | {
      readonly kind: "task-link.ready";
      readonly name: string;
      readonly link: TaskLink;
      readonly from?: TaskLink;
    }
  | { readonly kind: "address.add"; readonly key: string }
  | { readonly kind: "address.delete"; readonly key: string }
  | { readonly kind: "route.replace"; readonly route: Route; readonly from?: Route }
  | { readonly kind: "route.delete"; readonly route: Route }
  | { readonly kind: "rule.add"; readonly rule: RoutingRule }
  | { readonly kind: "rule.delete"; readonly rule: RoutingRule }
  | { readonly kind: "neighbour.replace"; readonly address: string; readonly mac: string }
  | { readonly kind: "neighbour.delete"; readonly address: string }
  | { readonly kind: "fdb.replace"; readonly mac: string; readonly to: string }
  | { readonly kind: "fdb.delete"; readonly mac: string; readonly to: string }
  | SettingCommand;

interface SettingCommand {
  readonly kind: "sysctl.set";
  readonly path: string;
  readonly value: string;
  readonly from?: string;
}

export function changesOf(command: NetworkCommand): readonly NetworkChange[] {
  switch (command.kind) {
    case "link.add":
      return [addLink(command.name, command.link)];
    case "link.set":
      return setLink(command.name, command.from, command.link);
    case "link.up":
      return [{ kind: "link.set", name: command.name, up: true }];
    case "task-link.ready":
      return readyTaskLink(command.name, command.link);
    case "address.add":
      return [{ kind: "address.replace", ...addressOf(command.key) }];
    case "address.delete":
      return [{ kind: "address.delete", ...addressOf(command.key) }];
    case "route.replace":
    case "route.delete":
      return [{ kind: command.kind, route: command.route, protocol: ROUTE_PROTOCOL }];
    case "rule.add":
      return [{ ...command, protocol: protocolOf(command.rule) }];
    case "neighbour.replace":
    case "neighbour.delete":
    case "fdb.replace":
    case "fdb.delete":
      return [{ ...command, device: LINK }];
    case "link.delete":
    case "rule.delete":
    case "sysctl.set":
      return [command];
    default:
      return unreachable(command);
  }
}

function addLink(name: string, link: VxlanLink): NetworkChange {
  const { vni, port, local, learning, mac, mtu, encrypted } = link;
  const type = { kind: "vxlan", vni, port, local, learning, proxy: false, ttl: VXLAN_TTL } as const;
  return { kind: "link.add", name, type, mac, mtu, ...underlayOf(encrypted) };
}

/** VNI and port cannot be changed. The plan makes the link again for those. */
function setLink(name: string, from: VxlanLink, to: VxlanLink): readonly NetworkChange[] {
  const { mac, mtu, vni, local } = to;
  const changes: NetworkChange[] = [];
  if (from.mac !== mac) changes.push({ kind: "link.set", name, mac });
  if (from.mtu !== mtu) changes.push({ kind: "link.set", name, mtu });
  if (from.local !== local) changes.push({ kind: "vxlan.set", name, vni, local });
  return changes;
}

function readyTaskLink(device: string, { gateway6 }: TaskLink): readonly NetworkChange[] {
  const changes: NetworkChange[] = [
    { kind: "link.set", name: device, up: true },
    { kind: "address.replace", device, address: `${TASK_GATEWAY}/32`, scope: "link" },
  ];
  if (gateway6) changes.push({ kind: "address.replace", device, address: `${TASK_GATEWAY6}/64` });
  return changes;
}

function addressOf(key: string): LinkAddress {
  const [device = "", address = ""] = key.split(" ");
  return { device, address };
}
