/** Runs lego, which knows the DNS providers, for one order. It gets the account's key, but not the certificate's. */
import { createPrivateKey } from "node:crypto";
import { chown, mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ensureInMemory, removeMemoryDirectory } from "../../base/disk/memory-directory.ts";
import { messageOf } from "../../base/errors.ts";
import { type ProgramInit, type ProgramResult, runProgram } from "../../base/process/program.ts";
import type { DNSChallenge } from "../store/queries/order-conditions.ts";
import { type IssuerAccount, IssuerError, NoLegoError } from "./issuer.ts";
import { legoFailure } from "./lego-failure.ts";

export const LEGO_DIRECTORY = "/run/weft/lego";
/** lego's way to that directory, whose parent only root can enter. */
const HOME = "/proc/self/cwd";
/** Neither Debian nor systemd gives this ID to a user. Other processes of `nobody` could read lego's environment. */
const USER = 65_530;
/** lego has a limit for each provider, and the slowest need an hour. After this time it is killed. */
const ORDER_MS_MAX = 90 * 60_000;
const VERSION_MS_MAX = 30_000;
/** lego gives up an order that the issuer has not signed after this time. Its default is 30 s. */
const SIGNING_SECONDS_MAX = 600;

export interface LegoOrder {
  /** A registered one. */
  readonly account: IssuerAccount;
  /** The certificate request, as PEM. */
  readonly request: string;
  readonly dns: DNSChallenge;
  readonly signal: AbortSignal;
}

/** Resolves with the chain. Rejects with IssuerError, or with the signal's reason. */
export async function runLego(order: LegoOrder): Promise<string> {
  const { account, dns, signal } = order;
  const proxies = Object.entries(process.env).filter(([name]) => /^(https?|no)_proxy$/i.test(name));
  // These variables make lego print its requests.
  const given = [...proxies, ...dns.variables].filter(([name]) => !name.includes("DEBUG"));
  const roots = account.roots && join(HOME, "roots.pem");
  const environment = { ...Object.fromEntries(given), HOME, LEGO_CA_CERTIFICATES: roots };
  try {
    const version = await legoVersion(signal);
    await writeFiles(filesOf(order, version));
    const init = { environment, directory: LEGO_DIRECTORY, deadlineMs: ORDER_MS_MAX, signal };
    const { status, stdout, stderr } = await run(argumentsOf(order, version), init);
    if (status === 0) return await readChain();
    throw legoFailure(
      stdout + stderr,
      given.map(([, value = ""]) => value),
    );
  } catch (error) {
    signal.throwIfAborted();
    throw error instanceof IssuerError
      ? error
      : new IssuerError("challenge", `lego: ${messageOf(error)}`);
  } finally {
    await removeMemoryDirectory(LEGO_DIRECTORY);
  }
}

/** The major version. Debian's 4.9 calls itself "dev". */
export async function legoVersion(signal: AbortSignal): Promise<number> {
  const { status, stdout } = await run(["--version"], { deadlineMs: VERSION_MS_MAX, signal });
  if (status === 0) return Number(/version v?(\d+)/.exec(stdout)?.[1] ?? 4);
  throw new NoLegoError(
    "challenge",
    "the leader cannot run lego: install it on all managers, executable for all users",
  );
}

/** setpriv starts without root, because variables such as LD_PRELOAD apply to it too. */
function run(args: readonly string[], init: ProgramInit): Promise<ProgramResult> {
  const environment = { ...init.environment, PATH: process.env["PATH"] };
  const words = ["--no-new-privs", "--pdeathsig", "KILL", "--", "lego", ...args];
  return runProgram("setpriv", words, { ...init, environment, user: USER });
}

function argumentsOf({ account, dns }: LegoOrder, version: number): readonly string[] {
  const skip = version < 5 ? "--dns.disable-cp" : "--dns.propagation.disable-ans";
  const flags = [
    ...[`--server=${account.directory}`, `--email=${account.email}`, "--accept-tos"],
    ...[`--path=${HOME}`, `--csr=${join(HOME, "request.pem")}`, `--dns=${dns.provider}`],
    `--cert.timeout=${SIGNING_SECONDS_MAX}`,
    ...dns.resolvers.map((resolver) => `--dns.resolvers=${resolver}`),
    ...(dns.skipsCheck ? [skip] : []),
  ];
  // Version 4 demands --eab for an issuer with bindings, although the account exists.
  if (version < 5) return [...flags, "--eab", "run"];
  // Version 5 would wait for the leader's resolver too, which may have cached that the record does not exist.
  return ["run", ...flags, "--dns.propagation.disable-rns"];
}

/** lego finds the account by its key. */
function filesOf({ account, request }: LegoOrder, version: number): Record<string, string> {
  const { email, directory, key, roots = "" } = account;
  const folder = join("accounts", new URL(directory).host.replaceAll(":", "_"), email);
  const keyFile = join(folder, version < 5 ? "keys" : "", `${email}.key`);
  return {
    [join(folder, "account.json")]: JSON.stringify({ email }),
    [keyFile]: createPrivateKey(key).export({ type: "sec1", format: "pem" }).toString(),
    "request.pem": request,
    "roots.pem": roots,
  };
}

async function writeFiles(files: Readonly<Record<string, string>>): Promise<void> {
  // A killed daemon leaves the directory.
  await removeMemoryDirectory(LEGO_DIRECTORY);
  await ensureInMemory(LEGO_DIRECTORY);
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(LEGO_DIRECTORY, name)), { recursive: true });
    await writeFile(join(LEGO_DIRECTORY, name), text, { mode: 0o600 });
  }
  for (const name of [...(await readdir(LEGO_DIRECTORY, { recursive: true })), "."])
    await chown(join(LEGO_DIRECTORY, name), USER, USER);
}

async function readChain(): Promise<string> {
  const folder = join(LEGO_DIRECTORY, "certificates");
  const entries = await readdir(folder, { withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile() && entry.name.endsWith(".crt"));
  const texts = await Promise.all(files.map(({ name }) => readFile(join(folder, name), "utf8")));
  return texts.join("");
}
