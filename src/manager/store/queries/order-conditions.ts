/** Whether an order can succeed, as far as the cluster knows. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import { readEnvFile } from "../../../base/text/env-file.ts";
import { closesPort } from "../../../shared/cluster/objects/proxy-problem.ts";
import type { Node, Service } from "../../../shared/cluster/objects.ts";
import { HTTP_PORT, portsTakenFromProxy } from "../../../shared/cluster/routes/http-labels.ts";
import type { DNSZone } from "../records/acme-records.ts";
import type { Change, Snapshot } from "../store.ts";
import { concernsCertificates, currentSecret } from "./route-certificates.ts";

export interface OrderConditions {
  /** The reason why no order can succeed. */
  readonly obstacle?: string;
  /** Keys for all that may make an order fail. The pause after a failure ends when one of them has gone. */
  readonly suspects: readonly string[];
  readonly dns?: DNSChallenge;
}

export interface DNSChallenge extends DNSZone {
  readonly variables: ReadonlyMap<string, string>;
}

/** Without a zone, the challenge is HTTP-01. */
export function orderConditions(snapshot: Snapshot, zone: DNSZone | undefined): OrderConditions {
  if (zone !== undefined) return dnsConditions(snapshot, zone);
  const [publisher] = publishersAmong(snapshot.list("service"));
  if (publisher === undefined) return proxyConditions(snapshot.list("node"));
  const obstacle = `service ${publisher.spec.name} has port ${HTTP_PORT}, which the issuer's challenge needs`;
  return { obstacle, suspects: [publisher.id] };
}

export function answersChallenges({ status, description }: Node): boolean {
  const problems = description?.proxyProblems ?? [];
  return status.state === "ready" && !problems.some((each) => closesPort(each, HTTP_PORT));
}

/** Whether the change may add, allow or prevent an order. */
export function concernsOrders(change: Change): boolean {
  if (change.kind === "node") {
    if (change.action !== "update") return true;
    return answersChallenges(change.old) !== answersChallenges(change.object);
  }
  if (concernsCertificates(change)) return true;
  if (change.kind !== "service") return false;
  return hasPort(change.action === "update" ? change.old : change.object);
}

/** One node is enough, because the name's DNS records may lead only to that one. */
const proxyConditions = onceForEach((nodes: readonly Node[]): OrderConditions => {
  const silent = nodes.filter((node) => !answersChallenges(node)).map(({ id }) => id);
  const suspects = ["http-01", ...silent];
  if (silent.length < nodes.length) return { suspects };
  const obstacle = `no node's proxy has port ${HTTP_PORT}, which the issuer's challenge needs`;
  return { obstacle, suspects };
});

function dnsConditions(snapshot: Snapshot, zone: DNSZone): OrderConditions {
  const secret = currentSecret(snapshot, zone.secret);
  const suspects = [JSON.stringify([zone, secret?.id])];
  const wrong = (text: string) => ({ obstacle: `the secret ${zone.secret} ${text}`, suspects });
  if (secret === undefined) return wrong("does not exist");
  const { data, driver, templating } = secret.spec;
  if ((driver ?? templating) !== undefined) return wrong("has a driver or a template");
  const variables = readEnvFile(decodeAscii(Buffer.from(data, "base64")));
  if (typeof variables === "number") return wrong(`needs the form NAME=value in line ${variables}`);
  const [damaged] = [...variables].find(([, value]) => value.includes("\uFFFD")) ?? [];
  if (damaged !== undefined) return wrong(`has a character that is not UTF-8 in ${damaged}`);
  return { suspects, dns: { ...zone, variables } };
}

const publishersAmong = onceForEach((services: readonly Service[]) => services.filter(hasPort));

/** A damaged service may lack its spec. */
function hasPort({ spec }: Service): boolean {
  if (!Array.isArray(spec?.endpointSpec?.ports)) return false;
  return portsTakenFromProxy(spec).some(({ publishedPort }) => publishedPort === HTTP_PORT);
}
