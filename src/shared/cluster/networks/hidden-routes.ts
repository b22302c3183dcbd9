/** Overlay subnets that hide a network of the host from their tasks. `weft doctor` and `weft why` name them. Pure. */
import { subnetsOverlap } from "./subnet-overlap.ts";

export interface OverlaySubnet {
  /** The overlay network's name. */
  readonly network: string;
  readonly subnet: string;
}

export interface HiddenRoute extends OverlaySubnet {
  readonly route: string;
}

/** At most one for each subnet. */
export function hiddenRoutes(
  subnets: readonly OverlaySubnet[],
  routes: readonly string[],
): readonly HiddenRoute[] {
  return subnets.flatMap((overlay) => {
    const route = routes.find((one) => subnetsOverlap(one, overlay.subnet));
    return route === undefined ? [] : { ...overlay, route };
  });
}

export function hiddenRouteText({ network, subnet, route }: HiddenRoute): string {
  return `the subnet ${subnet} of the network ${network} overlaps the host's route to ${route}, so its tasks reach no outside server at the common addresses`;
}
