/** `POST /weft/acme/dns`: the zones whose names are ordered with the challenge DNS-01. */
import { isIP } from "node:net";
import { present } from "../../../../base/data/defined.ts";
import {
  ConflictError,
  InvalidParameterError,
  messageOf,
  NotFoundError,
} from "../../../../base/errors.ts";
import { legoVersion } from "../../../../manager/acme/lego.ts";
import { orderConditions } from "../../../../manager/store/queries/order-conditions.ts";
import {
  type DNSZone,
  dnsZonesIn,
  putDNSZones,
} from "../../../../manager/store/records/acme-records.ts";
import { parseHosts } from "../../../../shared/cluster/labels/http-values.ts";
import { flag, required, struct, text, texts } from "../../../../shared/cluster/objects/schema.ts";
import { changedFields, setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { AcmeDNSAnswer } from "./acme-answer.ts";

const zonesRequest = struct("weft.AcmeDNSRequest", {
  zones: required("Zones", texts, []),
  provider: required("Provider", text, ""),
  secret: required("Secret", text, ""),
  resolvers: required("Resolvers", texts, []),
  skipsCheck: required("SkipPropagationCheck", flag, false),
  hasWildcard: required("Wildcard", flag, false),
  remove: required("Remove", flag, false),
});

export async function postAcmeDNS(call: ApiCall): Promise<Answer> {
  const { zones, remove, hasWildcard, ...settings } = await readRequest(call, zonesRequest);
  const { store } = requireLeader(call.context);
  const names = new Set(parseHosts(zones.join()).map((name) => name.replace(/^\*\./, "")));
  const object = `zone ${[...names].join(" ")}`;
  setChange(call.response, object);
  const added = remove
    ? []
    : [...names].map((name) => checkedZone({ name, ...settings, ...present({ hasWildcard }) }));
  if (added[0] !== undefined) {
    const { obstacle } = orderConditions(store.view(), added[0]);
    if (obstacle !== undefined) throw new InvalidParameterError(obstacle);
    await legoVersion(call.signal).catch((error: unknown) => {
      throw new ConflictError(messageOf(error));
    });
  }
  const fields = await store.update((tx) => {
    const stored = dnsZonesIn(tx);
    const [unknown] = names.difference(new Set(stored.map(({ name }) => name)));
    if (remove && unknown !== undefined)
      throw new NotFoundError(`${unknown} is no zone: 'weft acme status' lists them`);
    putDNSZones(tx, [...stored.filter(({ name }) => !names.has(name)), ...added]);
    return added.flatMap((zone) =>
      changedFields(
        stored.find(({ name }) => name === zone.name),
        zone,
      ),
    );
  });
  setChange(call.response, object, remove ? ["remove"] : [...new Set(fields)]);
  const body: AcmeDNSAnswer = present({ Wildcard: hasWildcard });
  return { status: 200, body };
}

function checkedZone(zone: DNSZone): DNSZone {
  if (isIP(zone.name) !== 0) throw new InvalidParameterError("expected a zone such as example.com");
  const provider = zone.provider.trim().toLowerCase();
  // The provider "manual" waits for a person.
  if (!/^[a-z\d-]{1,64}$/.test(provider) || provider === "manual")
    throw new InvalidParameterError(
      "expected --provider with an automatic provider from 'lego dnshelp', such as route53",
    );
  if (!/^[\w.-]{1,255}$/.test(zone.secret))
    throw new InvalidParameterError(
      "expected --secret with the name of a secret that has the provider's variables",
    );
  const resolvers = zone.resolvers.flatMap((list) => list.split(",")).map((each) => each.trim());
  if (!resolvers.every(isResolver))
    throw new InvalidParameterError("expected a resolver such as 192.0.2.53 or 192.0.2.53:5353");
  return { ...zone, provider, resolvers };
}

function isResolver(text: string): boolean {
  return isIP(text) !== 0 || (text !== "" && URL.parse(`dns://${text}`)?.host === text);
}
