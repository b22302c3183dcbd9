/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Finds the flow of a packet in conntrack, and the addresses that the packet gets. */

/* By conntrack zone: the overlay address of the node that forwarded a flow here. Its MAC address is 02:42 and these four bytes. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1 << 14);
	__type(key, __u32);
	__type(value, __be32);
} entries SEC(".maps");

/* The flow of a packet in conntrack. */
struct flow {
	struct tuple translated;		/* the packet's addresses after translation */
	struct port_of_endpoint port;	/* the published port and the endpoint */
	__u32 zone;
	__be32 entry;			/* the overlay address of the node that the zone identifies */
	enum direction direction;	/* of the packet */
	int is_found;			/* in conntrack, on a host without IPsec policies */
};

/* A packet whose flow is not known yet. */
struct packet {
	struct tuple tuple;
	__u32 length;			/* from the IP header on; of one segment, if it is segmented later */
	__be32 traffic_class;		/* IPv4's TOS, or IPv6's class and flow label */
	__u8 protocol;
	struct segment segment;		/* of TCP */
	enum direction direction;	/* the only one that is forwarded from where the packet comes */
	__u16 zone;			/* of the node that has forwarded the packet here, or 0 */
	/*
	 * The overlay address of that node, if its zone cannot be searched. The flow's replies have no zone. So it is searched
	 * by the reply's tuple.
	 */
	__be32 sender;
};

/*
 * Flows to local tasks for which conntrack has given the client another port, because the client uses one port through two
 * nodes. By the packets' addresses and the node that forwards them. The task's answers fill it, unless the node's zone can be
 * searched.
 */
struct moved_flow {
	struct tuple tuple;
	__be32 sender;
};
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 1 << 14);
	__type(key, struct moved_flow);
	__type(value, __be16);
} moved SEC(".maps");

static __always_inline __be32 entry_of(__u32 zone)
{
	__be32 *entry = zone ? bpf_map_lookup_elem(&entries, &zone) : 0;
	return entry ? *entry : 0;
}

/* Searches conntrack for a flow that another node has forwarded here. Such a flow is found by its answer's addresses. */
static __always_inline struct nf_conn *look_up_from_entry(struct __sk_buff *skb, const struct packet *packet, int family,
						   struct bpf_ct_opts *opts)
{
	/* A SYN may begin another flow. */
	if (packet->segment.flags & SYN)
		return look_up(skb, &packet->tuple, family, 1, opts);
	struct nf_conn *ct = look_up(skb, &packet->tuple, family, 1, opts);
	if (ct) {
		if (ct->tuplehash[ORIGINAL].tuple.src.u.all == packet->tuple.from_port && entry_of(ct->zone.id) == packet->sender)
			return ct;
		bpf_ct_release(ct);
	}
	struct moved_flow flow = { .tuple = packet->tuple, .sender = packet->sender };
	__be16 *port = bpf_map_lookup_elem(&moved, &flow);
	if (port)
		flow.tuple.from_port = *port;
	return look_up(skb, &flow.tuple, family, 1, opts);
}

/* Remembers the client's other port of a flow for the next packet to the task. */
static __always_inline void note_moved(const struct flow *flow, __be16 port)
{
	struct mac entry = mac_of(flow->entry);
	if (zone_of(&entry))
		return;
	struct moved_flow key = { .sender = flow->entry };
	/* The answer's addresses, reversed. */
	COPY(key.tuple.from, flow->translated.to, 4);
	COPY(key.tuple.to, flow->translated.from, 4);
	key.tuple.from_port = flow->translated.to_port;
	key.tuple.to_port = flow->translated.from_port;
	__be16 *known = bpf_map_lookup_elem(&moved, &key);
	if (!known || *known != port)
		bpf_map_update_elem(&moved, &key, &port, BPF_ANY);
}

/* A bit for each port from which tasks have answered through this node. Packets for other ports need only this lookup. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, (1 << 16) / 64);
	__type(key, __u32);
	__type(value, __u64);
} answered SEC(".maps");

static __always_inline int is_answered(__be16 port)
{
	__u32 word = bpf_ntohs(port) / 64;
	__u64 *ports = bpf_map_lookup_elem(&answered, &word);
	return ports && (*ports & (1ULL << (bpf_ntohs(port) % 64)));
}

/* Of two simultaneous updates, one may be lost. The next answer repeats it. */
static __always_inline void note_answered(__be16 port)
{
	__u32 word = bpf_ntohs(port) / 64;
	__u64 *ports = bpf_map_lookup_elem(&answered, &word);
	if (ports && !(*ports & (1ULL << (bpf_ntohs(port) % 64))))
		*ports |= 1ULL << (bpf_ntohs(port) % 64);
}

/*
 * Finds the flow of a packet. Returns FORWARDED if the packet needs no attention by conntrack: the flow is established in both
 * directions, and its timeout is renewed.
 */
static __always_inline enum reason find_flow(struct __sk_buff *skb, const struct packet *packet, int family,
					     const struct mesh *here, struct flow *flow)
{
	const int words = family == AF_INET ? 1 : 4, is_reversed = packet->sender != 0;
	struct bpf_ct_opts opts = { .netns_id = -1, .l4proto = packet->protocol, .ct_zone_id = packet->zone };
	struct nf_conn *ct = is_reversed ? look_up_from_entry(skb, packet, family, &opts) :
					   look_up(skb, &packet->tuple, family, 0, &opts);
	if (!ct)
		return UNKNOWN_FLOW;
	if (has_policies(ct)) {
		bpf_ct_release(ct);
		return IPSEC;
	}
	flow->is_found = 1;
	unsigned long status = ct->status;
	flow->zone = ct->zone.id;
	flow->direction = is_reversed ? !opts.dir : opts.dir;
	if (flow->direction == ORIGINAL)
		COPY_REVERSED(&flow->translated, &ct->tuplehash[REPLY].tuple, words);
	else
		COPY_REVERSED(&flow->translated, &ct->tuplehash[ORIGINAL].tuple, words);
	/* The kernel checks each read of the entry, so these values come from the packet. */
	COPY(flow->port.address, flow->direction == ORIGINAL ? flow->translated.to : packet->tuple.from, words);
	flow->port.published_port = flow->direction == ORIGINAL ? packet->tuple.to_port : flow->translated.from_port;
	flow->port.protocol = packet->protocol;
	flow->port.family = family;

	flow->entry = entry_of(flow->zone);
	int is_ours = flow->direction == packet->direction && (flow->zone ? flow->entry : status & IPS_DST_NAT);
	/* This may be another flow of the same client, see `moved`. */
	if (is_reversed && (ct->tuplehash[ORIGINAL].tuple.src.u.all != packet->tuple.from_port || flow->entry != packet->sender))
		is_ours = 0;

	enum reason reason;
	if (!is_ours)
		reason = OTHER_FLOW;
	else if (status & (IPS_SEQ_ADJUST | IPS_HELPER))
		reason = HELPER;
	/* The host's rules may route or shape the flow's packets by this mark. */
	else if (bpf_core_field_exists(ct->mark) && ct->mark)
		reason = CONNTRACK_MARK;
	else if (packet->protocol == IPPROTO_TCP)
		reason = track_tcp(ct, status, flow->direction, packet->segment, here);
	else
		reason = track_udp(ct, status, here);
	bpf_ct_release(ct);
	/* Also if the rules get this reply. Otherwise they would get the next request too, and so on. */
	if (is_ours && flow->direction == REPLY) {
		if (!flow->zone)
			note_answered(flow->port.published_port);
		else if (flow->translated.to_port != packet->tuple.to_port)
			note_moved(flow, packet->tuple.to_port);
	}
	return reason;
}
