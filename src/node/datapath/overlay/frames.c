// SPDX-License-Identifier: MIT OR GPL-2.0-only
/*
 * The fast path of overlay networks: forwards frames between links as soon as they arrive, past the bridge and its hooks.
 * This applies to IP frames between addresses with an entry on the bridge, and uses the same link as the bridge. The
 * bridge carries all other frames. README.md has the reasons. `npm run generate:offload` compiles this into gen/.
 */
#include "../offload/packets.h"
#include "../offload/reasons.h"
#include "../offload/ipsec.h"
#include "../offload/vxlan.h"
#include "streams.h"

enum { IP_AND_TCP_HEADERS = 40, TCP_SYN = 0x02, TCP_FLAGS_AT = 13 };

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct underlay);
} own_end SEC(".maps");

/* Links of all networks, by index. */
struct port {
	__u32 network;
	struct mac address;	/* the only one from which a container may send; zero for a tunnel */
	__u8 is_tunnel;
	__u8 unused;
};
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);
	__type(key, __u32);
	__type(value, struct port);
} ports SEC(".maps");

/* The bridges' entries: the link to each address. */
struct target {
	__u32 network;
	struct mac address;
	__u16 unused;
};
struct exit {
	__u32 link;
	__u16 mtu;		/* of a tunnel; 0 for a container's link */
	__u16 unused;
	__be32 host;		/* the other node in the underlay, unless the VXLAN device has to send all frames */
};
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);
	__type(key, struct target);
	__type(value, struct exit);
} exits SEC(".maps");

/*
 * The links that exist, by index. The kernel deletes a link's entry with the link. So frames for a container that is
 * replaced while no daemon runs take the bridge, which the keeper updates.
 */
struct {
	__uint(type, BPF_MAP_TYPE_DEVMAP_HASH);
	__uint(max_entries, 1 << 16);
	__type(key, __u32);
	__type(value, __u32);
} links SEC(".maps");

/* `at`: the offset of the IP header. */
static __always_inline int is_later_tcp(struct __sk_buff *skb, const int at)
{
	struct ipv4 *ip = (void *)(long)skb->data + at;
	__u8 *transport = (void *)(ip + 1);
	return (void *)(transport + TCP_FLAGS_AT + 1) <= (void *)(long)skb->data_end && ip->protocol == IPPROTO_TCP &&
	       !(transport[TCP_FLAGS_AT] & TCP_SYN);
}

/* Hands a frame to a container where its own end of the link would receive it. */
static __always_inline int enter(struct __sk_buff *skb, __u32 link)
{
	/* The type is still that of the link by which the frame came. */
	if (skb->pkt_type != PACKET_HOST && bpf_skb_change_type(skb, PACKET_HOST))
		return leave(FAILED, NEXT);
	return leave(FORWARDED, bpf_redirect_peer(link, 0));
}

/* For the links of containers and tunnels. */
SEC("tc")
int weft_frame(struct __sk_buff *skb)
{
	if (skb->protocol != bpf_htons(ETH_P_IP) && skb->protocol != bpf_htons(ETH_P_IPV6))
		return leave(PROTOCOL, NEXT);
	struct ethernet *ethernet = (void *)(long)skb->data;
	if ((void *)(ethernet + 1) > (void *)(long)skb->data_end || skb->vlan_present)
		return leave(PROTOCOL, NEXT);
	__u32 from = skb->ifindex;
	struct port *port = bpf_map_lookup_elem(&ports, &from);
	if (!port)
		return leave(UNKNOWN_ADDRESS, NEXT);
	if (!port->is_tunnel && !is_same_mac(&ethernet->from, &port->address))
		return leave(UNKNOWN_ADDRESS, NEXT);
	struct target target = { .network = port->network, .address = ethernet->to };
	struct exit *exit = bpf_map_lookup_elem(&exits, &target);
	/* Two hosts that both consider the other one the owner of an address would send its frames back and forth. */
	if (!exit || exit->link == from || !bpf_map_lookup_elem(&links, &exit->link))
		return leave(UNKNOWN_ADDRESS, NEXT);
	if (!exit->mtu)
		return enter(skb, exit->link);
	/* A tunnel would fragment what is too long. For a frame that is segmented later, the length of a segment counts. */
	__u32 length = skb->gso_size ? skb->gso_size + IP_AND_TCP_HEADERS : skb->len - ETHERNET_HEADER;
	if (length > exit->mtu)
		return leave(MTU, NEXT);
	answer_for(skb, stream_of((void *)(ethernet + 1), (void *)(long)skb->data_end, port->network, 1));
	if (exit->host && !may_need_ipsec(skb)) {
		__u32 only = 0;
		struct underlay *here = bpf_map_lookup_elem(&own_end, &only);
		int sent = here && here->host ? add_headers(skb, here, exit->host, bpf_htonl(port->network << 8)) : NEXT;
		if (sent != NEXT)
			return leave(FORWARDED, sent);
	}
	return leave(TUNNEL_DEVICE, bpf_redirect(exit->link, 0));
}

/* For tunnel packets at the host's links. The program for published ports calls it (../offload/tunnel.h). */
SEC("tc")
int weft_frame_in(struct __sk_buff *skb)
{
	__u32 only = 0;
	struct underlay *here = bpf_map_lookup_elem(&own_end, &only);
	void *data = (void *)(long)skb->data;
	if (!here || (void *)INNER_IP(data) > (void *)(long)skb->data_end || !has_headers(skb, here))
		return leave(TUNNEL_DEVICE, NEXT);
	/* A connection whose SYN has passed the host's IPsec policies needs no other check. */
	if (SEES_PACKETS ? may_need_ipsec(skb) : !is_later_tcp(skb, TUNNEL_HEADERS + ETHERNET_HEADER))
		return leave(SEES_PACKETS ? IPSEC : TUNNEL_DEVICE, NEXT);
	__u32 network = bpf_ntohl(OUTER(data)->vni) >> 8;
	struct target sender = { .network = network, .address = INNER(data)->from };
	struct target target = { .network = network, .address = INNER(data)->to };
	__be32 host = OUTER(data)->ip.from;
	struct exit *origin = bpf_map_lookup_elem(&exits, &sender), *exit = bpf_map_lookup_elem(&exits, &target);
	if (!origin || !host || origin->host != host || !exit || exit->mtu || !bpf_map_lookup_elem(&links, &exit->link))
		return leave(UNKNOWN_ADDRESS, NEXT);
	if (is_bulk(skb, OUTER(data)) &&
	    (OUTER(data)->check || !ends_here(stream_of(INNER_IP(data), (void *)(long)skb->data_end, network, 0))))
		return leave(TUNNEL_DEVICE, NEXT);
	int verdict = remove_headers(skb);
	return verdict ? leave(FAILED, verdict) : enter(skb, exit->link);
}

char LICENSE[] SEC("license") = "Dual MIT/GPL";
