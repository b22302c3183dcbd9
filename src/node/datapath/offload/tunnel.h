/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* The tunnel of published ports: which of its packets skip the VXLAN device. */
#include "vxlan.h"

/*
 * The other nodes' addresses, by the last 16 bits of the overlay address. Empty if the device handles all packets. It also
 * handles those of a node that has lost its slot to another one, which needs a subnet larger than /16.
 */
struct host {
	__be16 network;		/* the first 16 bits of the overlay address */
	__u16 zone;		/* in conntrack, of the flows that the node forwards here */
	__be32 underlay;
};
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1 << 16);
	__type(key, __u32);
	__type(value, struct host);
} hosts SEC(".maps");

/* The program for tunnel packets of overlay networks (../overlay/frames.c). Empty without such networks. */
struct {
	__uint(type, BPF_MAP_TYPE_PROG_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} overlays SEC(".maps");

/* The overlay address in a MAC address of the tunnel. */
static __always_inline __be32 overlay_of(const struct mac *mac)
{
	__be32 address;
	__builtin_memcpy(&address, &mac->parts[1], sizeof(address));
	return address;
}

/* The MAC address of the node with this overlay address. */
static __always_inline struct mac mac_of(__be32 address)
{
	struct mac mac = { { bpf_htons(0x0242) } };
	__builtin_memcpy(&mac.parts[1], &address, sizeof(address));
	return mac;
}

/* The node with this MAC address, or 0. */
static __always_inline const struct host *node_of(const struct mac *mac)
{
	__u32 slot = bpf_ntohs(mac->parts[2]);
	struct host *host = bpf_map_lookup_elem(&hosts, &slot);
	return host && host->network == mac->parts[1] ? host : 0;
}

/* Its underlay address, or 0. */
static __always_inline __be32 host_of(const struct mac *mac)
{
	const struct host *host = node_of(mac);
	return host ? host->underlay : 0;
}

/* Its zone, or 0 if the programs cannot search that. */
static __always_inline __u16 zone_of(const struct mac *mac)
{
	const struct host *host = SEES_ZONES ? node_of(mac) : 0;
	return host ? host->zone : 0;
}

static __always_inline struct underlay underlay_of(const struct mesh *here)
{
	return (struct underlay){
		.host = here->host, .port = here->port, .first_port = here->first_port, .ports = here->ports
	};
}

/*
 * Sends a packet with its final link header to the node in that header. Returns NEXT if the device has to do it. The
 * packet is unchanged then.
 */
static __always_inline int wrap(struct __sk_buff *skb, const struct mesh *here)
{
	struct ethernet *inner = (void *)(long)skb->data;
	if ((void *)(inner + 1) > (void *)(long)skb->data_end)
		return NEXT;
	__be32 host = host_of(&inner->to);
	struct underlay underlay = underlay_of(here);
	return host ? add_headers(skb, &underlay, host, here->vni) : NEXT;
}

/* Whether a packet has the tunnels' port and room for their headers. */
static __always_inline int is_of_tunnels(struct __sk_buff *skb, const struct mesh *here)
{
	void *data = (void *)(long)skb->data;
	return (void *)INNER_IP(data) <= (void *)(long)skb->data_end && OUTER(data)->to == here->port &&
	       OUTER(data)->ip.protocol == IPPROTO_UDP;
}

/*
 * Whether such a packet is from another node for this one, and its outer headers need not pass the device. Does not return
 * for packets of overlay networks, if their program is there.
 */
static __always_inline int is_wrapped(struct __sk_buff *skb, const struct mesh *here)
{
	void *data = (void *)(long)skb->data;
	struct underlay underlay = underlay_of(here);
	if ((void *)INNER_IP(data) > (void *)(long)skb->data_end)
		return 0;
	if (OUTER(data)->vni != here->vni) {
		bpf_tail_call(skb, &overlays, 0);
		return 0;
	}
	if (!has_headers(skb, &underlay) || is_bulk(skb, OUTER(data)) ||
	    overlay_of(&INNER(data)->to) != overlay_of(&here->address))
		return 0;
	__be32 host = host_of(&INNER(data)->from);
	return host && host == OUTER(data)->ip.from;
}

/* Passes the packet inside a packet of the tunnel to the device's input, so that the rules see it. */
static __always_inline int unwrap(struct __sk_buff *skb, const struct mesh *here)
{
	return remove_headers(skb) ?: bpf_redirect(here->tunnel, BPF_F_INGRESS);
}
