// SPDX-License-Identifier: MIT OR GPL-2.0-only
/*
 * Counts the HTTP/1 requests and responses on each TCP connection that a task has accepted. When the task has to stop,
 * the agent reads the counts and knows which connections have a request in progress.
 *
 * While the task drains, "Connection: keep-alive" in a response becomes "Connection: close". No other byte ever changes.
 * README.md has the rules. `npm run generate:offload` compiles this into gen/.
 */
#include "../offload/packets.h"
#include "record.h"
#include "segments.h"
#include "sockets.h"
#include "words.h"
#include "framing.h"
#include "payload.h"
#include "write-close.h"

/* The mark of a draining task's packet, in the space that the programs of one link share. */
enum { DRAINING = 0x57464452 };

/* For the packets that arrive at a task's link. */
SEC("tc")
int weft_http_in(struct __sk_buff *skb)
{
	struct segment segment;
	struct bpf_sock_tuple tuple;

	if (parse_arriving(skb, &segment, &tuple) != IS_SEGMENT || !segment.length)
		return NEXT;
	struct bpf_sock *sk = segment.tuple_bytes == sizeof(tuple.ipv4) ?
		bpf_sk_lookup_tcp(skb, &tuple, sizeof(tuple.ipv4), BPF_F_CURRENT_NETNS, 0) :
		bpf_sk_lookup_tcp(skb, &tuple, sizeof(tuple.ipv6), BPF_F_CURRENT_NETNS, 0);

	if (!sk)
		return NEXT;
	struct record *record =
		sk->state == BPF_TCP_LISTEN ? early_record(&segment) : record_of(sk, segment.ports[0], segment.ports[1]);

	/* The client's first segment is always read, because an HTTP/2 server may speak before it. */
	if (record && (!is_other(record) || !record->requests.furthest) && lock(record)) {
		read_segment(skb, &segment, record, 1, 0);
		unlock(record);
	}
	bpf_sk_release(sk);
	return NEXT;
}

/* For the packets that leave it. */
SEC("tc")
int weft_http_out(struct __sk_buff *skb)
{
	struct segment segment;
	struct bpf_sock *sk = skb->sk;
	int is_draining = skb->cb[0] == DRAINING;

	if (!sk || parse_segment(skb, &segment, NULL) != IS_SEGMENT)
		return NEXT;
	sk = bpf_sk_fullsock(sk);
	if (!sk)
		return NEXT;
	/* An acknowledgement also moves an early record to its socket. */
	struct record *record = record_of(sk, segment.ports[1], segment.ports[0]);

	if (!record || !segment.length)
		return NEXT;
	struct stream *responses = &record->responses;
	__s64 end = position_of(responses, segment.sequence) + segment.length;

	if (end > (__s64)responses->furthest)
		record->answered = segment.acknowledged - record->requests.first;
	if (!is_other(record))
		read_segment(skb, &segment, record, 0, is_draining);
	else if (end > (__s64)responses->furthest)
		responses->furthest = end;
	return record->close_at ? write_close(skb, &segment, record) : NEXT;
}

/*
 * Runs before `weft_http_out` while a task drains. It uses no map, so a daemon can add it to the programs that an
 * earlier daemon has attached.
 */
SEC("tc")
int weft_http_drain(struct __sk_buff *skb)
{
	skb->cb[0] = DRAINING;
	return NEXT;
}

char LICENSE[] SEC("license") = "Dual MIT/GPL";
