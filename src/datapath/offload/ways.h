/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds the next link on a packet's way and the addresses for its link header. The kernel's answer depends on the host's
 * routing rules, routes and neighbours. Each processor remembers it for a moment, because it costs as much as finding the
 * connection.
 */

/* The time in jiffies: a second, or a quarter of one on kernels with 1,000 jiffies a second. */
enum { KNOWN_JIFFIES = 250 };
enum { WAY_BITS = 10 };

struct way {
	__u32 link;
	struct mac to;
	struct mac from;
};

/* An IPv4 packet's way depends on these values. */
struct route {
	__be32 from;
	__be32 to;
	__u32 arrival;		/* the link by which the packet came; 0 for tunnel packets, which the host itself sends */
	__u8 tos;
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

/* Asks the kernel. Returns 0 if the host has to forward the packet. */
static __always_inline int ask_way(struct __sk_buff *skb, struct bpf_fib_lookup *question, __u32 flags, struct way *way)
{
	if (bpf_fib_lookup(skb, question, sizeof(*question), flags) != BPF_FIB_LKUP_RET_SUCCESS)
		return 0;
	way->link = question->ifindex;
	way->to = *(struct mac *)question->dmac;
	way->from = *(struct mac *)question->smac;
	return 1;
}

/* The way of an IPv4 packet, or 0. It is valid until the next call. `flags`: of bpf_fib_lookup. */
static __always_inline const struct way *find_way(struct __sk_buff *skb, struct route route, __u8 protocol, __u32 length,
						  __u32 flags)
{
	__u32 slot = (((route.from * 31 + route.to) ^ route.arrival) * 0x9e3779b1) >> (32 - WAY_BITS);
	struct known_way *known = bpf_map_lookup_elem(&ways, &slot);
	__u32 now = bpf_jiffies64();
	if (!known)
		return 0;
	if (known->route.from == route.from && known->route.to == route.to && known->route.arrival == route.arrival &&
	    known->route.tos == route.tos && now - known->found < KNOWN_JIFFIES && length <= known->mtu)
		return &known->way;
	struct bpf_fib_lookup question = {
		.family = AF_INET,
		.ifindex = route.arrival ? route.arrival : link_of(skb),
		.l4_protocol = protocol,
		.tot_len = length,
		.tos = route.tos,
		.ipv4_src = route.from,
		.ipv4_dst = route.to,
	};
	if (!ask_way(skb, &question, flags, &known->way))
		return 0;
	known->route = route;
	known->found = now;
	known->mtu = question.mtu_result;
	return &known->way;
}
