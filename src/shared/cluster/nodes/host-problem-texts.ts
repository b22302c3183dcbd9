/** The words for a host's problems, in `weft doctor` and `weft why`. */
import { command } from "../../../base/text/shell-command.ts";
import type { HostProblem } from "../objects/host-problem.ts";

export interface HostProblemTexts {
  readonly isFailing: boolean;
  readonly problem: string;
  /** To be done on the host. It begins in lower case, and has no last full stop. */
  readonly fix: string;
  /** The whole fix as a command, which scripts take from the doctor's JSON. */
  readonly command?: string;
}

const OPENING = {
  ufw: "ufw allow 80,443/tcp",
  firewalld:
    "firewall-cmd --permanent --add-service=http --add-service=https && firewall-cmd --reload",
};

export function textsOf(found: HostProblem): HostProblemTexts {
  switch (found.kind) {
    case "disk":
      return {
        isFailing: found.isFull,
        problem: `the disk of ${found.path} is ${found.isFull ? "full" : "nearly full"}`,
        fix: "run 'docker image prune --force && docker builder prune --force'. That removes untagged images and the build cache. If room is still short, delete data or enlarge the disk: 'docker system df' shows Docker's share",
      };
    case "flows":
      return {
        isFailing: true,
        problem: `conntrack is near its limit of ${found.max} connections: the kernel drops new ones when it is full`,
        fix: `run ${command("sysctl", "-w", `net.netfilter.nf_conntrack_max=${found.max * 4}`)}. Set the same in /etc/sysctl.d`,
      };
    case "forwarding":
      return {
        isFailing: true,
        problem:
          "the host's firewall drops forwarded packets (FORWARD policy DROP), and has no DOCKER-USER chain to accept the mesh's",
        fix: "start the Docker Engine again. If it uses nftables, which has no such chain, run 'iptables -P FORWARD ACCEPT'",
      };
    case "engine-rules":
      return {
        isFailing: true,
        problem:
          "the Docker Engine's own rules are gone, as after 'nft flush ruleset': containers have no way out of the host, and tasks in overlay networks may not start",
        fix: "restart the Docker Engine",
      };
    case "engine-setting":
      return { isFailing: true, problem: found.problem, fix: found.fix };
    case "sctp":
      return {
        isFailing: false,
        problem: "the kernel has no SCTP",
        fix: "run 'modprobe sctp', or install the distribution's full kernel",
      };
    case "firewall":
      return {
        isFailing: false,
        problem: `${found.firewall === "ufw" ? "ufw" : "firewalld's default zone"} does not open the proxy's ${found.ports.map((port) => `${port}/tcp`).join(" and ")}`,
        fix: `run '${OPENING[found.firewall]}'`,
        command: OPENING[found.firewall],
      };
  }
}
