/** Chooses the secrets of a project that belong in the cluster. Pure. */
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { plainOf } from "../../shared/cluster/labels/label.ts";
import { LABELS, labelAt } from "../../shared/cluster/labels/label-table.ts";

/** The names in the labels of routes. A route finds its secret by the key or by the name. */
export function routeSecretsOf(project: Json): readonly string[] {
  return servicesOf(project)
    .flatMap(({ deploy }) => Object.entries(recordOf(recordOf(deploy)["labels"])))
    .filter(([key]) =>
      [LABELS.httpAuth.name, LABELS.httpTLS.name].includes(labelAt(key)?.name ?? ""),
    )
    .map(([, value]) => plainOf(stringOf(value) ?? ""))
    .filter((name) => !["", "auto", "off"].includes(name));
}

/** Keeps the secrets that a service mounts or a route names, and so none that only a build uses. */
export function withUsedSecrets(project: Json, declared: Json, stack: string): Json {
  const mounted = servicesOf(project)
    .flatMap(({ secrets }) => listOf(secrets))
    .map((reference) => recordOf(reference)["source"]);
  const ofRoutes = routeSecretsOf(project);
  const used = Object.entries(declared).filter(
    ([key, secret]) =>
      mounted.includes(key) ||
      [key, `${stack}_${key}`, recordOf(secret)["name"]].some((it) =>
        ofRoutes.includes(String(it)),
      ),
  );
  return { ...project, secrets: Object.fromEntries(used) };
}

function servicesOf(project: Json): readonly Json[] {
  return Object.values(recordOf(project["services"])).map(recordOf);
}
