/** Tests the daemon's options against this host. A config file from another host may name that host's addresses. */
import { once } from "node:events";
import { statSync } from "node:fs";
import { createServer } from "node:net";
import { parseHost } from "../../daemon/api/server/address.ts";
import type { DaemonOptions } from "../../daemon/daemon.ts";
import { parseListener } from "../../node/keeper/dns/name-sets.ts";
import { type Finding, fail, warn } from "./finding.ts";

type Settings = Pick<DaemonOptions, "hosts" | "metricsAddr" | "zone" | "dataDir">;

/** The problems of options that are valid by themselves. */
export async function probeConfig(settings: Settings, file: string): Promise<Finding[]> {
  const { hosts, metricsAddr, zone, dataDir } = settings;
  const ofAPI = hosts.map(parseHost).map((one) => (one.kind === "tcp" ? one.host : undefined));
  const ofDNS = (zone?.listen ?? []).map((one) => parseListener(one)?.address);
  const listeners = [
    { key: "host", addresses: ofAPI, finding: fail },
    { key: "metrics-addr", addresses: [metricsAddr?.host], finding: fail },
    // The DNS server waits for its address.
    { key: "dns-listen", addresses: ofDNS, finding: warn },
  ];
  const findings: Finding[] = [];
  for (const { key, addresses, finding } of listeners) {
    for (const address of addresses) {
      if (address === undefined || (await canListenAt(address))) continue;
      const found = `${key} names ${address}, which is no address of this host`;
      findings.push(finding("config", found, `correct ${file}. 'ip address' lists the addresses`));
    }
  }
  if (canBeDirectory(dataDir)) return findings;
  return [...findings, fail("config", `data-dir ${dataDir} is no directory`, `correct ${file}`)];
}

async function canListenAt(host: string): Promise<boolean> {
  const server = createServer().listen({ host, port: 0 });
  try {
    await once(server, "listening");
    return true;
  } catch {
    return false;
  } finally {
    server.close();
  }
}

/** The daemon makes a directory that is missing. */
function canBeDirectory(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT";
  }
}
