/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Values from the daemon. layout.ts encodes them. */

struct mesh {
	__u32 tunnel;		/* index of the VXLAN device */
	/* If conntrack would keep a UDP flow for fewer jiffies than this, it gets the packet to renew the timeout. */
	__u32 fresh_udp;
	__u32 fresh_young_udp;	/* for a new flow, which conntrack keeps for a shorter time */
	__u32 reset;		/* RESET_BY_CLIENT_MS in jiffies */
	__u32 awaiting;		/* conntrack's timeout in jiffies while it waits for an acknowledgement */
	__be32 subnet[4];	/* the tasks' subnet; an IPv4 one is in the first word */
	__be32 mask[4];
	__be32 subnet6[4];
	__be32 mask6[4];
	struct mac address;	/* this node's MAC address in the tunnel */
	/* For tunnel.h. */
	__be16 port;		/* the tunnel's UDP port */
	__be32 host;		/* this node's address in the underlay */
	__be32 vni;		/* as in the packets */
	/* The source ports of tunnel packets: the first one, and their number. */
	__u16 first_port;
	__u16 ports;
	/* Whether the host has routing rules by packet mark. Only its hooks know which mark a packet gets. */
	__u32 routes_by_mark;
};
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct mesh);
} mesh SEC(".maps");

static __always_inline int is_within(const __be32 *address, const __be32 *subnet, const __be32 *mask, int words)
{
	__be32 differs = 0;
	for (int word = 0; word < words; word++)
		differs |= (address[word] & mask[word]) ^ subnet[word];
	return differs == 0;
}

/* Whether an address is in the tasks' subnet. */
static __always_inline int is_of_mesh(const __be32 *address, int family, const struct mesh *here)
{
	return family == AF_INET ? is_within(address, here->subnet, here->mask, 1) :
				   is_within(address, here->subnet6, here->mask6, 4);
}
