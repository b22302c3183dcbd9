/** Advice for each key of the Compose specification that stacks lack. */

export interface Advice {
  /**
   * `unconverted`: the stack lacks something that the file asks for. `note`: the stack does it in another way. `cli note`:
   * a note that holds for `docker stack deploy`, but not for `weft deploy`.
   */
  readonly kind: "unconverted" | "note" | "cli note";
  readonly text: string;
}

/** Keys that change nothing in a running container. */
export const NEEDLESS_KEYS = ["app_protocol", "attach", "develop", "expose", "pull_refresh_after"];

const ADVICE: Readonly<Record<string, string>> = {
  annotations: "Services have no annotations. Use labels",
  "blkio_config cpu_rt_period cpu_rt_runtime cpu_shares cpuset mem_swappiness memswap_limit oom_kill_disable storage_opt":
    "A stack limits only CPU time, memory and processes. Use cpus, mem_limit and pids_limit",
  "cpu_count cpu_percent cpu_period cpu_quota": "Write the limit as cpus, such as 0.5",
  "cgroup cgroup_parent userns_mode":
    "Tasks use their Engine's default. Set it in the nodes' daemon.json",
  device_cgroup_rules: "Name the devices or their directory under devices",
  dns_opt: "Tasks use their Engine's options. Set dns-opts in the nodes' daemon.json",
  domainname: "Write the full name as hostname",
  external_links: "Join an external network of that service, and use its name there",
  group_add: "A stack sets one group only. Write it as user: UID:GID",
  "gw_priority interface_name priority":
    "A task's interfaces follow the networks' names. Rename the networks to change their order",
  "ipv4_address ipv6_address link_local_ips mac_address":
    "Tasks have no fixed addresses. Use the service's name, or an alias",
  "aux_addresses enable_ipv4 enable_ipv6 gateway ip_range":
    "A stack sets only a network's IPv4 subnet. Make the network with 'docker network create --driver overlay', and declare it external",
  models: "Run the model as a service, and pass its address in environment",
  "post_start pre_stop": "Services have no hooks. Run the command in the entrypoint",
  pre_start: "Make it a service, and wait for it with service_completed_successfully",
  recursive: "The mount includes the mounts below its source. Mount a directory without any",
  runtime: "Tasks use their Engine's default runtime. For NVIDIA's GPUs, write gpus: all",
  use_api_socket: "Mount /var/run/docker.sock, and pass the registry's credentials as a secret",
  uts: 'Write hostname: "{{.Node.Hostname}}" to get the node\'s name',
  volumes_from: "Name the volumes in both services",
};

export function adviceFor(key: string): Advice {
  const [, text = "Stack files have no such setting. Remove it"] =
    Object.entries(ADVICE).find(([keys]) => keys.split(" ").includes(key)) ?? [];
  return { kind: "unconverted", text };
}
