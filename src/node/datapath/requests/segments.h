/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Finds the TCP segment in a packet. */

enum { IP_FRAGMENT = 0x3fff, IPV4_HEADER_MAX = 60 };
enum { HEADERS_MAX = ETHERNET_HEADER + IPV4_HEADER_MAX + sizeof(struct transport) };

struct segment {
	/* Offsets of the TCP header and of the payload in the packet. */
	__u32 tcp_at;
	__u32 payload_at;
	/* The payload's length, and the sequence number of its first byte. */
	__u32 length;
	__u32 sequence;
	__u32 acknowledged;
	/* The sender's port first. */
	__be16 ports[2];
	/* The size of the socket's name in `struct bpf_sock_tuple`. */
	__u32 tuple_bytes;
};

enum parsed { IS_SEGMENT, IS_NO_SEGMENT, IS_NOT_LINEAR };

/* Also fills `tuple`, unless it is null. */
static __always_inline enum parsed parse_segment(struct __sk_buff *skb, struct segment *segment, struct bpf_sock_tuple *tuple)
{
	void *data = (void *)(long)skb->data, *data_end = (void *)(long)skb->data_end;
	struct ipv4 *ipv4 = data + ETHERNET_HEADER;
	struct ipv6 *ipv6 = data + ETHERNET_HEADER;
	struct transport *tcp;
	/* The length in the IP header excludes Ethernet's padding. It is 0 in packets above 64 KB. */
	__u32 end = skb->len;

	if (skb->protocol == bpf_htons(ETH_P_IP)) {
		if ((void *)(ipv4 + 1) > data_end)
			return IS_NOT_LINEAR;
		if (ipv4->protocol != IPPROTO_TCP || ipv4->fragment & bpf_htons(IP_FRAGMENT))
			return IS_NO_SEGMENT;
		segment->tcp_at = ETHERNET_HEADER + (ipv4->version_and_length & 0xf) * 4;
		tcp = data + segment->tcp_at;
		if ((void *)(tcp + 1) > data_end)
			return IS_NOT_LINEAR;
		if (ipv4->length)
			end = ETHERNET_HEADER + bpf_ntohs(ipv4->length);
		if (tuple) {
			tuple->ipv4 = (typeof(tuple->ipv4)){ ipv4->from, ipv4->to, tcp->from, tcp->to };
			segment->tuple_bytes = sizeof(tuple->ipv4);
		}
	} else if (skb->protocol == bpf_htons(ETH_P_IPV6)) {
		if ((void *)(ipv6 + 1) > data_end)
			return IS_NOT_LINEAR;
		if (ipv6->protocol != IPPROTO_TCP)
			return IS_NO_SEGMENT;
		segment->tcp_at = ETHERNET_HEADER + sizeof(*ipv6);
		tcp = (void *)(ipv6 + 1);
		if ((void *)(tcp + 1) > data_end)
			return IS_NOT_LINEAR;
		if (ipv6->payload_length)
			end = segment->tcp_at + bpf_ntohs(ipv6->payload_length);
		if (tuple) {
			COPY(tuple->ipv6.saddr, ipv6->from, 4);
			COPY(tuple->ipv6.daddr, ipv6->to, 4);
			tuple->ipv6.sport = tcp->from;
			tuple->ipv6.dport = tcp->to;
			segment->tuple_bytes = sizeof(tuple->ipv6);
		}
	} else {
		return IS_NO_SEGMENT;
	}
	segment->payload_at = segment->tcp_at + (tcp->length >> 4) * 4;
	if (end > skb->len || end < segment->payload_at || tcp->flags & RST)
		return IS_NO_SEGMENT;
	segment->length = end - segment->payload_at;
	/* With TCP Fast Open, a SYN has a payload. */
	segment->sequence = bpf_ntohl(tcp->sequence) + (tcp->flags & SYN ? 1 : 0);
	segment->acknowledged = bpf_ntohl(tcp->acknowledged);
	segment->ports[0] = tcp->from;
	segment->ports[1] = tcp->to;
	return IS_SEGMENT;
}

/* The same for an arriving packet. Some network cards leave its headers outside the part that programs read directly. */
static __always_inline enum parsed parse_arriving(struct __sk_buff *skb, struct segment *segment, struct bpf_sock_tuple *tuple)
{
	enum parsed parsed = parse_segment(skb, segment, tuple);

	if (parsed != IS_NOT_LINEAR)
		return parsed;
	bpf_skb_pull_data(skb, skb->len < HEADERS_MAX ? skb->len : HEADERS_MAX);
	return parse_segment(skb, segment, tuple);
}
