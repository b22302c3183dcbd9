/**
 * Forwards packets of established connections directly between links (`forward.c`), past the host's hooks and rules. It
 * is optional: without it, packets pass the rules with the same result.
 */

import { gunzipSync } from "node:zlib";
import type { Logger } from "../../../base/logger.ts";
import type { ReasonCount } from "../../../base/metrics/meters.ts";
import type { LoadedObject } from "../../../kernel/bpf/bpf-object.ts";
import { type Direction, u32 } from "../../../kernel/bpf/program-hook.ts";
import { type Programs, programs } from "../../../kernel/bpf/programs.ts";
import type { FlowCount } from "../../../kernel/conntrack/flow-counts.ts";
import { linkIndex } from "../../../kernel/routes/links.ts";
import { libc } from "../../../kernel/system/libc.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import { LINK } from "../../../shared/mesh/kernel-names.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import type { Drift } from "../plan/drifts.ts";
import type { AttachPoints } from "./attach-points.ts";
import { AttachedPrograms, removeFrom } from "./attached-programs.ts";
import { OBJECT } from "./gen/forward.ts";
import {
  carriedIn,
  endpointIn,
  entryOf,
  hostsOf,
  linkOf,
  meshValue,
  NO_ENTRY,
  NO_HOST,
  TRAFFIC_KEY_BYTES,
  trafficValueBytes,
} from "./layout.ts";
import { readReasons } from "./reasons.ts";
import { WrittenMap } from "./written-map.ts";

const CLOCK_REALTIME_COARSE = 5;
const TIMESPEC_BYTES = 16;
const NANOSECONDS = 1e9;
const ONLY = Buffer.alloc(4);
const DIRECTIONS = ["ingress", "egress"] as const;
const SYSCTL_LOCAL_PORTS = "net/ipv4/ip_local_port_range";
const DEFAULT_PORTS = [32_768, 60_999] as const;
/** Conntrack's timeouts for UDP, with the kernel's defaults. In seconds. */
const SYSCTL_UDP = "net/netfilter/nf_conntrack_udp_timeout_stream";
const SYSCTL_YOUNG_UDP = "net/netfilter/nf_conntrack_udp_timeout";
const UDP_KEPT_S = 120;
const YOUNG_UDP_KEPT_S = 30;

/**
 * Loads the programs into the kernel. They exist as long as this process, or a link that has them. Throws if library or
 * kernel do not support it.
 */
export async function loadOffload(
  ingress: Programs = programs("ingress"),
  egress: Programs = programs("egress"),
): Promise<Omit<OffloadComponents, "log">> {
  const object = await ingress.load(gunzipSync(Buffer.from(OBJECT, "base64")));
  return { ingress, egress, object };
}

/** Undefined if it is not supported. */
export async function openOffload(log: Logger): Promise<Offload | undefined> {
  try {
    return new Offload({ ...(await loadOffload()), log });
  } catch (error) {
    log.info("established connections pass the host's rules, without flow offload", { error });
    return undefined;
  }
}

export interface OffloadComponents {
  readonly ingress: Programs;
  readonly egress: Programs;
  readonly object: LoadedObject;
  readonly log: Logger;
}

export class Offload {
  readonly #programs: Programs;
  readonly #object: LoadedObject;
  readonly #log: Logger;
  /** Set for good after the kernel has refused something. */
  #isOff = false;
  readonly #attached: Readonly<Record<Direction, AttachedPrograms>>;
  readonly #maps: Readonly<Record<"mesh" | "entries" | "hosts" | "links", WrittenMap>>;
  #markRules: readonly number[] = [];

  constructor({ ingress, egress, object, log }: OffloadComponents) {
    this.#programs = ingress;
    this.#object = object;
    this.#attached = {
      ingress: new AttachedPrograms(ingress, object),
      egress: new AttachedPrograms(egress, object),
    };
    this.#maps = {
      mesh: new WrittenMap(ingress, object.map("mesh")),
      entries: new WrittenMap(ingress, object.map("entries"), NO_ENTRY),
      hosts: new WrittenMap(ingress, object.map("hosts"), NO_HOST),
      links: new WrittenMap(ingress, object.map("links")),
    };
    this.#log = log.child("offload");
  }

  /** Number of links with a program. */
  get links(): number {
    return this.#attached.ingress.size;
  }

  /** Whether the host has routing rules by packet mark, so that all packets have to pass its hooks. */
  get routesByMark(): boolean {
    return this.#markRules.length > 0;
  }

  /** Sets the program for tunnel packets of overlay networks. It is lost with this process. */
  passOverlaysTo(program: number): void {
    this.#programs.put(this.#object.map("overlays"), ONLY, u32(program));
  }

  /** A file descriptor, by the name in `forward.c`. */
  program(name: string): number {
    return this.#object.program(name);
  }

  /** Attaches the programs to these links, and removes other versions' and those of other links. */
  apply(view: MeshView, points: AttachPoints): void {
    this.#trying(points, () => this.#apply(view, points));
  }

  /** The same after reading what the links have. Returns what was missing. */
  repair(view: MeshView, points: AttachPoints): readonly Drift[] {
    const lost = new Set<string>();
    this.#trying(points, () => {
      for (const direction of DIRECTIONS) {
        for (const link of this.#attached[direction].findLost(points[direction])) lost.add(link);
      }
      this.#apply(view, points);
    });
    return [...lost].map((link) => ({ text: `link ${link} had lost its program of flow offload` }));
  }

  /** On a failure, all programs are removed. Some might have outdated values. */
  #trying(points: AttachPoints, work: () => void): void {
    if (this.#isOff) return;
    try {
      work();
    } catch (error) {
      this.#isOff = true;
      this.#log.warn("flow offload is turned off", { error });
      for (const direction of DIRECTIONS) this.#attached[direction].remove(points[direction]);
    }
  }

  #apply(view: MeshView, points: AttachPoints): void {
    this.#noteMarkRules(points.markRules);
    this.#tell(view, linkIndex(LINK));
    for (const direction of DIRECTIONS) this.#attached[direction].apply(points[direction]);
    this.#writeLinks(points);
  }

  #noteMarkRules(priorities: readonly number[]): void {
    if (priorities.length > 0 && !this.routesByMark) {
      this.#log.info("flow offload pauses while the host has routing rules by mark", {
        priorities,
      });
    }
    if (priorities.length === 0 && this.routesByMark) this.#log.info("flow offload continues");
    this.#markRules = priorities;
  }

  /** Forwarded traffic, which conntrack does not count. */
  counts(): readonly FlowCount[] {
    return this.#traffic().flatMap(([key, value]) => carriedIn(key, value) ?? []);
  }

  /** The packets that have left the programs, by reason. */
  reasons(): readonly ReasonCount[] {
    return readReasons(this.#programs, this.#object.map("reasons"), "ports");
  }

  /** The addresses may get new endpoints, which start at 0. */
  forget(addresses: readonly string[]): void {
    const gone = new Set(addresses);
    for (const [key] of this.#traffic()) {
      if (gone.has(endpointIn(key))) this.#programs.delete(this.#object.map("traffic"), key);
    }
  }

  #traffic(): readonly (readonly [Buffer, Buffer])[] {
    const value = trafficValueBytes(this.#programs.processors);
    return this.#programs.entries(this.#object.map("traffic"), { key: TRAFFIC_KEY_BYTES, value });
  }

  #tell(view: MeshView, tunnel: number): void {
    const mesh = meshValue(view, {
      tunnel,
      hz: jiffiesPerSecond(),
      ports: localPorts(),
      routesByMark: this.routesByMark,
      udpKeptS: [
        Number(readSysctl(SYSCTL_UDP) ?? UDP_KEPT_S),
        Number(readSysctl(SYSCTL_YOUNG_UDP) ?? YOUNG_UDP_KEPT_S),
      ],
    });
    const entries = view.peers.map(entryOf);
    this.#maps.mesh.replace(new Map([[ONLY.toString("hex"), mesh]]));
    this.#maps.entries.replace(
      new Map(entries.map(({ key, value }) => [key.toString("hex"), value])),
    );
    this.#maps.hosts.replace(hostsOf(view));
  }

  #writeLinks({ ingress, bridges }: AttachPoints): void {
    const links = [...ingress]
      .filter(([link]) => !bridges.has(link))
      .map(([link, program]) => linkOf(linkIndex(link), program));
    this.#maps.links.replace(new Map(links));
  }
}

/** Removes Weft's programs from these links, also those of other processes. */
export function removeOffload(links: Iterable<string>): void {
  const names = [...links];
  for (const direction of DIRECTIONS) {
    const kernel = programsIfAny(direction);
    if (kernel !== undefined) removeFrom(kernel, names);
  }
}

/** Undefined on a host that cannot have such programs. */
function programsIfAny(direction: Direction): Programs | undefined {
  try {
    return programs(direction);
  } catch {
    return undefined;
  }
}

/** The kernel's range of ports for outgoing connections. */
export function localPorts(): [first: number, last: number] {
  const [first, last] = readSysctl(SYSCTL_LOCAL_PORTS)?.split(/\s+/).map(Number) ?? [];
  return [first ?? DEFAULT_PORTS[0], last ?? DEFAULT_PORTS[1]];
}

/** The resolution of the kernel's coarse clock. */
function jiffiesPerSecond(): number {
  const resolution = Buffer.alloc(TIMESPEC_BYTES);
  libc().clock_getres(CLOCK_REALTIME_COARSE, resolution);
  const nanoseconds = new BigUint64Array(resolution.buffer, resolution.byteOffset, 2)[1] ?? 1n;
  return Math.round(NANOSECONDS / Number(nanoseconds));
}
