/** Networks of the swarm, users' own containers in them, and another ingress network. */
import { CREATE, PAUSE, RESUME, RUN, SHAPE, SLEEP, type Step, step } from "./step.ts";

export const NETWORKS: readonly Step[] = [
  step(`${CREATE} lan`),
  step(`${CREATE} lan`),
  step("network create lan"),
  step(
    `${CREATE} --attachable --internal --subnet 10.99.0.0/24 --gateway 10.99.0.254 --ip-range 10.99.0.128/25 --opt com.docker.network.driver.mtu=1400 --label a=b own`,
  ),
  step(`${CREATE} --subnet 10.77.0.0/33 bad`),
  step(`${CREATE} --ipam-driver nope bad`),
  step(`${CREATE} --scope local bad`),
  step(`${CREATE} --ingress bad`),
  step(`${CREATE} --ingress --attachable bad`),
  step(`${CREATE} host`),
  step(`${CREATE} ingress`),
  step(`${CREATE} _bad`),
  step("network create --ingress bad"),
  step("network create -d nope --scope swarm bad"),
  step("network inspect lan", { ...SHAPE, until: /"Subnet"/ }),
  step([
    "network",
    "inspect",
    "own",
    "--format",
    "{{json .IPAM}} {{.Internal}} {{.Attachable}} {{.Scope}} {{.Driver}} {{json .Labels}}",
  ]),
  step("network inspect none-such"),
  step("network ls --filter driver=overlay --format {{.Name}}"),
  step(["network", "ls", "--filter", "label=a=b", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"]),
  step("network ls --filter foo=bar"),
  step("network ls --filter type=foo"),
  step("network ls --filter dangling=foo"),
  PAUSE,
  step(`${RUN} --name front --network lan --network name=own,alias=www ${SLEEP}`),
  step(["service", "inspect", "front", "--format", "{{len .Endpoint.VirtualIPs}}"], {
    until: /2/,
  }),
  step(`${RUN} --name robin --network lan --endpoint-mode dnsrr ${SLEEP}`),
  step([
    "service",
    "inspect",
    "robin",
    "--format",
    "{{.Endpoint.Spec.Mode}} {{len .Endpoint.VirtualIPs}}",
  ]),
  step(`${RUN} --name bad --network lan --endpoint-mode dnsrr --publish 8090:80 ${SLEEP}`),
  step(`${RUN} --name bad --network none-such ${SLEEP}`),
  step(`${RUN} --name bad --network ingress ${SLEEP}`),
  step("network rm own"),
  step("service update --detach --network-add lan front"),
  step("service update --detach --network-rm none-such front"),
  step("service update --detach --network-rm own front"),
  step(["service", "inspect", "front", "--format", "{{len .Endpoint.VirtualIPs}}"], {
    until: /1/,
  }),
  step("service rm front robin", { silent: true }),
  RESUME,
  step("run --detach --name mine busybox sleep 10000", { silent: true }),
  step("network connect lan mine"),
  step("network connect none-such mine"),
  step("network connect own none-such"),
  step("network connect own mine"),
  step("network connect own mine"),
  step(["inspect", "mine", "--format", '{{(index .NetworkSettings.Networks "own").IPPrefixLen}}']),
  step(["inspect", "mine", "--format", "{{json .NetworkSettings.Networks}}"], SHAPE),
  step("ps --filter network=own --filter name=mine --format {{.Names}}"),
  step("ps --filter network=lan --filter name=mine --format {{.Names}}"),
  step("network disconnect own mine"),
  step("network disconnect none-such mine"),
  step("rm --force mine"),
  step("network rm own", { until: /^own$/m }),
  step("network rm lan", { until: /^lan$/m }),
  step("network rm none-such"),
  step(`${CREATE} --opt encrypted --label gone hidden`),
  step("network prune --force --filter label=gone", { silent: true }),
  step(`${CREATE} --label tidy idle`, { silent: true }),
  step("network prune --force --filter label=tidy"),
  step("network prune --force --filter foo=bar"),
  step("network ls --filter scope=swarm --format {{.Name}}", { until: /^ingress\n$/ }),
  step("network inspect ingress", SHAPE),
  step("network rm ingress", { stdin: "y\n" }),
  step(`${RUN} --name bad --publish 8090:80 ${SLEEP}`),
  step(`${CREATE} --ingress --subnet 10.11.0.0/16 --gateway 10.11.0.2 my-ingress`),
  step(`${CREATE} --ingress bad`),
  step(["network", "inspect", "my-ingress", "--format", "{{json .IPAM.Config}} {{.Ingress}}"]),
];

/**
 * The managers send an event when a network is created, and another when it is allocated. The last one follows later
 * than the answer to `network rm`.
 */
const LAST_EVENTS = { lan: /remove/, own: /remove/, "my-ingress": /update/ };

export const NETWORK_EVENTS: readonly Step[] = Object.entries(LAST_EVENTS).map(([network, last]) =>
  step(
    [
      ..."events --since 0 --until 0s --filter type=network --filter scope=swarm".split(" "),
      ...["--filter", `network=${network}`, "--format", "{{.Action}} {{.Actor.Attributes.name}}"],
    ],
    { until: last },
  ),
);
