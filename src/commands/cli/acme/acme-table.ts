/** Formats the daemon's answer for `weft acme status`. Pure. */
import { shortList } from "../../../base/text/short-list.ts";
import type { AcmeAnswer } from "../../../daemon/api/weft/http/acme-answer.ts";
import { align } from "../reports/mesh-table.ts";

/** The account, a line for each name, then each problem once. */
export function describeAcme({ Account, Zones = [], Certificates }: AcmeAnswer): readonly string[] {
  const account =
    Account === undefined
      ? "ACME is not enabled"
      : `ACME is enabled for ${Account.Email} at ${Account.Directory}`;
  const zones = Zones.map(
    ({ Zone, Provider, Secret }) => `${Zone} uses DNS-01 with ${Provider} and the secret ${Secret}`,
  );
  if (Certificates.length === 0)
    return [account, ...zones, "no service has a host name with HTTPS"];
  const head = ["NAME", "SERVICE", "SOURCE", "EXPIRES (UTC)", "NEXT ORDER (UTC)"];
  const rows = Certificates.map(({ Host, Service, Secret, Wildcard, ExpiresAt, NextOrderAt }) => [
    ...[Host, Service || "-", Secret === undefined ? (Wildcard ?? "ACME") : `secret ${Secret}`],
    ...[ExpiresAt, NextOrderAt].map((time) => time?.slice(0, 16).replace("T", " ") ?? "-"),
  ]);
  const problems = [...Map.groupBy(Certificates, ({ Problem }) => Problem)].flatMap(
    ([problem, group]) =>
      problem === undefined
        ? []
        : ["", `${shortList(group.map(({ Host }) => Host))}: ${problem}`, `  ${group[0]?.Fix}`],
  );
  return [account, ...zones, "", ...align([head, ...rows]), ...problems];
}
