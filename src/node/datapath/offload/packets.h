/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Headers of packets, and the programs' verdicts. */
#include <linux/types.h>
#include <linux/bpf.h>
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

enum { AF_INET = 2, AF_INET6 = 10, ETH_P_IP = 0x0800, ETH_P_IPV6 = 0x86dd, IPPROTO_TCP = 6, IPPROTO_UDP = 17 };
enum { PACKET_HOST = 0 };

/* The compiler copies bytes one by one, so an address consists of larger parts. */
struct mac {
	__be16 parts[3];
};
struct ethernet {
	struct mac to;
	struct mac from;
	__be16 protocol;
};
struct ipv4 {
	__u8 version_and_length;
	__u8 tos;
	__be16 length;
	__be16 id;
	__be16 fragment;
	__u8 ttl;
	__u8 protocol;
	__u16 check;
	__be32 from;
	__be32 to;
};
struct ipv6 {
	__be32 version_and_class;
	__be16 payload_length;
	__u8 protocol;
	__u8 hop_limit;
	__be32 from[4];
	__be32 to[4];
};
/* The common start of TCP and UDP headers, and fields of TCP. */
struct transport {
	__be16 from;
	__be16 to;
	__be32 sequence;
	__be32 acknowledged;
	__u8 length;
	__u8 flags;
	__be16 window;
	__u16 check;
	__be16 urgent;
};
enum { UDP_HEADER = 8, UDP_CHECK = 6, TCP_CHECK = 16, FIN = 0x01, SYN = 0x02, RST = 0x04, ACK = 0x10 };

/* Source and destination. An IPv4 address is in the first word. */
struct tuple {
	__be32 from[4];
	__be32 to[4];
	__be16 from_port;
	__be16 to_port;
};

#define COPY(to, from, words)                              \
	for (int word = 0; word < (words); word++)         \
		(to)[word] = (from)[word]

#define ETHERNET_HEADER 14
/* Passes the packet on to other programs at this link, and then to the host's hooks. */
#define NEXT -1
#define DROP 2

/* One's complement sum of 16-bit words (RFC 1071), folded. */
static __always_inline __u16 folded(__u32 sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	return (sum & 0xffff) + (sum >> 16);
}

/* The sum of both halves of an address, for `folded`. */
static __always_inline __u32 words_of(__be32 address)
{
	return (address & 0xffff) + (address >> 16);
}

/* The index of the link at which the program runs. */
static __always_inline __u32 link_of(const struct __sk_buff *skb)
{
	__u32 link = skb->ifindex;
	/* Otherwise clang may compute an address in the context, which the kernel refuses. */
	barrier_var(link);
	return link;
}

static __always_inline int is_same_mac(const struct mac *one, const struct mac *other)
{
	return one->parts[0] == other->parts[0] && one->parts[1] == other->parts[1] && one->parts[2] == other->parts[2];
}
