/** Each certificate is issued once, and all nodes serve it. */

import { securedHostsIn } from "../../../../src/manager/store/queries/route-certificates.ts";
import {
  acmeAccountIn,
  hostRecordsIn,
} from "../../../../src/manager/store/records/acme-records.ts";
import type { Cluster } from "../cluster.ts";
import { issuerOf } from "../edges/issuer.ts";
import { ELSEWHERE, LIFE_MS } from "../operations/sites.ts";
import { type Check, Violation } from "./check.ts";

/** A certificate's times are whole seconds. */
const ROUNDING_MS = 1_000;

export function certificates(cluster: Cluster): Check {
  const { orders } = issuerOf(cluster.world);
  /** A leader with a wrong clock renews early. */
  let hasClockStepped = false;
  return {
    name: "certificates",
    always() {
      hasClockStepped ||= cluster.nodes.some(({ host }) => host.wallClockOffsetMs !== 0);
      const lastMs = new Map<string, number>();
      for (const { host, atMs, status } of hasClockStepped ? [] : orders) {
        if (status !== "valid") continue;
        if (atMs < (lastMs.get(host) ?? 0) + LIFE_MS / 2 - ROUNDING_MS)
          throw new Violation(`${host} got a second certificate before its renewal was due`);
        lastMs.set(host, atMs);
      }
    },
    settled() {
      const { objects, leader, nodes } = cluster;
      if (objects === undefined || leader === undefined || !acmeAccountIn(objects))
        return undefined;
      for (const host of securedHostsIn(objects).keys()) {
        if (host === ELSEWHERE) continue;
        const { issued } = hostRecordsIn(objects).get(host) ?? {};
        if (issued === undefined || issued.notAfterMs <= leader.host.timeOfDay)
          return `${host} has no valid certificate`;
        const lacking = nodes.find(
          ({ proxy }) => !proxy.view?.tls?.certificates.some(({ pem }) => pem === issued.pem),
        );
        if (lacking !== undefined) return `${lacking.name} lacks the certificate of ${host}`;
      }
      return undefined;
    },
  };
}
