/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Finds and creates the record of a connection. Only connections that the task has accepted get one, from their first byte on. */

/* A record belongs to its socket and disappears with it. */
struct {
	__uint(type, BPF_MAP_TYPE_SK_STORAGE);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, int);
	__type(value, struct record);
} weft_records SEC(".maps");

/*
 * A client's first bytes can arrive before the connection has a socket: with TCP_DEFER_ACCEPT, with Fast Open, or when
 * the handshake's last packet is lost. Their record waits here. If the map is full, the oldest connection gets no record.
 */
struct early_key {
	__be16 client_port;
	__be16 task_port;
	/* The sequence number of the first byte. */
	__u32 first;
};
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 4096);
	__type(key, struct early_key);
	__type(value, struct record);
} weft_early SEC(".maps");

/* A processor waits this many rounds for a record's lock. Then it leaves its segment unread, like a lost one. */
enum { LOCK_ROUNDS_MAX = 1 << 14 };

/* The record for an arriving segment without a socket. `record_of` takes it only if the segment was the first one. */
static __always_inline struct record *early_record(const struct segment *segment)
{
	struct early_key key = { segment->ports[0], segment->ports[1], segment->sequence };
	struct record fresh = { .magic = MAGIC, .requests.first = segment->sequence };

	bpf_map_update_elem(&weft_early, &key, &fresh, BPF_NOEXIST);
	return bpf_map_lookup_elem(&weft_early, &key);
}

static __always_inline struct record *create_record(struct bpf_sock *sk, __be16 client_port, __be16 task_port)
{
	struct bpf_tcp_sock *tcp = bpf_tcp_sock(sk);

	/* In a connection that the task has opened, its SYN counts as an acknowledged byte. */
	if (!tcp || tcp->bytes_acked || sk->state == BPF_TCP_SYN_SENT)
		return NULL;
	__u32 next = tcp->rcv_nxt;
	__u64 received = tcp->bytes_received;
	struct early_key key = { client_port, task_port, next - received };
	struct record *early = bpf_map_lookup_elem(&weft_early, &key);
	struct record fresh = { .magic = MAGIC, .requests.first = key.first };

	if (early)
		fresh = *early;
	else if (received)
		return NULL;
	if (fresh.is_locked)
		return NULL;
	fresh.responses.first = tcp->snd_una;
	struct record *record = bpf_sk_storage_get(&weft_records, sk, &fresh, BPF_SK_STORAGE_GET_F_CREATE);

	if (early)
		bpf_map_delete_elem(&weft_early, &key);
	/* Another processor may have been faster. */
	return record ?: bpf_sk_storage_get(&weft_records, sk, NULL, 0);
}

/* Null for a connection that the task has opened, or that began before the programs were attached. */
static __always_inline struct record *record_of(struct bpf_sock *sk, __be16 client_port, __be16 task_port)
{
	return bpf_sk_storage_get(&weft_records, sk, NULL, 0) ?: create_record(sk, client_port, task_port);
}

/* Returns 1, which ends the loop, when the lock is free. */
static long is_unlocked(__u32 round __attribute__((unused)), struct record **record)
{
	return !*(volatile __u32 *)&(*record)->is_locked;
}

/* Returns 0 if it did not get the lock. The kernel's own lock for programs allows no calls while it is held. */
static __always_inline int lock(struct record *record)
{
	if (!__sync_lock_test_and_set(&record->is_locked, 1))
		return 1;
	bpf_loop(LOCK_ROUNDS_MAX, is_unlocked, &record, 0);
	return !__sync_lock_test_and_set(&record->is_locked, 1);
}

static __always_inline void unlock(struct record *record)
{
	__sync_lock_test_and_set(&record->is_locked, 0);
}
