/** A service's `deploy`, with the keys that Compose has beside it: `restart`, `scale`, the limits and `platform`. */
import type { Json } from "../../base/data/decode.ts";
import { compact, type Section } from "./section.ts";
import type { Awaited } from "./start-order.ts";

const UPDATE_KEYS = "parallelism delay failure_action monitor max_failure_ratio order".split(" ");

/** The names of architectures in images, and those that nodes report. */
const ARCHITECTURES = new Map([
  ["amd64", "x86_64"],
  ["x86_64", "x86_64"],
  ["arm64", "aarch64"],
  ["aarch64", "aarch64"],
]);

export function becomesJob(service: Section, awaited: Awaited): boolean {
  return (
    service.section("deploy").text("mode")?.endsWith("-job") === true || awaited === "completion"
  );
}

/** The service's `deploy`, without the labels. */
export function deployOf(service: Section, awaited: Awaited): Json {
  const deploy = service.section("deploy");
  const given = deploy.text("mode") ?? "replicated";
  const runsOnce = becomesJob(service, awaited);
  const mode = given.replace(/-job$/, "") + (runsOnce ? "-job" : "");
  const scale = service.number("scale");
  return compact({
    mode: mode === "replicated" ? undefined : mode,
    replicas: deploy.number("replicas") ?? scale,
    ...deploy.copy("endpoint_mode"),
    ...updatesOf(deploy, mode),
    restart_policy: {
      ...restartOf(service, runsOnce ? "job" : awaited),
      ...deploy.section("restart_policy").copy("delay", "window"),
    },
    resources: resourcesOf(service, deploy.section("resources")),
    placement: placementOf(service, deploy.section("placement")),
  });
}

function updatesOf(deploy: Section, mode: string): Json {
  const keys = ["update_config", "rollback_config"].filter((key) => deploy.has(key));
  if (!mode.endsWith("-job")) {
    return Object.fromEntries(keys.map((key) => [key, deploy.section(key).copy(...UPDATE_KEYS)]));
  }
  for (const key of keys) deploy.lose(key, "A job has no rolling updates. Remove it");
  return {};
}

function restartOf(service: Section, role: Awaited | "job"): Json {
  const policy = service.section("deploy").section("restart_policy");
  const [restart, attempts] = service.text("restart")?.split(":") ?? [];
  const [from, key] = policy.has("condition") ? [policy, "condition"] : [service, "restart"];
  const hasPolicy = service.section("deploy").has("restart_policy");
  const asked = policy.text("condition") ?? restart ?? (hasPolicy ? "any" : undefined);
  const limit = policy.number("max_attempts") ?? (attempts ? Number(attempts) : undefined);
  const isNever = asked === "no" || asked === "none";
  const restarting = (condition: string) => compact({ condition, max_attempts: limit });
  if (role === "job")
    return isNever || asked === undefined ? { condition: "none" } : restarting("on-failure");
  if (isNever && role !== "start") return { condition: "none" };
  if (isNever) {
    from.lose(
      key,
      "A failed task starts again, or other services would wait for its end. Remove it",
    );
    return restarting("on-failure");
  }
  // Without a policy a server must survive the loss of its node, and a program that is done must stay ended.
  if (asked === undefined) return restarting("on-failure");
  return restarting(asked === "on-failure" ? asked : "any");
}

function resourcesOf(service: Section, resources: Section): Json {
  const [limits, reserved] = [resources.section("limits"), resources.section("reservations")];
  const [cpus, memory, reservedMemory] = ["cpus", "mem_limit", "mem_reservation"].map((key) =>
    service.text(key),
  );
  // Compose refuses a file in which the two places differ. -1 means no limit.
  const pids = Math.max(limits.number("pids") ?? 0, service.number("pids_limit") ?? 0);
  return compact({
    limits: compact({
      cpus: limits.text("cpus") ?? cpus,
      memory: limits.text("memory") ?? memory,
      pids: pids > 0 ? pids : undefined,
    }),
    reservations: compact({
      cpus: reserved.text("cpus"),
      memory: reserved.text("memory") ?? reservedMemory,
      ...reserved.copy("generic_resources"),
    }),
  });
}

function placementOf(service: Section, placement: Section): Json {
  return compact({
    constraints: [...(placement.texts("constraints") ?? []), ...platformConstraints(service)],
    ...placement.copy("preferences", "max_replicas_per_node"),
  });
}

function platformConstraints(service: Section): readonly string[] {
  const platform = service.text("platform");
  if (platform === undefined || platform === "linux") return [];
  const architecture = ARCHITECTURES.get(platform.replace(/^linux\//, "").split("/")[0] ?? "");
  if (architecture !== undefined) return [`node.platform.arch==${architecture}`];
  service.lose(
    "platform",
    "Each node runs its own platform. Add a constraint on node.platform.arch",
  );
  return [];
}
