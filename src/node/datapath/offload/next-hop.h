/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds the next hop of a flow's packet, and decides whether the programs may send the packet there. They forward both
 * directions of a flow or neither, because conntrack cannot follow a connection of which it sees only one.
 */

/* The kind of a link by which packets arrive. layout.ts has the same values. */
enum origin { CLIENT = 1, TASK, TUNNEL };

/*
 * The kinds of the links that have a program, by index. Bridges are missing: with br_netfilter, conntrack gets their packets
 * before any program.
 */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);
	__type(key, __u32);
	__type(value, __u32);
} links SEC(".maps");

/* 0 for other links. */
static __always_inline enum origin kind_of(__u32 link)
{
	__u32 *kind = bpf_map_lookup_elem(&links, &link);
	return kind ? *kind : 0;
}

/* Returns FORWARDED if the programs forward the replies to a request that leaves by this link. */
static __always_inline enum reason check_reply_route(struct __sk_buff *skb, const struct route *request, int words, __u32 link)
{
	struct route reply = {
		.tuple = { .from_port = request->tuple.to_port, .to_port = request->tuple.from_port },
		.arrival = link,
		.protocol = request->protocol,
		.family = request->family,
	};
	COPY(reply.tuple.from, request->tuple.to, words);
	COPY(reply.tuple.to, request->tuple.from, words);
	struct next_hop hop;
	return find_route(skb, &reply, words, UDP_HEADER, &hop) ?: kind_of(hop.link) == CLIENT ? FORWARDED : OTHER_LINK;
}

/* `arrival`: the link by which the packet came. Returns FORWARDED, or the reason why the host has to forward it. */
static __always_inline enum reason find_next_hop(struct __sk_buff *skb, const struct packet *packet, const struct flow *flow,
						 int family, __u32 arrival, const struct mesh *here, struct next_hop *hop)
{
	const int words = family == AF_INET ? 1 : 4;
	if (flow->direction == REPLY && flow->entry) {
		/* The reply returns through the entry node, which undoes its address translation. */
		*hop = (struct next_hop){ .link = here->tunnel, .to = mac_of(flow->entry), .from = here->address };
		/* Requests from an address of the mesh take the rules, because they look like replies. */
		return is_of_mesh(flow->translated.to, family, here) ? OTHER_LINK : FORWARDED;
	}
	struct route route = {
		.tuple = { .from_port = packet->tuple.from_port, .to_port = flow->translated.to_port },
		.arrival = arrival,
		.traffic_class = packet->traffic_class,
		.protocol = packet->protocol,
		.family = family,
	};
	COPY(route.tuple.from, packet->tuple.from, words);
	COPY(route.tuple.to, flow->translated.to, words);
	enum reason reason = find_route(skb, &route, words, packet->length, hop);
	if (reason != FORWARDED)
		return reason;
	if (flow->direction == REPLY)
		return kind_of(hop->link) == CLIENT ? FORWARDED : OTHER_LINK;
	/* A routing rule may route it elsewhere, and lo has the route for removed tasks. */
	if (hop->link != here->tunnel && kind_of(hop->link) != TASK)
		return NO_ROUTE;
	return flow->entry ? FORWARDED : check_reply_route(skb, &route, words, hop->link);
}
