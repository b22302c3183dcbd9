/** The body of `POST /networks/create` (api/types/network: NetworkCreateRequest). */
import {
  type Decoded,
  flag,
  labels,
  list,
  optional,
  required,
  struct,
  text,
} from "../../../shared/cluster/objects/schema.ts";

/** A requested subnet. Fields that the driver should choose are empty. */
const ipamConfig = struct("network.IPAMConfig", {
  subnet: required("Subnet", text, ""),
  ipRange: required("IPRange", text, ""),
  gateway: required("Gateway", text, ""),
  auxAddresses: required("AuxiliaryAddresses", labels, {}),
});
export type RequestedIPAMConfig = Decoded<typeof ipamConfig>;

const ipam = struct("network.IPAM", {
  driver: required("Driver", text, ""),
  options: required("Options", labels, {}),
  config: required("Config", list(ipamConfig), []),
});

export const networkCreateRequest = struct("types.NetworkCreateRequest", {
  name: required("Name", text, ""),
  driver: required("Driver", text, ""),
  scope: required("Scope", text, ""),
  internal: required("Internal", flag, false),
  attachable: required("Attachable", flag, false),
  ingress: required("Ingress", flag, false),
  configOnly: required("ConfigOnly", flag, false),
  configFrom: required(
    "ConfigFrom",
    struct("network.ConfigReference", {
      network: required("Network", text, ""),
    }),
    { network: "" },
  ),
  enableIPv4: optional("EnableIPv4", flag),
  enableIPv6: required("EnableIPv6", flag, false),
  ipam: required("IPAM", ipam, { driver: "", options: {}, config: [] }),
  options: required("Options", labels, {}),
  labels: required("Labels", labels, {}),
});
export type NetworkCreateRequest = Decoded<typeof networkCreateRequest>;
