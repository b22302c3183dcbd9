/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds out whether a host has IPsec policies. Only its own hooks know which packets these encrypt, and which arriving ones
 * must have been encrypted.
 */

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
};
#pragma clang attribute pop
extern void *bpf_cast_to_kern_ctx(void *skb) __ksym __weak;
extern __u32 LINUX_KERNEL_VERSION __kconfig;

/* Whether the kernel has `bpf_cast_to_kern_ctx`. It removes the other case when it loads a program. */
#define SEES_POLICIES (LINUX_KERNEL_VERSION >= KERNEL_VERSION(6, 2, 0))

static __always_inline int has_ipsec(const struct net *net)
{
	return (net->xfrm.policy_count[0] | net->xfrm.policy_count[1] | net->xfrm.policy_count[2]) != 0;
}

/* For a packet without a known flow. Without SEES_POLICIES, every packet may need it. */
static __always_inline int may_need_ipsec(struct __sk_buff *skb)
{
	if (!SEES_POLICIES)
		return 1;
	struct sk_buff *packet = bpf_cast_to_kern_ctx(skb);
	return has_ipsec(packet->dev->nd_net.net);
}
