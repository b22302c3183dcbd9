// SPDX-License-Identifier: MIT OR GPL-2.0-only
// The kernel allows calls to conntrack only for programs under such a license.
/*
 * Forwards packets of established connections of the mesh directly at the link by which they arrive. One lookup in
 * conntrack replaces the host's hooks, rules and routes. All other packets pass on to the host, including each connection's
 * handshake and its end. The state of connections is conntrack's: after the deletion of an entry, the rules decide
 * again. ../REFERENCE.md has the reasons. `npm run generate:offload` compiles this into gen/.
 */
#include "packets.h"
#include "reasons.h"
#include "ipsec.h"
#include "conntrack.h"
#include "checksums.h"
#include "mesh.h"
#include "tunnel.h"
#include "traffic.h"
#include "connections.h"
#include "flows.h"
#include "next-hop.h"

/* The offset of the transport header in a frame. */
static __always_inline int transport_at(int family)
{
	return ETHERNET_HEADER + (family == AF_INET ? sizeof(struct ipv4) : sizeof(struct ipv6));
}

/* Returns FORWARDED for a packet of TCP or UDP with plain headers. `outer`: the size of the tunnel's headers before it. */
static __always_inline enum reason read_packet(struct __sk_buff *skb, const struct mesh *here, enum origin origin, int family,
					       const int outer, struct packet *packet)
{
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	struct ethernet *ethernet = data + outer;
	struct ipv4 *ip = data + outer + ETHERNET_HEADER;
	struct ipv6 *ip6 = data + outer + ETHERNET_HEADER;
	struct transport *transport = data + outer + transport_at(family);
	if ((void *)transport + UDP_HEADER > end)
		return HEADER;
	struct tuple *tuple = &packet->tuple;
	__u32 length, headers = transport_at(family) - ETHERNET_HEADER;
	if (family == AF_INET) {
		/* Only without IP options, and not fragmented. */
		if (ip->version_and_length != 0x45 || (ip->fragment & bpf_htons(0x3fff)) || ip->ttl <= 1)
			return HEADER;
		length = bpf_ntohs(ip->length);
		packet->protocol = ip->protocol;
		packet->traffic_class = ip->tos;
		tuple->from[0] = ip->from;
		tuple->to[0] = ip->to;
	} else {
		if (ip6->hop_limit <= 1)
			return HEADER;
		length = bpf_ntohs(ip6->payload_length) + sizeof(struct ipv6);
		packet->protocol = ip6->protocol;
		packet->traffic_class = ip6->version_and_class & bpf_htonl(0x0fffffff);
		COPY(tuple->from, ip6->from, 4);
		COPY(tuple->to, ip6->to, 4);
	}
	if (packet->protocol == IPPROTO_TCP) {
		if ((void *)(transport + 1) > end)
			return HEADER;
		/* A refusal has no sequence number. The rules drop the first one. */
		if ((transport->flags & RST) && !transport->sequence)
			return HANDSHAKE;
		headers += (transport->length >> 4) * 4;
		packet->segment = (struct segment){ .flags = transport->flags, .has_data = length != headers };
	} else if (packet->protocol == IPPROTO_UDP) {
		headers += UDP_HEADER;
	} else {
		return PROTOCOL;
	}
	packet->length = skb->gso_size ? skb->gso_size + headers : length;
	tuple->from_port = transport->from;
	tuple->to_port = transport->to;

	/* The tunnel carries replies of remote tasks, and packets that other nodes forward to local tasks. */
	int is_from_entry = origin == TUNNEL && !is_of_mesh(tuple->from, family, here);
	if (is_from_entry) {
		packet->zone = zone_of(&ethernet->from);
		packet->sender = packet->zone ? 0 : overlay_of(&ethernet->from);
	}
	packet->direction = origin == CLIENT || is_from_entry ? ORIGINAL : REPLY;
	return FORWARDED;
}

/* Returns FORWARDED if the packet is worth a search in conntrack. */
static __always_inline enum reason screen(struct __sk_buff *skb, const struct packet *packet, enum origin origin,
					  const int outer)
{
	if (!(packet->segment.flags & SYN))
		return origin == CLIENT && !is_answered(packet->tuple.to_port) ? OTHER_PORT : FORWARDED;
	/* `weft_tunnel` sees it next. */
	if (outer)
		return may_need_ipsec(skb) ? FORWARDED : HANDSHAKE;
	/* A SYN ends the entry of a reset connection. An earlier daemon's programs may have forwarded that reset. */
	return origin == TASK || (packet->segment.flags & ACK) ? HANDSHAKE : FORWARDED;
}

/* Gives the packet its flow's addresses. Returns 0, or the verdict for a packet that is unchanged or damaged. */
static __always_inline int rewrite(struct __sk_buff *skb, const struct packet *packet, const struct tuple *translated,
				   const struct next_hop *hop, int family, const int outer)
{
	const struct tuple *tuple = &packet->tuple;
	if (outer && bpf_skb_adjust_room(skb, -outer, BPF_ADJ_ROOM_MAC, 0))
		return NEXT;
	__u32 changed = difference(tuple, translated, family == AF_INET ? 1 : 4);
	enum summed summed = changed && packet->protocol == IPPROTO_TCP ? summed_of(skb) : CHECKSUM_COMPLETE;
	if (summed == CHECKSUM_COMPLETE &&
	    !adapt_by_kernel(skb, transport_at(family), family, packet->protocol, changed, tuple, translated))
		return outer ? DROP : NEXT;

	/* The kernel may have moved the packet's data. */
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	struct transport *transport = data + transport_at(family);
	if ((void *)transport + UDP_HEADER > end)
		return DROP;
	if (summed != CHECKSUM_COMPLETE) {
		if ((void *)(transport + 1) > end)
			return DROP;
		transport->check = adapted(transport->check, summed, changed, tuple, translated);
	}
	struct ethernet *ethernet = data;
	ethernet->to = hop->to;
	ethernet->from = hop->from;
	transport->from = translated->from_port;
	transport->to = translated->to_port;
	if (family == AF_INET) {
		struct ipv4 *ip = data + ETHERNET_HEADER;
		__u16 *ttl = (__u16 *)&ip->ttl;
		__u32 sum = (__u16)~ip->check + (__u16)~*ttl;
		ip->ttl -= 1;
		ip->check = ~folded(sum + *ttl + words_of(changed));
		ip->from = translated->from[0];
		ip->to = translated->to[0];
	} else {
		struct ipv6 *ip6 = data + ETHERNET_HEADER;
		__u16 *hops = (__u16 *)&ip6->protocol;
		__u32 before = *hops;
		ip6->hop_limit -= 1;
		/* Some network cards have summed up the whole packet. The other changes cancel each other out. */
		bpf_csum_update(skb, ~before + *hops);
		COPY(ip6->from, translated->from, 4);
		COPY(ip6->to, translated->to, 4);
	}
	return 0;
}

static __always_inline int send(struct __sk_buff *skb, const struct mesh *here, enum direction direction, struct next_hop *hop,
				int family)
{
	if (hop->link == here->tunnel) {
		int sent = family == AF_INET ? wrap(skb, here) : NEXT;
		return sent == NEXT ? bpf_redirect(hop->link, 0) : sent;
	}
	/* The packet is at once where the task's own end of the link would receive it. */
	if (direction == ORIGINAL)
		return bpf_redirect_peer(hop->link, 0);
	/* The kernel checks a stale neighbour only if a packet uses its entry. */
	return bpf_redirect_neigh(hop->link, &hop->neighbour, sizeof(hop->neighbour), 0);
}

/* `outer`: the size of the tunnel's headers, if the packet still has them. */
static __always_inline int forward(struct __sk_buff *skb, const struct mesh *here, enum origin origin, int family,
				   const int outer)
{
	struct packet packet = {};
	struct flow flow = {};
	struct next_hop hop;
	enum reason reason = read_packet(skb, here, origin, family, outer, &packet) ?:
			     screen(skb, &packet, origin, outer) ?:
			     find_flow(skb, &packet, family, here, &flow) ?:
			     find_next_hop(skb, &packet, &flow, family, origin == TUNNEL ? here->tunnel : link_of(skb), here, &hop);
	if (reason != FORWARDED)
		return leave(reason, outer && (flow.is_found || !may_need_ipsec(skb)) ? unwrap(skb, here) : NEXT);
	int verdict = rewrite(skb, &packet, &flow.translated, &hop, family, outer);
	if (verdict)
		return leave(FAILED, verdict);
	if (!flow.zone)
		count(&flow.port, flow.direction, skb->len - ETHERNET_HEADER);
	return leave(FORWARDED, send(skb, here, flow.direction, &hop, family));
}

static __always_inline int forward_any(struct __sk_buff *skb, enum origin origin)
{
	__u32 only = 0;
	struct mesh *here = bpf_map_lookup_elem(&mesh, &only);
	if (!here)
		return leave(FAILED, NEXT);
	if (here->routes_by_mark)
		return leave(MARK_RULE, NEXT);
	if (skb->pkt_type != PACKET_HOST || skb->vlan_present)
		return leave(PROTOCOL, NEXT);
	if (skb->protocol == bpf_htons(ETH_P_IPV6))
		return forward(skb, here, origin, AF_INET6, 0);
	if (skb->protocol != bpf_htons(ETH_P_IP))
		return leave(PROTOCOL, NEXT);
	if (origin != CLIENT || !is_of_tunnels(skb, here))
		return forward(skb, here, origin, AF_INET, 0);
	return is_wrapped(skb, here) ? forward(skb, here, TUNNEL, AF_INET, TUNNEL_HEADERS) : leave(TUNNEL_DEVICE, NEXT);
}

/* For links by which clients arrive. */
SEC("tc")
int weft_client(struct __sk_buff *skb)
{
	return forward_any(skb, CLIENT);
}

/* For the host's ends of the tasks' links. */
SEC("tc")
int weft_task(struct __sk_buff *skb)
{
	return forward_any(skb, TASK);
}

/* For the VXLAN device. */
SEC("tc")
int weft_tunnel(struct __sk_buff *skb)
{
	return forward_any(skb, TUNNEL);
}

/* Returns WRAPPED if a packet that leaves by the VXLAN device may skip it. */
static __always_inline enum reason check_outgoing(struct __sk_buff *skb, const struct mesh *here)
{
	struct ipv4 *ip = (void *)(long)skb->data + ETHERNET_HEADER;
	struct transport *transport = (void *)(ip + 1);
	void *end = (void *)(long)skb->data_end;
	if (here->routes_by_mark)
		return MARK_RULE;
	if (skb->protocol != bpf_htons(ETH_P_IP) || (void *)transport + UDP_HEADER > end || !is_plain(ip, end))
		return TUNNEL_DEVICE;
	if (SEES_PACKETS)
		return may_need_ipsec(skb) ? IPSEC : WRAPPED;
	struct tuple tuple = { .from = { ip->from }, .to = { ip->to }, .from_port = transport->from, .to_port = transport->to };
	struct bpf_ct_opts opts = { .netns_id = -1, .l4proto = ip->protocol };
	/* A client's packet has the task's address already. Conntrack knows that from the answer. */
	int is_reversed = !is_of_mesh(tuple.from, AF_INET, here);
	struct nf_conn *ct = look_up(skb, &tuple, AF_INET, is_reversed, &opts);
	if (!ct)
		return UNKNOWN_FLOW;
	int must_pass = has_policies(ct);
	bpf_ct_release(ct);
	return must_pass ? IPSEC : WRAPPED;
}

/* For packets that the rules send to the VXLAN device. */
SEC("tc")
int weft_out(struct __sk_buff *skb)
{
	__u32 only = 0;
	struct mesh *here = bpf_map_lookup_elem(&mesh, &only);
	enum reason reason = here ? check_outgoing(skb, here) : FAILED;
	if (reason != WRAPPED)
		return leave(reason, NEXT);
	int verdict = wrap(skb, here);
	return leave(verdict == NEXT ? TUNNEL_DEVICE : WRAPPED, verdict);
}

/*
 * For packets that leave by lo, while the daemon repeats packets of waiting clients. Redirects each to the input of the
 * link in its mark, so that it passes all rules like the client's own packet.
 */
SEC("tc")
int weft_again(struct __sk_buff *skb)
{
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	struct ethernet *ethernet = data;
	/* The placeholder source address of these frames. */
	struct mac nobody = mac_of(0);
	if ((void *)(ethernet + 1) > end || !is_same_mac(&ethernet->from, &nobody))
		return leave(OTHER_FLOW, NEXT);
	__u32 link = skb->mark;
	skb->mark = 0;
	return leave(REPEATED, bpf_redirect(link, BPF_F_INGRESS));
}

char LICENSE[] SEC("license") = "Dual MIT/GPL";
