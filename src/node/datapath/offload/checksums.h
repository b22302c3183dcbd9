/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Adapts the checksum of TCP or UDP to other addresses and ports. */

/* How other addresses change a checksum: the one's complement sum of the differences. 0 if they are the same. */
static __always_inline __u32 difference(const struct tuple *before, const struct tuple *after, int words)
{
	__u64 sum = 0;
	for (int word = 0; word < words; word++) {
		if (before->from[word] != after->from[word])
			sum += (__u64)(__u32)~before->from[word] + after->from[word];
		if (before->to[word] != after->to[word])
			sum += (__u64)(__u32)~before->to[word] + after->to[word];
	}
	sum = (sum & 0xffffffff) + (sum >> 32);
	return (sum & 0xffffffff) + (sum >> 32);
}

/* What the kernel knows of a packet's checksum, as in include/linux/skbuff.h. */
enum summed {
	CHECKSUM_NONE,
	CHECKSUM_UNNECESSARY,
	CHECKSUM_COMPLETE,	/* the kernel also has a sum of the whole packet, which only its functions can change */
	CHECKSUM_PARTIAL,	/* the checksum covers only the pseudo header so far */
};

/* Without SEES_PACKETS, the answer is the case that needs the most care. */
static __always_inline enum summed summed_of(struct __sk_buff *skb)
{
	if (!SEES_PACKETS)
		return CHECKSUM_COMPLETE;
	struct sk_buff *packet = bpf_cast_to_kern_ctx(skb);
	return BPF_CORE_READ_BITFIELD(packet, ip_summed);
}

/* The new checksum of a TCP packet that is not CHECKSUM_COMPLETE (RFC 1624). `changed`: the result of `difference`. */
static __always_inline __u16 adapted(__u16 check, enum summed summed, __u32 changed, const struct tuple *before,
				     const struct tuple *after)
{
	if (summed == CHECKSUM_PARTIAL)
		return folded(check + words_of(changed));
	__u32 ports = (__u16)~before->from_port + after->from_port + (__u16)~before->to_port + after->to_port;
	return ~folded((__u16)~check + words_of(changed) + ports);
}

/*
 * The same for all packets, by the kernel's functions, which cost more. `at`: the offset of the transport header. Returns 0
 * if the packet is unchanged, because this kernel does not support the flag for IPv6.
 */
static __always_inline int adapt_by_kernel(struct __sk_buff *skb, int at, int family, __u8 protocol, __u32 changed,
					   const struct tuple *before, const struct tuple *after)
{
	const int check = at + (protocol == IPPROTO_TCP ? TCP_CHECK : UDP_CHECK);
	/* A datagram without a checksum gets none. */
	const __u64 datagram = protocol == IPPROTO_UDP ? BPF_F_MARK_MANGLED_0 : 0;
	const __u64 pseudo = BPF_F_PSEUDO_HDR | (family == AF_INET ? 0 : BPF_F_IPV6);
	if (changed && bpf_l4_csum_replace(skb, check, 0, changed, pseudo | datagram) < 0)
		return 0;
	if (before->from_port != after->from_port)
		bpf_l4_csum_replace(skb, check, before->from_port, after->from_port, datagram | 2);
	if (before->to_port != after->to_port)
		bpf_l4_csum_replace(skb, check, before->to_port, after->to_port, datagram | 2);
	return 1;
}
