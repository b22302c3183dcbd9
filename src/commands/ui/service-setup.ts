/** Reads the settings that a service's panel shows. The page gets no variable or driver's option, and only the labels named here. */

import * as v from "valibot";
import type { AcmeAnswer, CertificateAnswer } from "../../daemon/api/weft/http/acme-answer.ts";
import { LABELS, portLabelAt } from "../../shared/cluster/labels/label-table.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import type { ServiceSetup } from "./ui-state.ts";

const texts = v.optional(v.array(v.string()), []);
const attachments = v.optional(
  v.array(v.object({ Target: v.optional(v.string(), ""), Aliases: texts })),
);
const mount = v.object({
  Type: v.optional(v.string(), "bind"),
  Source: v.optional(v.string(), ""),
  Target: v.optional(v.string(), ""),
  ReadOnly: v.optional(v.boolean(), false),
});
const inspected = v.object({
  Spec: v.object({
    Name: v.string(),
    Labels: v.optional(v.record(v.string(), v.string()), {}),
    Networks: attachments,
    TaskTemplate: v.object({
      Networks: attachments,
      ContainerSpec: v.object({ Mounts: v.optional(v.array(mount), []) }),
      Placement: v.optional(v.object({ Constraints: texts }), {}),
    }),
  }),
});
const listedNetworks = v.array(v.object({ Id: v.string(), Name: v.string() }));

export async function readSetup(
  ask: (path: string) => Promise<unknown>,
  serviceID: string,
): Promise<ServiceSetup> {
  const { Spec } = v.parse(inspected, await ask(`/services/${encodeURIComponent(serviceID)}`));
  const { Networks = Spec.Networks ?? [], ContainerSpec, Placement } = Spec.TaskTemplate;
  const known = Networks.length === 0 ? [] : v.parse(listedNetworks, await ask("/networks"));
  const { Certificates } = (await ask("/weft/acme")) as AcmeAnswer;
  return {
    certificates: Certificates.filter(({ Service }) => Service === Spec.Name).map(certificateText),
    networks: Networks.map(({ Target, Aliases }) => {
      const name = known.find(({ Id }) => Id === Target)?.Name ?? Target;
      return Aliases.length === 0 ? name : `${name}, as ${Aliases.join(", ")}`;
    }),
    mounts: ContainerSpec.Mounts.map(({ Type, Source, Target, ReadOnly }) => {
      const source = Source === "" ? Type : `${Type} ${Source}`;
      return `${source} → ${Target}${ReadOnly ? ", read-only" : ""}`;
    }),
    constraints: Placement.Constraints,
    clients: allowedClients(Spec.Labels),
  };
}

/** A port's own label replaces the general one. */
function allowedClients(labels: Labels): readonly string[] {
  const { name } = LABELS.publishAllow;
  const only = (networks: string) => `only ${networks.replace(/,\s*/g, ", ")}`;
  const ofPorts = Object.entries(labels).flatMap(([key, networks]) => {
    const port = key.startsWith(name) ? portLabelAt(key)?.port : undefined;
    return port === undefined ? [] : `port ${port}: ${only(networks)}`;
  });
  const general = labels[name];
  if (general === undefined) return ofPorts;
  return [...ofPorts, `${ofPorts.length === 0 ? "" : "other ports: "}${only(general)}`];
}

function certificateText({ Host, ExpiresAt }: CertificateAnswer): string {
  return `${Host}: ${ExpiresAt === undefined ? "none" : `valid until ${ExpiresAt.slice(0, 10)}`}`;
}
