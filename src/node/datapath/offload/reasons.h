/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Counts how each run of a program ends. shared/mesh/offload-reasons.ts has the same list, with the meanings. */

enum reason {
	FORWARDED,
	WRAPPED,
	REPEATED,
	TUNNEL_DEVICE,
	MARK_RULE,
	IPSEC,
	PROTOCOL,
	HEADER,
	OTHER_PORT,
	UNKNOWN_FLOW,
	OTHER_FLOW,
	HELPER,
	CONNTRACK_MARK,
	HANDSHAKE,
	CLOSING,
	UNACKNOWLEDGED,
	UDP_TIMEOUT,
	NO_ROUTE,
	NO_NEIGHBOUR,
	MTU,
	OTHER_LINK,
	UNKNOWN_ADDRESS,
	FAILED,
	DROPPED,
	REASONS,
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, REASONS);
	__type(key, __u32);
	__type(value, __u64);
} reasons SEC(".maps");

/* Counts the packet and returns the verdict. Every program ends with it. */
static __always_inline int leave(enum reason reason, int verdict)
{
	__u32 key = verdict == DROP ? DROPPED : reason;
	__u64 *packets = bpf_map_lookup_elem(&reasons, &key);
	if (packets)
		*packets += 1;
	return verdict;
}
