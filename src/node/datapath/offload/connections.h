/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Decides whether conntrack has to see a packet of a known connection. It sees the handshake, the first FIN and all packets
 * after that. In between, each packet renews the timeout here.
 *
 * The compiler gets three timeouts from the daemon's sources (testing/constants.ts):
 * - ESTABLISHED_MS: that of established connections.
 * - RESET_BY_TASK_MS: after a reset by the task. The entry is gone before a client repeats a SYN.
 * - RESET_BY_CLIENT_MS: after a reset by the client. It may be forged, and the next packet then renews the entry.
 */

/*
 * The timeout while the client has not acknowledged data, so that a vanished client is forgotten. It is longer than
 * conntrack's own (`mesh.awaiting`), which shows that conntrack has seen the data.
 */
enum { UNACKNOWLEDGED_MS = 600000 };

/* A TCP packet as far as its connection's state depends on it. */
struct segment {
	__u8 flags;
	__u8 has_data;
};

static __always_inline enum reason keep_for(struct nf_conn *ct, __u32 milliseconds)
{
	return bpf_ct_change_timeout(ct, milliseconds) ? FAILED : FORWARDED;
}

/* Returns FORWARDED, or the reason why conntrack has to see the packet. */
static __always_inline enum reason track_tcp(struct nf_conn *ct, unsigned long status, enum direction direction,
					     struct segment segment, const struct mesh *here)
{
	__u8 state = ct->proto.tcp.state;
	if (state > TCP_CONNTRACK_ESTABLISHED)
		return CLOSING;
	if (state < TCP_CONNTRACK_ESTABLISHED || !(status & IPS_ASSURED))
		return HANDSHAKE;
	__s32 left = ct->timeout - (__u32)bpf_jiffies64();
	int was_reset = left <= (__s32)here->reset;
	if (segment.flags & SYN) {
		/* Conntrack has missed the reset, and would continue the last connection from this port. */
		if (was_reset && !(segment.flags & ACK))
			bpf_ct_change_timeout(ct, 0);
		return HANDSHAKE;
	}
	if (segment.flags & FIN)
		return CLOSING;
	/* Conntrack has missed the sequence numbers. It would doubt the reset, and keep the entry for minutes. */
	if (segment.flags & RST)
		return keep_for(ct, direction == REPLY ? RESET_BY_TASK_MS : RESET_BY_CLIENT_MS);
	if (direction == ORIGINAL)
		return keep_for(ct, ESTABLISHED_MS);
	/* The client's packets may arrive by a link without a program. Conntrack then needs the replies to follow them. */
	if (!was_reset && left <= (__s32)here->awaiting)
		return UNACKNOWLEDGED;
	return keep_for(ct, segment.has_data || was_reset ? UNACKNOWLEDGED_MS : ESTABLISHED_MS);
}

static __always_inline enum reason track_udp(struct nf_conn *ct, unsigned long status, const struct mesh *here)
{
	if (!(status & IPS_SEEN_REPLY))
		return HANDSHAKE;
	__s32 left = ct->timeout - (__u32)bpf_jiffies64();
	return left > (__s32)(status & IPS_ASSURED ? here->fresh_udp : here->fresh_young_udp) ? FORWARDED : UDP_TIMEOUT;
}
