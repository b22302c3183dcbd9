/** The Compose files that the part "commands" deploys. Pure. */
import { REGISTRY } from "../../src/lab/registry.ts";

/** Each task prints this many lines at its start. */
export const LINES = 1_000;
export const LINE = "x".repeat(100);
/** The service that a deploy changes. Its only task runs on the manager. */
export const CHANGED = "service-1";
const SERVICES_FOR_A_VOLUME = 5;
const SERVICES_FOR_A_REPLICA = 5;
export const IMAGE = `${REGISTRY}/busybox`;

export class Project {
  readonly stack: string;
  readonly services: number;
  /** The replicas of `web`, which publishes a port. Each other service has one task. */
  readonly replicas: number;
  readonly tasks: number;
  readonly volumes: number;

  constructor(services: number) {
    this.stack = `shop${services}`;
    this.services = services;
    this.replicas = services / SERVICES_FOR_A_REPLICA;
    this.tasks = services - 1 + this.replicas;
    this.volumes = services / SERVICES_FOR_A_VOLUME;
  }

  /** `version` is a variable of the changed service. */
  file(version: number): string {
    const task = {
      image: IMAGE,
      command: ["sh", "-c", `yes ${LINE} | head -n ${LINES}; exec httpd -f`],
      stop_signal: "SIGKILL",
    };
    const services: Record<string, object> = {
      web: { ...task, ports: ["8080:80"], deploy: { replicas: this.replicas } },
      [CHANGED]: {
        ...task,
        environment: { VERSION: `${version}` },
        deploy: { placement: { constraints: ["node.role==manager"] } },
      },
    };
    const volumes: Record<string, object> = {};
    for (let index = 2; index < this.services; index++) {
      const hasVolume = index < 2 + this.volumes;
      if (hasVolume) volumes[`data-${index}`] = {};
      services[`service-${index}`] = { ...task, volumes: hasVolume ? [`data-${index}:/data`] : [] };
    }
    return JSON.stringify({ services, volumes });
  }
}

/** Services without tasks show the cost of the command alone. Two cores could not carry 300 tasks in the part's time. */
export function fileWithoutTasks(services: number): string {
  const service = { image: IMAGE, deploy: { replicas: 0 } };
  const entries = Array.from({ length: services }, (_, index) => [`service-${index}`, service]);
  return JSON.stringify({ services: Object.fromEntries(entries) as object });
}
