/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* The kernel's conntrack as the programs use it: parts of its entries, and its functions for eBPF. */
#include <bpf/bpf_core_read.h>

/* Parts of kernel structures. libbpf adapts the offsets to the running kernel. */
#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)
union nf_inet_addr {
	__be32 all[4];
};
struct nf_conntrack_man {
	union nf_inet_addr u3;
	union {
		__be16 all;
	} u;
};
struct nf_conntrack_tuple {
	struct nf_conntrack_man src;
	struct {
		union nf_inet_addr u3;
		union {
			__be16 all;
		} u;
	} dst;
};
struct nf_conntrack_tuple_hash {
	struct nf_conntrack_tuple tuple;
};
struct nf_conntrack_zone {
	__u16 id;
};
struct ip_ct_tcp {
	__u8 state;
};
union nf_conntrack_proto {
	struct ip_ct_tcp tcp;
};
struct nf_conn {
	possible_net_t ct_net;
	__u32 timeout;
	struct nf_conntrack_zone zone;
	struct nf_conntrack_tuple_hash tuplehash[2];
	unsigned long status;
	__u32 mark;
	union nf_conntrack_proto proto;
};
#pragma clang attribute pop

struct bpf_ct_opts {
	__s32 netns_id;
	__s32 error;
	__u8 l4proto;
	__u8 dir;
	__u16 ct_zone_id;
	__u8 ct_zone_dir;	/* 0 for both directions */
	__u8 reserved[3];
};
/* Whether the kernel can search conntrack's zones. Older ones accept only the options before `ct_zone_dir`. */
#define SEES_ZONES (LINUX_KERNEL_VERSION >= KERNEL_VERSION(6, 11, 0))
enum { OPTS_WITHOUT_ZONE = 12 };
extern struct nf_conn *bpf_skb_ct_lookup(struct __sk_buff *skb, struct bpf_sock_tuple *tuple, __u32 tuple_size,
					 struct bpf_ct_opts *opts, __u32 opts_size) __ksym;
extern int bpf_ct_change_timeout(struct nf_conn *ct, __u32 milliseconds) __ksym;
extern void bpf_ct_release(struct nf_conn *ct) __ksym;

enum direction { ORIGINAL, REPLY };
/* include/uapi/linux/netfilter/nf_conntrack_common.h */
enum { IPS_SEEN_REPLY = 1 << 1, IPS_ASSURED = 1 << 2, IPS_DST_NAT = 1 << 5, IPS_SEQ_ADJUST = 1 << 6, IPS_HELPER = 1 << 13 };
enum { TCP_CONNTRACK_ESTABLISHED = 3 };

/* Copies one of conntrack's tuples, reversed. That is the tuple of the other direction's packets after translation. */
#define COPY_REVERSED(copy, original, words)                       \
	do {                                                       \
		COPY((copy)->from, (original)->dst.u3.all, words); \
		COPY((copy)->to, (original)->src.u3.all, words);   \
		(copy)->from_port = (original)->dst.u.all;         \
		(copy)->to_port = (original)->src.u.all;           \
	} while (0)

/* Searches conntrack for a packet's flow, or with `is_reversed` for the flow of its answer. */
static __always_inline struct nf_conn *look_up(struct __sk_buff *skb, const struct tuple *tuple, int family, int is_reversed,
					       struct bpf_ct_opts *opts)
{
	struct bpf_sock_tuple key = {};
	const __u32 opts_size = SEES_ZONES ? sizeof(*opts) : OPTS_WITHOUT_ZONE;
	const __be32 *from = is_reversed ? tuple->to : tuple->from, *to = is_reversed ? tuple->from : tuple->to;
	__be16 from_port = is_reversed ? tuple->to_port : tuple->from_port;
	__be16 to_port = is_reversed ? tuple->from_port : tuple->to_port;
	if (family == AF_INET) {
		key.ipv4.saddr = from[0];
		key.ipv4.daddr = to[0];
		key.ipv4.sport = from_port;
		key.ipv4.dport = to_port;
		return bpf_skb_ct_lookup(skb, &key, sizeof(key.ipv4), opts, opts_size);
	}
	COPY(key.ipv6.saddr, from, 4);
	COPY(key.ipv6.daddr, to, 4);
	key.ipv6.sport = from_port;
	key.ipv6.dport = to_port;
	return bpf_skb_ct_lookup(skb, &key, sizeof(key.ipv6), opts, opts_size);
}

/* Whether the host has IPsec policies. Only its own hooks know which packets must be encrypted. */
static __always_inline int has_policies(struct nf_conn *ct)
{
	return has_ipsec(ct->ct_net.net);
}
