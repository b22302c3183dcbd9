/** The answer of `/weft/floating`. Other answers have its entries too. */

export interface FloatingAnswer {
  readonly Addresses: readonly FloatingAddressAnswer[];
}

export interface FloatingAddressAnswer {
  readonly Address: string;
  /** Absent while no node holds the address. */
  readonly Holder?: FloatingNodeAnswer;
  /** The other nodes that can hold it, the next holder first. */
  readonly Standby: readonly FloatingNodeAnswer[];
  /** The names of the services with this address. */
  readonly Services: readonly string[];
}

export interface FloatingNodeAnswer {
  readonly ID: string;
  readonly Hostname: string;
  /** Present if the node does not serve all ports of the services. A node that serves more comes first. */
  readonly Unserved?: { readonly Ports: number; readonly Reason: string };
}
