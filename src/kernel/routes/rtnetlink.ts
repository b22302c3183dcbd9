/** Constants of rtnetlink, from linux/rtnetlink.h, if_link.h, if_addr.h, neighbour.h, fib_rules.h, netconf.h and nexthop.h. */

/** The type of each object's RTM_NEW message, and the size of the structure before the attributes. */
export const OBJECTS = {
  link: { type: 16, structureBytes: 16 },
  address: { type: 20, structureBytes: 8 },
  route: { type: 24, structureBytes: 12 },
  neighbour: { type: 28, structureBytes: 12 },
  rule: { type: 32, structureBytes: 12 },
  netconf: { type: 80, structureBytes: 4 },
  nexthop: { type: 104, structureBytes: 8 },
} as const;
export type ObjectName = keyof typeof OBJECTS;
/** Added to the type of RTM_NEW. */
export const RTM_DEL = 1;
export const RTM_GET = 2;

export const IFF_UP = 1;
export const IFF_LOOPBACK = 0x8;
export const IFF_RUNNING = 0x40;
export const IFLA_ADDRESS = 1;
export const IFLA_IFNAME = 3;
export const IFLA_MTU = 4;
export const IFLA_MASTER = 10;
export const IFLA_PROTINFO = 12;
export const IFLA_LINKINFO = 18;
export const IFLA_NET_NS_FD = 28;
export const IFLA_EXT_MASK = 29;
export const IFLA_LINK_NETNSID = 37;
export const IFLA_INFO_KIND = 1;
export const IFLA_INFO_DATA = 2;
export const IFLA_INFO_SLAVE_KIND = 4;
export const IFLA_INFO_SLAVE_DATA = 5;
export const IFLA_VXLAN_ID = 1;
export const IFLA_VXLAN_LOCAL = 4;
export const IFLA_VXLAN_TTL = 5;
export const IFLA_VXLAN_LEARNING = 7;
export const IFLA_VXLAN_PROXY = 11;
export const IFLA_VXLAN_PORT = 15;
export const IFLA_VXLAN_LOCAL6 = 17;
export const IFLA_BR_MCAST_SNOOPING = 23;
export const IFLA_BRPORT_LEARNING = 8;
export const IFLA_BRPORT_UNICAST_FLOOD = 9;
export const VETH_INFO_PEER = 1;

export const ADDRESS_SCOPES = { link: 253, host: 254 } as const;
export const IFA_ADDRESS = 1;
export const IFA_LOCAL = 2;
export const IFA_LABEL = 3;

export const RT_TABLE_MAIN = 254;
export const RT_TABLE_LOCAL = 255;
export const RTM_F_CLONED = 0x200;
export const RTN_UNICAST = 1;
export const RTA_DST = 1;
export const RTA_SRC = 2;
export const RTA_OIF = 4;
export const RTA_GATEWAY = 5;
export const RTA_METRICS = 8;
export const RTA_MULTIPATH = 9;
export const RTA_TABLE = 15;
export const RTA_IP_PROTO = 27;
export const RTA_DPORT = 29;
export const RTA_NH_ID = 30;
export const RTAX_LOCK = 1;
export const RTAX_MTU = 2;

export const NHA_ID = 1;
export const NHA_GROUP = 2;
export const NHA_OIF = 5;

export const FIB_RULE_INVERT = 2;
export const FRA_SRC = 2;
export const FRA_GOTO = 4;
export const FRA_PRIORITY = 6;
export const FRA_FWMARK = 10;
export const FRA_TABLE = 15;
export const FRA_FWMASK = 16;
export const FRA_PROTOCOL = 21;

export const NDA_DST = 1;
export const NDA_LLADDR = 2;
export const NDA_MASTER = 9;
export const NUD_NOARP = 0x40;
export const NUD_PERMANENT = 0x80;
