/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Finds out whether a host has IPsec policies. Only its own hooks know which packets these encrypt, and which arriving ones
 * must have been encrypted.
 */
#include "sk-buff.h"

static __always_inline int has_ipsec(const struct net *net)
{
	return (net->xfrm.policy_count[0] | net->xfrm.policy_count[1] | net->xfrm.policy_count[2]) != 0;
}

/* For a packet without a known flow. Without SEES_PACKETS, every packet may need it. */
static __always_inline int may_need_ipsec(struct __sk_buff *skb)
{
	if (!SEES_PACKETS)
		return 1;
	struct sk_buff *packet = bpf_cast_to_kern_ctx(skb);
	return has_ipsec(packet->dev->nd_net.net);
}
