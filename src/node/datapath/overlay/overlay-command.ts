/** A command for the overlay networks' links, and the changes that the kernel gets for it. */

import { unreachable } from "../../../base/assert.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import { VXLAN_TTL } from "../../../shared/mesh/kernel-names.ts";
import { underlayOf } from "../desired/encrypted-underlay.ts";
import type { BridgePort, TunnelLink } from "./overlay-state.ts";
import { wordsOf } from "./overlay-state.ts";

export type OverlayCommand =
  | { readonly kind: "bridge.add"; readonly name: string }
  | { readonly kind: "bridge.up"; readonly name: string }
  | { readonly kind: "tunnel.add"; readonly name: string; readonly tunnel: TunnelLink }
  | { readonly kind: "tunnel.set"; readonly name: string; readonly tunnel: TunnelLink }
  | { readonly kind: "port.set"; readonly name: string; readonly port: BridgePort }
  | { readonly kind: "link.delete"; readonly name: string }
  /** `key` and `value` have the form of OverlayState. */
  | EntryCommand
  | SettingCommand;

interface SettingCommand {
  readonly kind: "sysctl.set";
  readonly path: string;
  readonly value: string;
}

interface EntryCommand {
  readonly kind:
    | "entry.replace"
    | "entry.delete"
    | "remote.replace"
    | "remote.delete"
    | "neighbour.replace"
    | "neighbour.delete";
  readonly key: string;
  readonly value: string;
}

export function overlayChanges(command: OverlayCommand): readonly NetworkChange[] {
  switch (command.kind) {
    case "bridge.add":
      return [{ kind: "link.add", name: command.name, type: { kind: "bridge" } }, up(command.name)];
    case "bridge.up":
      return [up(command.name)];
    case "tunnel.add":
      return [addTunnel(command.name, command.tunnel)];
    case "tunnel.set":
      return setTunnel(command.name, command.tunnel);
    case "port.set":
      return setPort(command.name, command.port);
    case "link.delete":
      return [command];
    case "sysctl.set":
      // A bridge with a port of a small MTU has no IPv6 settings.
      return [{ ...command, isOptional: command.path.startsWith("net/ipv6/") }];
    case "entry.replace":
    case "entry.delete":
    case "remote.replace":
    case "remote.delete":
    case "neighbour.replace":
    case "neighbour.delete":
      return [entryChange(command)];
    default:
      return unreachable(command);
  }
}

function entryChange({ kind, key, value }: EntryCommand): NetworkChange {
  const [device, what] = wordsOf(key);
  switch (kind) {
    case "entry.replace":
      return { kind: "fdb.replace", device: value, mac: what };
    case "entry.delete":
      return { kind: "fdb.delete", device: value, mac: what };
    case "remote.replace":
      return { kind: "fdb.replace", device, mac: what, to: value };
    case "remote.delete":
      return { kind: "fdb.delete", device, mac: what, to: value };
    case "neighbour.replace":
      return { kind, device, address: what, mac: value };
    case "neighbour.delete":
      return { kind, device, address: what };
    default:
      return unreachable(kind);
  }
}

function addTunnel(name: string, tunnel: TunnelLink): NetworkChange {
  const { mtu, vni, port, local, learning, proxy, encrypted } = tunnel;
  const type = { kind: "vxlan", vni, port, local, learning, proxy, ttl: VXLAN_TTL } as const;
  return { kind: "link.add", name, type, mtu, ...underlayOf(encrypted) };
}

/** VNI, port and proxy mode cannot be changed. The plan makes such a tunnel again. */
function setTunnel(name: string, { mtu, vni, local }: TunnelLink): readonly NetworkChange[] {
  return [
    { kind: "link.set", name, mtu },
    { kind: "vxlan.set", name, vni, local },
  ];
}

function setPort(name: string, { bridge, flood }: BridgePort): readonly NetworkChange[] {
  return [
    { kind: "link.set", name, master: bridge },
    { kind: "port.set", name, learning: false, flood },
    up(name),
  ];
}

function up(name: string): NetworkChange {
  return { kind: "link.set", name, up: true };
}
