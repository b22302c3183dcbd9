/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Adds and removes the headers of VXLAN (RFC 7348) at the host's links. So packets skip the VXLAN device, and the host's
 * hooks and rules for its packets. The other node may use only the device.
 *
 * The device handles the rest: IPv6, ICMP, fragments, and most arriving packets that the kernel has combined from many. A
 * firewall may block only those. So the daemon tests the tunnel, and turns the programs' part off if a peer does not answer.
 */
#include "route-cache.h"

enum { ECN = 0x03, ECN_CE = 0x03, ECN_ECT_0 = 0x02 };
enum { TTL = 64, IP_LENGTH_MAX = 0xffff };
/* Linux accepts no smaller MTU for a path. So shorter packets are not fragmented, and their IDs may repeat. */
enum { MTU_MIN = 552 };
/* Describes the headers to the kernel and the network card, which compute checksums and cut large packets into segments. */
#define AS_VXLAN                                                                                    \
	(BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP | BPF_F_ADJ_ROOM_ENCAP_L2_ETH | \
	 BPF_F_ADJ_ROOM_ENCAP_L2(ETHERNET_HEADER) | BPF_F_ADJ_ROOM_FIXED_GSO)
/* The bit for a valid VNI. */
#define VXLAN_FLAGS bpf_htonl(0x08000000)

/* The headers of a tunnel packet between its two link headers. */
struct outer {
	struct ipv4 ip;
	__be16 from;
	__be16 to;
	__be16 length;
	__u16 check;
	__be32 flags;
	__be32 vni;
};
/* What the tunnel adds to a packet. */
enum { TUNNEL_HEADERS = sizeof(struct outer) + ETHERNET_HEADER };

/* The parts of a tunnel packet, from the start of its data. One structure for all would be read byte by byte. */
#define OUTER(data) ((struct outer *)((void *)(data) + ETHERNET_HEADER))
#define INNER(data) ((struct ethernet *)((void *)(data) + TUNNEL_HEADERS))
#define INNER_IP(data) ((struct ipv4 *)((void *)(data) + TUNNEL_HEADERS + ETHERNET_HEADER))

/*
 * When a combined packet arrived last, in jiffies. If the device handles it, it gets the flow's next packets too, which would
 * overtake it otherwise. Flows differ by the source port of their tunnel packets.
 */
enum { BULK_SLOTS = 1 << 12, BULK_JIFFIES = 32 };
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, BULK_SLOTS);
	__type(key, __u32);
	__type(value, __u64);
} bulk SEC(".maps");

/* The daemon tests the tunnel with datagrams to this port (node/agent/tunnel/datagram-probe.ts). Firewalls have to see them. */
enum { TEST_PORT = 1 };

/* TCP or UDP over IPv4 without options, not fragmented. `end`: of the packet's data. */
static __always_inline int is_plain(const struct ipv4 *ip, const void *end)
{
	const __be16 *ports = (const void *)(ip + 1);
	if ((const void *)(ports + 2) > end || ip->version_and_length != 0x45 || (ip->fragment & bpf_htons(0x3fff)))
		return 0;
	return ip->protocol == IPPROTO_TCP || (ip->protocol == IPPROTO_UDP && ports[1] != bpf_htons(TEST_PORT));
}

/* This node's end of the tunnels. */
struct underlay {
	__be32 host;		/* this node's address */
	__be16 port;		/* the tunnels' UDP port */
	/* The source ports of tunnel packets: the first one, and their number. */
	__u16 first_port;
	__u16 ports;
	__u16 unused;
};

/* Sends a packet through a tunnel to `host`. Returns NEXT if the device has to do it. The packet is unchanged then. */
static __always_inline int add_headers(struct __sk_buff *skb, const struct underlay *here, __be32 host, __be32 vni)
{
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	struct ipv4 *ip = data + ETHERNET_HEADER;
	if ((void *)(ip + 1) > end || skb->mark || !is_plain(ip, end))
		return NEXT;
	__u32 length = bpf_ntohs(ip->length) + TUNNEL_HEADERS, on_wire = length;
	if (skb->gso_size) {
		struct transport *tcp = (void *)(ip + 1);
		if ((void *)(tcp + 1) > end || ip->protocol != IPPROTO_TCP || skb->len > IP_LENGTH_MAX - TUNNEL_HEADERS)
			return NEXT;
		on_wire = TUNNEL_HEADERS + sizeof(*ip) + (tcp->length >> 4) * 4 + skb->gso_size;
	}
	__u16 inner_id = ip->id;
	__u8 tos = (ip->tos & ECN) == ECN_CE ? ECN_ECT_0 : ip->tos & ECN;
	struct route route = {
		.tuple = { .from = { here->host }, .to = { host }, .to_port = here->port },
		.arrival = LOOPBACK,
		.protocol = IPPROTO_UDP,
		.family = AF_INET,
	};
	struct next_hop hop;
	if (find_route(skb, &route, 1, on_wire, &hop) != FORWARDED)
		return NEXT;
	/* Like the device, so that all packets of a flow take the same path through the underlay. */
	__u32 hash = bpf_get_hash_recalc(skb);
	hash ^= hash << 16;
	__u16 id = length > MTU_MIN ? bpf_get_prandom_u32() : hash + inner_id;
	if (bpf_skb_adjust_room(skb, TUNNEL_HEADERS, BPF_ADJ_ROOM_MAC, AS_VXLAN))
		return NEXT;
	struct ethernet *link = data = (void *)(long)skb->data;
	if ((void *)INNER_IP(data) > (void *)(long)skb->data_end)
		return DROP;
	/* The room is behind the link header. */
	*INNER(data) = *link;
	link->to = hop.to;
	link->from = hop.from;
	struct outer *outer = OUTER(data);
	__u32 sum = bpf_htons(0x4500 | tos) + bpf_htons(length) + id + bpf_htons(TTL << 8 | IPPROTO_UDP);
	outer->ip.version_and_length = 0x45;
	outer->ip.tos = tos;
	outer->ip.length = bpf_htons(length);
	outer->ip.id = id;
	outer->ip.fragment = 0;
	outer->ip.ttl = TTL;
	outer->ip.protocol = IPPROTO_UDP;
	outer->ip.check = ~folded(sum + words_of(here->host) + words_of(host));
	outer->ip.from = here->host;
	outer->ip.to = host;
	outer->from = bpf_htons((((__u64)hash * here->ports) >> 32) + here->first_port);
	outer->to = here->port;
	outer->length = bpf_htons(length - sizeof(struct ipv4));
	outer->check = 0;
	outer->flags = VXLAN_FLAGS;
	outer->vni = vni;
	return bpf_redirect(hop.link, 0);
}

/*
 * Whether a program may remove the outer headers of this packet. `here`: this node's end of the tunnel. The caller checks
 * the VNI, the sender, the addresses inside, and `is_bulk`.
 */
static __always_inline int has_headers(struct __sk_buff *skb, const struct underlay *here)
{
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	const struct outer *outer = OUTER(data);
	if ((void *)(INNER_IP(data) + 1) > end)
		return 0;
	if (outer->ip.version_and_length != 0x45 || outer->ip.protocol != IPPROTO_UDP || outer->to != here->port ||
	    outer->ip.to != here->host || outer->flags != VXLAN_FLAGS || (outer->ip.fragment & bpf_htons(0x3fff)) ||
	    (outer->ip.tos & ECN) == ECN_CE)
		return 0;
	/* Only the device adds a checksum. Its large packets are noted by `is_bulk`. */
	if (outer->check && !skb->gso_size)
		return 0;
	return INNER(data)->protocol == bpf_htons(ETH_P_IP) && is_plain(INNER_IP(data), end);
}

/* Whether such a packet is combined from many, or follows one that is. */
static __always_inline int is_bulk(struct __sk_buff *skb, const struct outer *outer)
{
	__u32 slot = bpf_ntohs(outer->from) % BULK_SLOTS;
	__u64 *last = bpf_map_lookup_elem(&bulk, &slot), now = bpf_jiffies64();
	if (!last)
		return 1;
	if (skb->gso_size && *last != now)
		*last = now;
	return skb->gso_size || now - *last < BULK_JIFFIES;
}

/* Removes the outer headers. Returns 0, or the verdict for a packet that still has them or is damaged. */
static __always_inline int remove_headers(struct __sk_buff *skb)
{
	struct ethernet *link = (void *)(long)skb->data;
	if ((void *)INNER_IP(link) > (void *)(long)skb->data_end)
		return NEXT;
	struct ethernet inner = *INNER(link);
	if (bpf_skb_adjust_room(skb, -(int)TUNNEL_HEADERS, BPF_ADJ_ROOM_MAC, BPF_F_ADJ_ROOM_FIXED_GSO))
		return NEXT;
	link = (void *)(long)skb->data;
	if ((void *)(link + 1) > (void *)(long)skb->data_end)
		return DROP;
	*link = inner;
	return 0;
}
