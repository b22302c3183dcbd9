/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* The kernel's own structure of a packet, which has more than a program's context. */
#include <bpf/bpf_core_read.h>

/* Parts of kernel structures. libbpf adapts the offsets to the running kernel. */
#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)
/* Numbers of IPsec policies: for input, output and forwarded packets. */
struct netns_xfrm {
	unsigned int policy_count[3];
};
struct net {
	struct netns_xfrm xfrm;
};
typedef struct {
	struct net *net;
} possible_net_t;
struct net_device {
	possible_net_t nd_net;
};
struct sk_buff {
	struct net_device *dev;
	__u8 ip_summed : 2;
};
#pragma clang attribute pop
extern void *bpf_cast_to_kern_ctx(void *skb) __ksym __weak;
extern __u32 LINUX_KERNEL_VERSION __kconfig;

/* Whether the kernel has `bpf_cast_to_kern_ctx`. It removes the other case when it loads a program. */
#define SEES_PACKETS (LINUX_KERNEL_VERSION >= KERNEL_VERSION(6, 2, 0))
