/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds a packet's next link and next hop. The kernel's answer depends on the host's routing rules, routes and neighbours.
 * Each processor caches it for a moment, because the lookup costs as much as finding the connection.
 */

/* The time in jiffies: a second, or a quarter of one on kernels with 1,000 jiffies a second. */
enum { CACHED_JIFFIES = 250 };
enum { ROUTE_BITS = 10 };
/* The index of `lo` in every network namespace. */
enum { LOOPBACK = 1 };

struct next_hop {
	__u32 link;
	struct mac to;
	struct mac from;
	struct bpf_redir_neigh neighbour;
};

/*
 * A packet as routing rules see it, without its mark. The kernel routes a packet after it has translated the destination, and
 * before it translates the source.
 */
struct route {
	struct tuple tuple;
	__u32 arrival;		/* the link by which the packet came; LOOPBACK if the host itself sends it */
	__be32 traffic_class;	/* IPv4's TOS, or IPv6's class and flow label */
	__u16 protocol;
	__u16 family;
};

struct cached_route {
	struct route route;
	struct next_hop hop;
	__u32 found;		/* in jiffies */
	__u32 mtu;
};
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1 << ROUTE_BITS);
	__type(key, __u32);
	__type(value, struct cached_route);
} routes SEC(".maps");

static __always_inline int is_same_route(const struct route *one, const struct route *other, int words)
{
	__u32 differs = (one->arrival ^ other->arrival) | (one->traffic_class ^ other->traffic_class) |
			(one->protocol ^ other->protocol) | (one->family ^ other->family) |
			(one->tuple.from_port ^ other->tuple.from_port) | (one->tuple.to_port ^ other->tuple.to_port);
	for (int word = 0; word < words; word++)
		differs |= (one->tuple.from[word] ^ other->tuple.from[word]) | (one->tuple.to[word] ^ other->tuple.to[word]);
	/* Otherwise clang compares each value by a branch, and the kernel has to check all of these. */
	barrier_var(differs);
	return differs == 0;
}

static __always_inline __u32 slot_of(const struct route *route, int words)
{
	__u32 addresses = route->tuple.from[words - 1] * 31 + route->tuple.to[words - 1];
	__u32 ports = (__u32)route->tuple.from_port << 16 | route->tuple.to_port;
	return ((addresses * 31 + ports + route->traffic_class) * 0x9e3779b1) >> (32 - ROUTE_BITS);
}

/* Asks the kernel, and notes its answer in `cached`. Returns the result of bpf_fib_lookup. */
static __always_inline long look_up_fib(struct __sk_buff *skb, const struct route *route, int words, __u32 length,
				    struct cached_route *cached)
{
	struct bpf_fib_lookup question = {
		.family = route->family,
		.l4_protocol = route->protocol,
		.sport = route->tuple.from_port,
		.dport = route->tuple.to_port,
		.tot_len = length,
		.ifindex = route->arrival,
	};
	if (words == 1)
		question.tos = route->traffic_class;
	else
		question.flowinfo = route->traffic_class;
	/* An IPv4 address is in the first word here too. */
	COPY(question.ipv6_src, route->tuple.from, words);
	COPY(question.ipv6_dst, route->tuple.to, words);
	long result = bpf_fib_lookup(skb, &question, sizeof(question), 0);
	if (result != BPF_FIB_LKUP_RET_SUCCESS)
		return result;
	cached->route = *route;
	cached->mtu = question.mtu_result;
	cached->hop.link = question.ifindex;
	cached->hop.to = *(struct mac *)question.dmac;
	cached->hop.from = *(struct mac *)question.smac;
	cached->hop.neighbour.nh_family = question.family;
	COPY(cached->hop.neighbour.ipv6_nh, question.ipv6_dst, 4);
	return result;
}

/* Finds the next hop of a packet of this length. Returns FORWARDED if it has one. `words`: of an address. */
static __always_inline enum reason find_route(struct __sk_buff *skb, const struct route *route, int words, __u32 length,
					    struct next_hop *hop)
{
	__u32 slot = slot_of(route, words), now = bpf_jiffies64();
	struct cached_route *cached = bpf_map_lookup_elem(&routes, &slot);
	if (!cached)
		return FAILED;
	if (!is_same_route(&cached->route, route, words) || now - cached->found >= CACHED_JIFFIES || length > cached->mtu) {
		long result = look_up_fib(skb, route, words, length, cached);
		if (result == BPF_FIB_LKUP_RET_NO_NEIGH)
			return NO_NEIGHBOUR;
		if (result != BPF_FIB_LKUP_RET_SUCCESS)
			return result == BPF_FIB_LKUP_RET_FRAG_NEEDED ? MTU : NO_ROUTE;
		cached->found = now;
	}
	*hop = cached->hop;
	return FORWARDED;
}
