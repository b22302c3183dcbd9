/** The names, addresses and ports that the stacks and their clients agree on. */
import { join } from "node:path";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { lanAddress } from "../../../src/lab/lan.ts";

/** The programs of tasks and clients. Containers mount the directory at the same path. */
export const PROGRAMS = join(REPOSITORY, "test/soak/programs");
/** `scripts/setup.sh` installs it. */
export const TRAEFIK = join(REPOSITORY, ".weft-lab/proxies/bin/traefik");

/** The lab's client. */
export const CLIENT = lanAddress(200).ipv4;
/** A second address of that machine, which no `weft.publish.allow` names. */
export const STRANGER = lanAddress(201).ipv4;
/** The client, the nodes and the floating addresses. */
export const ALLOWED = `${CLIENT},${lanAddress(0).ipv4}/25`;

/** The node label `zone` of each node. */
export const ZONES: Readonly<Record<string, string>> = { n1: "east", n2: "east", n3: "west" };

/** The networks that outlive the stacks. The clients in containers are in the first one. */
export const FRONT = "front";
export const BACK = "back";

export const DOMAIN = "soak.test";
export const RECORDER_PORT = 7100;
export const DATABASE_PORT = 5432;
export const TRAEFIK_PORT = 8000;
/** Each drawn service listens here, and none publishes it. */
export const PRIVATE_PORT = 7000;
export const PASSWORD = "of-the-lab";
/** Weft's proxy has routes with options for this name. They lead to Traefik's `/ping`. */
export const EDGE_NAME = `edge.${DOMAIN}`;
/** This name leads there too, with a certificate from the issuer. */
export const SECURE_NAME = `secure.${DOMAIN}`;
