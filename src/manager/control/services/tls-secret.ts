/** Checks the secret that an update names in `weft.http.tls`. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import { httpRoutesOf, keyIn } from "../../../shared/cluster/routes/http-labels.ts";
import { sameValue } from "../../../shared/cluster/same-value.ts";
import { secretProblemText } from "../../causes/routes/certificate-causes.ts";
import { certificateInSecret, tlsSecretOf } from "../../store/queries/route-certificates.ts";
import type { Snapshot } from "../../store/store.ts";

/**
 * Refuses an update that names a missing secret. A mistyped name would end the renewals of the present certificate. A
 * service without HTTPS may get its secret later.
 */
export function checkTLSSecret(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: Service | undefined,
): void {
  if (stored === undefined) return;
  for (const route of httpRoutesOf(spec)) {
    const { name, tls } = route;
    const before = httpRoutesOf(stored.spec).find((old) => old.name === name)?.tls ?? "off";
    if (before === "off" || typeof tls !== "object" || sameValue(before, tls)) continue;
    const key = keyIn(route, LABELS.httpTLS);
    const secret = tlsSecretOf(snapshot, { service: { ...stored, spec }, ...tls });
    if (secret === undefined) {
      throw new InvalidParameterError(
        `label ${key}: the secret ${tls.secret} does not exist. Create it first, or write auto or off`,
      );
    }
    const found = certificateInSecret(secret.spec);
    if (typeof found !== "string") continue;
    const { reason, fix } = secretProblemText(secret.spec.name, found);
    throw new InvalidParameterError(`label ${key}: ${reason}. ${fix}`);
  }
}
