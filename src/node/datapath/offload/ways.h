/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds the next link on a packet's way, and the next hop there. The kernel's answer depends on the host's routing rules,
 * routes and neighbours. Each processor remembers it for a moment, because it costs as much as finding the connection.
 */

/* The time in jiffies: a second, or a quarter of one on kernels with 1,000 jiffies a second. */
enum { KNOWN_JIFFIES = 250 };
enum { WAY_BITS = 10 };
/* The index of `lo` in every network namespace. */
enum { LOOPBACK = 1 };

struct way {
	__u32 link;
	struct mac to;
	struct mac from;
	struct bpf_redir_neigh hop;
};

/*
 * A packet as routing rules see it, without its mark. The kernel routes a packet after it has translated the destination, and
 * before it translates the source.
 */
struct route {
	struct ends ends;
	__u32 arrival;		/* the link by which the packet came; LOOPBACK if the host itself sends it */
	__be32 traffic_class;	/* IPv4's TOS, or IPv6's class and flow label */
	__u16 protocol;
	__u16 family;
};

struct known_way {
	struct route route;
	struct way way;
	__u32 found;		/* in jiffies */
	__u32 mtu;
};
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1 << WAY_BITS);
	__type(key, __u32);
	__type(value, struct known_way);
} ways SEC(".maps");

static __always_inline int is_same_route(const struct route *one, const struct route *other, int words)
{
	__u32 differs = (one->arrival ^ other->arrival) | (one->traffic_class ^ other->traffic_class) |
			(one->protocol ^ other->protocol) | (one->family ^ other->family) |
			(one->ends.from_port ^ other->ends.from_port) | (one->ends.to_port ^ other->ends.to_port);
	for (int word = 0; word < words; word++)
		differs |= (one->ends.from[word] ^ other->ends.from[word]) | (one->ends.to[word] ^ other->ends.to[word]);
	/* Otherwise clang compares each value by a branch, and the kernel has to check all of these. */
	barrier_var(differs);
	return differs == 0;
}

static __always_inline __u32 slot_of(const struct route *route, int words)
{
	__u32 addresses = route->ends.from[words - 1] * 31 + route->ends.to[words - 1];
	__u32 ports = (__u32)route->ends.from_port << 16 | route->ends.to_port;
	return ((addresses * 31 + ports + route->traffic_class) * 0x9e3779b1) >> (32 - WAY_BITS);
}

/* Asks the kernel, and notes its answer in `known`. Returns the result of bpf_fib_lookup. */
static __always_inline long ask_way(struct __sk_buff *skb, const struct route *route, int words, __u32 length,
				    struct known_way *known)
{
	struct bpf_fib_lookup question = {
		.family = route->family,
		.l4_protocol = route->protocol,
		.sport = route->ends.from_port,
		.dport = route->ends.to_port,
		.tot_len = length,
		.ifindex = route->arrival,
	};
	if (words == 1)
		question.tos = route->traffic_class;
	else
		question.flowinfo = route->traffic_class;
	/* An IPv4 address is in the first word here too. */
	COPY(question.ipv6_src, route->ends.from, words);
	COPY(question.ipv6_dst, route->ends.to, words);
	long result = bpf_fib_lookup(skb, &question, sizeof(question), 0);
	if (result != BPF_FIB_LKUP_RET_SUCCESS)
		return result;
	known->route = *route;
	known->mtu = question.mtu_result;
	known->way.link = question.ifindex;
	known->way.to = *(struct mac *)question.dmac;
	known->way.from = *(struct mac *)question.smac;
	known->way.hop.nh_family = question.family;
	COPY(known->way.hop.ipv6_nh, question.ipv6_dst, 4);
	return result;
}

/* Finds the way of a packet of this length. Returns FORWARDED if it has one. `words`: of an address. */
static __always_inline enum reason find_way(struct __sk_buff *skb, const struct route *route, int words, __u32 length,
					    struct way *way)
{
	__u32 slot = slot_of(route, words), now = bpf_jiffies64();
	struct known_way *known = bpf_map_lookup_elem(&ways, &slot);
	if (!known)
		return FAILED;
	if (!is_same_route(&known->route, route, words) || now - known->found >= KNOWN_JIFFIES || length > known->mtu) {
		long result = ask_way(skb, route, words, length, known);
		if (result == BPF_FIB_LKUP_RET_NO_NEIGH)
			return NO_NEIGHBOUR;
		if (result != BPF_FIB_LKUP_RET_SUCCESS)
			return result == BPF_FIB_LKUP_RET_FRAG_NEEDED ? MTU : NO_ROUTE;
		known->found = now;
	}
	*way = known->way;
	return FORWARDED;
}
