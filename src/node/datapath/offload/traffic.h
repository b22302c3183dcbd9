/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Counts the packets that the programs forward. Conntrack counts only the others. */

struct port_of_endpoint {
	__be32 address[4];
	__be16 published_port;
	__u8 protocol;
	__u8 family;
};
struct carried {
	__u64 packets[2];	/* by direction */
	__u64 bytes[2];
};
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);	/* further endpoints work but are not counted */
	__type(key, struct port_of_endpoint);
	__type(value, struct carried);
} traffic SEC(".maps");

/* Counts the packet for its port and direction. */
static __always_inline void count(const struct port_of_endpoint *port, enum direction direction, __u32 bytes)
{
	struct carried *carried = bpf_map_lookup_elem(&traffic, port);
	if (!carried) {
		struct carried nothing = {};
		bpf_map_update_elem(&traffic, port, &nothing, BPF_NOEXIST);
		carried = bpf_map_lookup_elem(&traffic, port);
		if (!carried)
			return;
	}
	int is_reply = direction == REPLY;
	carried->packets[is_reply] += 1;
	carried->bytes[is_reply] += bytes;
}
