/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds the TCP connections that end at a socket of a local container. Only their large packets, which the kernel has
 * combined from many, may skip the VXLAN device. A program cannot clear the kernel's note that such a packet is a tunnel's.
 * A socket ignores the note. If the container forwarded the packet, a network card would cut it at the wrong places.
 *
 * The first large packet asks the question, and the container's acknowledgement answers it.
 */

enum { STREAM_BITS = 14 };
enum { ASKED = 1, ENDS_HERE = 2 };

/* The hash of a connection with one of these states in its last bits. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1 << STREAM_BITS);
	__type(key, __u32);
	__type(value, __u64);
} streams SEC(".maps");

/* The hash of a TCP packet's connection without the state, or 0 for other packets. `is_sent`: by the local container. */
static __always_inline __u64 stream_of(const struct ipv4 *ip, const void *end, __u32 network, const int is_sent)
{
	const struct transport *ports = (const void *)(ip + 1);
	if ((const void *)ports + UDP_HEADER > end || !is_plain(ip, end) || ip->protocol != IPPROTO_TCP)
		return 0;
	__u64 addresses = is_sent ? (__u64)ip->from << 32 | ip->to : (__u64)ip->to << 32 | ip->from;
	__u64 rest = is_sent ? (__u32)ports->from << 16 | ports->to : (__u32)ports->to << 16 | ports->from;
	const __u64 odd = 0x9e3779b97f4a7c15;
	return ((addresses * odd) ^ ((__u64)network << 32 | rest)) * odd << 2;
}

static __always_inline __u64 *state_of(__u64 stream)
{
	__u32 slot = stream >> (64 - STREAM_BITS);
	return stream ? bpf_map_lookup_elem(&streams, &slot) : 0;
}

/* For an arriving packet. Asks the question if the answer is not known. */
static __always_inline int ends_here(__u64 stream)
{
	__u64 *state = state_of(stream);
	if (!state)
		return 0;
	if (*state == (stream | ENDS_HERE))
		return 1;
	*state = stream | ASKED;
	return 0;
}

/* For a container's packet. One that the container has forwarded belongs to no socket. */
static __always_inline void answer_for(struct __sk_buff *skb, __u64 stream)
{
	__u64 *state = state_of(stream);
	if (!state || (*state & ~(__u64)(ASKED | ENDS_HERE)) != stream)
		return;
	struct bpf_sock *socket = skb->sk;
	if (!socket)
		*state = 0;
	else if ((*state & ASKED) && socket->state == BPF_TCP_ESTABLISHED)
		*state = stream | ENDS_HERE;
}
