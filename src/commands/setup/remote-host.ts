/** The commands that `weft setup` runs on a host. docs/start/by-hand.md and docs/operate/upgrades.md have the same ones. */
import { createReadStream } from "node:fs";
import { recordOf } from "../../base/data/decode.ts";
import { UnavailableError } from "../../base/errors.ts";
import { type EncryptionAnswer } from "../../daemon/api/weft/mesh/encryption.ts";
import { explainJoinFailure } from "../../shared/certificates/join-failure.ts";
import type { Finding } from "../doctor/finding.ts";
import { stepLines, unencryptedLine } from "./encryption-lines.ts";
import type { EncryptionChoice } from "./encryption-plan.ts";
import type { Package } from "./packages.ts";
import type { Role } from "./plan.ts";
import { quoted, type Ssh } from "./ssh.ts";
import {
  DOCKER,
  IS_DAEMON_STALE,
  MEMBERSHIP_SCRIPT,
  type Membership,
  parseMembership,
  parseSurvey,
  SURVEY_SCRIPT,
  type Survey,
  UPLOAD,
} from "./survey.ts";

export interface RemoteHost {
  readonly destination: string;
  logIn(): Promise<unknown>;
  survey(): Promise<Survey>;
  membership(): Promise<Membership>;
  /** Prepares the settings of an Engine that is about to be installed. */
  rotateLogs(): Promise<unknown>;
  upload(target: Package): Promise<unknown>;
  /** Resolves with false if another package manager is at work. */
  install(target: Package): Promise<boolean>;
  /** Starts the installed daemon, unless it runs already. */
  start(): Promise<unknown>;
  switchSocket(): Promise<unknown>;
  init(address: string): Promise<unknown>;
  /** Resolves with the lines that name the networks which stay unencrypted, and the steps for them. */
  switchEncryption(choice: EncryptionChoice): Promise<readonly string[]>;
  joinToken(role: Role): Promise<string>;
  join(address: string, manager: string, token: string): Promise<unknown>;
  promote(nodeID: string): Promise<unknown>;
  /** Resolves with a line that names the file. */
  backUp(): Promise<string>;
  unlockKey(): Promise<string>;
  unlock(key: string): Promise<unknown>;
  doctor(): Promise<readonly Finding[]>;
}

/**
 * dpkg completes an interrupted installation. A failure of it or of the update counts only if the installation fails too.
 * Some cloud images turn recommendations off, which include HAProxy and Docker's CLI. needrestart could restart the Engine.
 */
const APT = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
dpkg --force-confold --configure -a || true
lists=$(apt-get -q update 2>&1) || { echo "$lists"; case $lists in *'Could not get lock'*) exit 1 ;; esac; }
apt-get -qy -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold install --reinstall --fix-broken --no-remove --install-recommends "$file"`;
/** dnf waits for its lock by itself. */
const DNF = `if rpm -q "$(rpm -qp "$file")"; then dnf -y reinstall "$file"; else dnf -y install "$file"; fi`;

/**
 * By default the Engine's logs grow until the disk is full. Settings that the host already has stay as they are. The Engine
 * would not start with a log option both in its file and in its flags.
 */
const ROTATE_LOGS = `file=/etc/docker/daemon.json
if [ ! -e $file ] && [ ! -L $file ] && ! grep -rqs -e --log- /etc/default/docker /etc/systemd/system/docker.service*; then
  mkdir -p /etc/docker
  echo '{ "log-driver": "json-file", "log-opts": { "max-size": "10m", "max-file": "3" } }' >$file.new
  sync $file.new
  mv $file.new $file
fi`;

/** The unit itself waits without a limit for a daemon that hangs. Without the sync, a power cut could undo the installation. */
const START = `if ${IS_DAEMON_STALE} || ! systemctl -q is-active weft; then
  systemctl daemon-reload
  systemctl -q enable --now weft-keeper
  systemctl -q enable weft
  timeout 300 systemctl restart weft || {
    [ $? != 124 ] || echo "the daemon did not start within 5 minutes. 'systemctl list-jobs' shows what it waits for" >&2
    journalctl -q -n 10 -u weft >&2
    exit 1
  }
fi
sync -f /etc /usr /var/lib`;

export function remoteHost(ssh: Ssh): RemoteHost {
  const { destination } = ssh;
  return {
    destination,
    logIn: () => ssh.script("true"),
    survey: async () => parseSurvey(destination, await ssh.script(SURVEY_SCRIPT)),
    membership: async () => parseMembership(await ssh.script(MEMBERSHIP_SCRIPT)),
    rotateLogs: () => ssh.script(ROTATE_LOGS),
    upload: (target) => upload(ssh, target),
    install: (target) => install(ssh, target),
    start: () => ssh.script(START),
    switchSocket: () => ssh.script("weft docker-socket cluster"),
    init: (address) => ssh.script(`${DOCKER} swarm init --advertise-addr ${quoted(address)}`),
    switchEncryption: (choice) => switchEncryption(ssh, choice),
    joinToken: (role) => ssh.script(`${DOCKER} swarm join-token -q ${role}`),
    join: (address, manager, token) => join(ssh, address, manager, token),
    promote: (nodeID) => ssh.script(`${DOCKER} node promote -- ${quoted(nodeID)}`),
    backUp: () => ssh.script('weft backup "/root/cluster-$(date -u +%Y%m%d-%H%M%S).backup"'),
    unlockKey: () => ssh.script(`${DOCKER} swarm unlock-key -q`),
    // echo is built into the shell, so no process has the key as an argument.
    unlock: (key) => ssh.script(`echo ${quoted(key)} | ${DOCKER} swarm unlock`),
    // The doctor's status is 1 after a finding too, so only a missing output is a failure.
    doctor: async () =>
      JSON.parse(await ssh.script("weft doctor --format json | grep .")) as Finding[],
  };
}

async function switchEncryption(ssh: Ssh, choice: EncryptionChoice): Promise<readonly string[]> {
  const output = await ssh.script(`weft encryption ${choice} --format json`);
  const { Setting } = JSON.parse(output) as EncryptionAnswer;
  if (Setting === undefined) return [];
  return [
    ...(Setting.Unencrypted.length > 0 ? [unencryptedLine(Setting)] : []),
    ...stepLines(Setting),
  ];
}

function pathOf({ format }: Package): string {
  return `${UPLOAD}.${format}`;
}

/** The installation of an interrupted run may still read the earlier file. */
async function upload(ssh: Ssh, target: Package): Promise<void> {
  const path = pathOf(target);
  await ssh.run(["dd", "bs=1M", "status=none", `of=${path}.part`], createReadStream(target.file));
  await ssh.script(`mv ${path}.part ${path}`);
}

/** The output is collected on the host, so that the package manager finishes its work if the connection ends. */
async function install(ssh: Ssh, target: Package): Promise<boolean> {
  const result = await ssh.script(`file=${pathOf(target)}
output=$(exec 2>&1; ${target.format === "deb" ? APT : DNF}) || case $output in
  *'Could not get lock'*) echo busy ;;
  *) printf '%s\\n' "$output" | tail -n 20 >&2; exit 1 ;;
esac`);
  if (result === "busy") return false;
  await ssh.script(`rm -f ${pathOf(target)}`);
  return true;
}

/** Sends the request of `docker swarm join`. That command takes the token only as an argument, which all users can see. */
async function join(ssh: Ssh, address: string, manager: string, token: string): Promise<void> {
  const body = JSON.stringify({
    ListenAddr: "0.0.0.0:2377",
    AdvertiseAddr: address,
    RemoteAddrs: [manager],
    JoinToken: token,
  });
  const head = `POST /swarm/join HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}`;
  const answer = await ssh.run(
    [...DOCKER.split(" "), "system", "dial-stdio"],
    `${head}\r\n\r\n${body}`,
  );
  if (/^HTTP\S+ 200 /.test(answer)) return;
  const { message } = recordOf(JSON.parse(answer.split("\r\n\r\n")[1] ?? "{}"));
  throw new UnavailableError(
    typeof message === "string"
      ? explainJoinFailure(message, manager)
      : "the daemon did not answer",
  );
}
