/** The restrictions of a systemd unit, as systemd.exec(5) defines them. */
import { constants } from "node:os";
import { LabError } from "./errors.ts";
import type { Condition, Refusal } from "./seccomp-filter.ts";

export interface Restrictions {
  /** As setpriv names them: "sys_time". */
  readonly droppedCapabilities: readonly string[];
  readonly noNewPrivileges: boolean;
  /** A refusal may name a group of system calls, such as "@clock". */
  readonly refusals: readonly Refusal[];
}

const { EAFNOSUPPORT, ENOSYS, EPERM } = constants.errno;

/** The lab starts and stops programs itself. */
const LIFE = /^(Type|NotifyAccess|RemainAfterExit|KillMode|Sockets|Restart\w*|Timeout\w+|Exec\w+)$/;
/** These need systemd or more privileges than a lab may have. Only `make release-check` runs Weft with them. */
const NOT_APPLIED = ["CPUWeight", "DevicePolicy", "KeyringMode", "LimitNOFILE", "OOMScoreAdjust"];

/** From linux/socket.h. */
const FAMILIES = { AF_UNIX: 1, AF_INET: 2, AF_INET6: 10, AF_NETLINK: 16, AF_PACKET: 17 };
/** The flags of clone(2). */
const NAMESPACES = {
  time: 0x80,
  mnt: 0x2_0000,
  cgroup: 0x200_0000,
  uts: 0x400_0000,
  ipc: 0x800_0000,
  user: 0x1000_0000,
  pid: 0x2000_0000,
  net: 0x4000_0000,
};
/** SCHED_OTHER, SCHED_BATCH and SCHED_IDLE. */
const ORDINARY_POLICIES = [0, 3, 5];
const PER_LINUX = 0;
const O_CREAT = 0o100;
const SET_ID_BITS = [0o4000, 0o2000];
/** The calls that set a file's mode, and which argument has it. The flags of `open` come before the mode. */
const MODE_ARGUMENTS = {
  chmod: 1,
  fchmod: 1,
  fchmodat: 2,
  fchmodat2: 2,
  mkdir: 1,
  mkdirat: 2,
  mknod: 1,
  mknodat: 2,
  creat: 1,
  open: 2,
  openat: 3,
};

/** Throws for a setting that the lab does not know, because the tests would not notice what it breaks. */
export function restrictionsOf(unit: string): Restrictions {
  const settings = serviceSettings(unit);
  const parts = settings.map((setting) => {
    const [name = "", ...value] = setting.split("=");
    if (LIFE.test(name) || NOT_APPLIED.includes(name)) return {};
    const part = effectOf(name, value.join("=").trim(), settings);
    // systemd merges the lists of a repeated setting.
    const isRepeated = settings.filter((other) => other.startsWith(`${name}=`)).length > 1;
    if (part !== undefined && !isRepeated) return part;
    throw new LabError(`the lab cannot apply ${setting}; add it to src/lab/unit-restrictions.ts`);
  });
  return {
    droppedCapabilities: parts.flatMap((part) => part.droppedCapabilities ?? []),
    noNewPrivileges: parts.some((part) => part.noNewPrivileges === true),
    refusals: parts.flatMap((part) => part.refusals ?? []),
  };
}

function serviceSettings(unit: string): readonly string[] {
  const sections = unit.split(/^(?=\[)/m).filter((section) => section.startsWith("[Service]"));
  const lines = sections.flatMap((section) => section.split("\n").slice(1));
  return lines.map((line) => line.trim()).filter((line) => /^[^#;]/.test(line));
}

/** Undefined for an unknown setting, or an unknown form of its value. */
function effectOf(
  name: string,
  value: string,
  settings: readonly string[],
): Partial<Restrictions> | undefined {
  const denied = value.startsWith("~") ? value.slice(1).split(/\s+/) : undefined;
  switch (name) {
    case "CapabilityBoundingSet":
      return denied && { droppedCapabilities: denied.map((cap) => cap.slice(4).toLowerCase()) };
    case "SystemCallFilter":
      if (!settings.includes("SystemCallErrorNumber=EPERM")) return undefined;
      return denied && { refusals: denied.map((call) => refuse(call, EPERM)) };
    case "RestrictAddressFamilies": {
      const allowed = numbersOf(value, FAMILIES);
      return allowed && { refusals: refuseOthers("socket", EAFNOSUPPORT, 0, allowed) };
    }
    case "RestrictNamespaces": {
      const allowed = numbersOf(value, NAMESPACES);
      return allowed && { refusals: refuseNamespaces(allowed) };
    }
    default:
      return SWITCHES[`${name}=${value}`];
  }
}

const SWITCHES: Readonly<Record<string, Partial<Restrictions>>> = {
  "NoNewPrivileges=yes": { noNewPrivileges: true },
  "LockPersonality=yes": { refusals: refuseOthers("personality", EPERM, 0, [PER_LINUX]) },
  "ProtectClock=yes": {
    droppedCapabilities: ["sys_time", "wake_alarm"],
    refusals: [refuse("@clock", EPERM)],
  },
  "RestrictRealtime=yes": {
    refusals: refuseOthers("sched_setscheduler", EPERM, 1, ORDINARY_POLICIES),
  },
  "RestrictSUIDSGID=yes": { refusals: refuseSetID() },
  // Every filter of libseccomp kills a program that uses another architecture's calls.
  "SystemCallArchitectures=native": {},
  "SystemCallErrorNumber=EPERM": {},
};

function numbersOf(list: string, known: Readonly<Record<string, number>>): number[] | undefined {
  const numbers = list.split(/\s+/).map((name) => known[name]);
  return numbers.every((number) => number !== undefined) ? numbers : undefined;
}

function refuse(call: string, errno: number, ...conditions: readonly Condition[]): Refusal {
  return { call, errno, conditions };
}

/** Refuses the call unless the argument has one of the values. */
function refuseOthers(call: string, errno: number, argument: number, allowed: readonly number[]) {
  const last = Math.max(...allowed);
  const between = Array.from({ length: last }, (_, value) => value)
    .filter((value) => !allowed.includes(value))
    .map((value) => refuse(call, errno, { argument, test: "equals", value }));
  return [...between, refuse(call, errno, { argument, test: "exceeds", value: last })];
}

function refuseNamespaces(allowed: readonly number[]): readonly Refusal[] {
  const flags = Object.values(NAMESPACES).filter((flag) => !allowed.includes(flag));
  return [
    // A filter cannot read this call's flags. The C library then uses `clone`.
    refuse("clone3", ENOSYS),
    // Without a flag, `setns` enters a namespace of any kind.
    refuse("setns", EPERM, { argument: 1, test: "equals", value: 0 }),
    ...flags.flatMap((value) => [
      refuse("clone", EPERM, { argument: 0, test: "hasBits", value }),
      refuse("unshare", EPERM, { argument: 0, test: "hasBits", value }),
      refuse("setns", EPERM, { argument: 1, test: "hasBits", value }),
    ]),
  ];
}

function refuseSetID(): readonly Refusal[] {
  const byMode = Object.entries(MODE_ARGUMENTS).flatMap(([call, argument]) => {
    const creates: readonly Condition[] = call.startsWith("open")
      ? [{ argument: argument - 1, test: "hasBits", value: O_CREAT }]
      : [];
    return SET_ID_BITS.map((value) =>
      refuse(call, EPERM, ...creates, { argument, test: "hasBits", value }),
    );
  });
  // A filter cannot read this call's mode.
  return [...byMode, refuse("openat2", ENOSYS)];
}
