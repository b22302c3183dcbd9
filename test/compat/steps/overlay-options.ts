/** Further options of overlay networks. */
import { CREATE, type Step, step } from "./step.ts";

export const OVERLAY_OPTIONS: readonly Step[] = [
  step(
    `${CREATE} --subnet 10.55.0.0/24 --aux-address printer=10.55.0.5 --aux-address nas=10.55.0.6 office`,
  ),
  step(["network", "inspect", "office", "--format", "{{json .IPAM}}"], { until: /Gateway/ }),
  step(`${CREATE} --subnet 10.56.0.0/24 --aux-address printer=10.57.0.5 bad`),
  step(
    `${CREATE} --opt com.docker.network.bridge.name=br7 --opt com.docker.network.nonsense=x tuned`,
  ),
  step("network rm office"),
  step("network rm tuned"),
];
