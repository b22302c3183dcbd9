/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Decides whether conntrack has to see a packet of a known connection. Sets its status and timeout if it does not. */

/* Conntrack's timeout for established connections of the mesh, as in `keptLong`. */
enum { KEPT_MS = 432000000 };

/*
 * Conntrack keeps a connection for this long after both ends have closed it. flow-counts.ts has the same value. The task's
 * own TCP keeps it for 60 seconds (TIME_WAIT) and may ignore a SYN from the same port. If the client uses that port through
 * another node meanwhile, conntrack has to give it a free one.
 */
enum { CLOSED_MS = 65000 };
/* The same after only the server has closed it. layout.ts has the same value. */
enum { HALF_CLOSED_MS = 3600000 };
/* The same after a reset by the task. The entry is gone before a client repeats a SYN, as with `keptLong`. */
enum { RESET_BY_TASK_MS = 1000 };
/* The same after a reset by the client. It may be forged, and the connection's next packet then renews the entry. */
enum { RESET_BY_CLIENT_MS = 10000 };

/* Whether a packet of an established TCP connection needs no attention by conntrack. `left`: of the timeout. */
static __always_inline int is_fresh(struct nf_conn *ct, enum direction direction, __s32 left, const struct mesh *here)
{
	if (left > (__s32)here->fresh_tcp)
		return 1;
	/*
	 * When conntrack has seen data of the server, it gives the client only some minutes to acknowledge it. This is a packet
	 * of the client. Without this, all packets of a busy connection would take the rules, because each has data.
	 *
	 * An answer proves less: all packets of the client may take the rules, by a link without a program. Conntrack must then
	 * see the answers too. Otherwise it would forget the connection after these minutes.
	 */
	return direction == ORIGINAL && left < (__s32)(here->fresh_tcp / 2) && ct->proto.tcp.last_index == TCP_ACK_SET &&
	       ct->proto.tcp.last_dir == REPLY && !bpf_ct_change_timeout(ct, KEPT_MS);
}

/*
 * Connections that the server has closed, by the address of conntrack's entry. The value is the timeout that this program
 * has given to the entry. While that is unchanged, conntrack has seen no later packet, and no other connection has the address.
 */
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 1 << 13);
	__type(key, __u64);
	__type(value, __u32);
} ending SEC(".maps");

/*
 * Whether a packet at the end of a connection needs no attention by conntrack, which gets only a new timeout. It never sees
 * the end, and lists the connection in its last state.
 *
 * If the client closes first, the rules handle the end, because its last packet may arrive by a link without a program. That
 * packet alone would make conntrack keep the connection for days.
 */
static __always_inline int is_ending(struct nf_conn *ct, enum direction direction, __u8 flags, __s32 left,
				     const struct mesh *here)
{
	__u64 entry = (__u64)ct;
	__u32 *known = left <= (__s32)here->half_closed ? bpf_map_lookup_elem(&ending, &entry) : 0;
	int is_known = known && *known == ct->timeout, is_by_client = (flags & FIN) && direction == ORIGINAL;
	int is_closed = is_known && left <= (__s32)here->closed;
	/* Its timeout is right already, or nearly. */
	if (is_closed ? left > (__s32)(here->closed / 2) :
			is_known && !is_by_client && left > (__s32)(here->half_closed - here->closed))
		return 1;
	if (!is_known && (is_by_client || !(flags & FIN) || left <= (__s32)here->fresh_tcp))
		return 0;
	if (bpf_ct_change_timeout(ct, is_closed || is_by_client ? CLOSED_MS : HALF_CLOSED_MS))
		return 0;
	__u32 timeout = ct->timeout;
	if (!known)
		return !bpf_map_update_elem(&ending, &entry, &timeout, BPF_ANY);
	*known = timeout;
	return 1;
}

/*
 * Whether the client's answer to the SYN-ACK completes a connection here. Conntrack stays in SYN_RECV until it sees the next
 * packet of the client, a minute later or at the end.
 */
static __always_inline int completes(struct nf_conn *ct, unsigned long status, enum direction direction, __u8 flags)
{
	return direction == ORIGINAL && (flags & (ACK | FIN | RST)) == ACK && (status & IPS_SEEN_REPLY) &&
	       !bpf_ct_change_status(ct, status | IPS_ASSURED) && !bpf_ct_change_timeout(ct, KEPT_MS);
}

static __always_inline int is_open_tcp(struct nf_conn *ct, unsigned long status, enum direction direction, __u8 flags,
				       const struct mesh *here)
{
	__s32 left = ct->timeout - (__u32)bpf_jiffies64();
	__u8 state = ct->proto.tcp.state;
	if (!(status & IPS_ASSURED))
		return state == TCP_CONNTRACK_SYN_RECV && completes(ct, status, direction, flags);
	if (flags & SYN) {
		/* The client has closed or reset its last connection from this port. Conntrack would continue that one. */
		if (!(flags & ACK) && state <= TCP_CONNTRACK_FIN_WAIT && left <= (__s32)here->closed)
			bpf_ct_change_timeout(ct, 0);
		return 0;
	}
	if (state != TCP_CONNTRACK_SYN_RECV && state != TCP_CONNTRACK_ESTABLISHED)
		return 0;
	/* Conntrack has missed the sequence numbers, so it would doubt the reset. Newer kernels then keep the entry for minutes. */
	if (flags & RST)
		return !bpf_ct_change_timeout(ct, direction == REPLY ? RESET_BY_TASK_MS : RESET_BY_CLIENT_MS);
	if (((flags & FIN) || left <= (__s32)here->half_closed) && is_ending(ct, direction, flags, left, here))
		return 1;
	return !(flags & FIN) && is_fresh(ct, direction, left, here);
}

static __always_inline int is_open_udp(struct nf_conn *ct, unsigned long status, const struct mesh *here)
{
	__s32 left = ct->timeout - (__u32)bpf_jiffies64();
	return (status & IPS_SEEN_REPLY) && left > (__s32)(status & IPS_ASSURED ? here->fresh_udp : here->fresh_young_udp);
}
