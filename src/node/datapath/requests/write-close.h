/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * Writes "close" over the "keep-alive" that the state machine has chosen. TCP keeps the task's own text, so each
 * retransmission of these bytes needs the same change.
 */

/* `at`: an offset in the payload. */
static __always_inline int write_byte(struct __sk_buff *skb, const struct segment *segment, __u32 at, __u8 byte)
{
	__u8 old = 0;
	/* A checksum is a sum of pairs of bytes. */
	int shift = at % 2 * 8;

	/* The kernel first copies the packet's start, so it never writes to pages of the task or of a file. */
	return bpf_skb_load_bytes(skb, segment->payload_at + at, &old, 1) ||
	       bpf_skb_store_bytes(skb, segment->payload_at + at, &byte, 1, 0) ||
	       bpf_l4_csum_replace(skb, segment->tcp_at + TCP_CHECK, old << shift, byte << shift, 2);
}

/* Returns the packet's verdict. A packet that cannot be changed is dropped, and TCP sends it again. */
static __always_inline int write_close(struct __sk_buff *skb, const struct segment *segment, const struct record *record)
{
	__s64 close_at = record->close_at - position_of(&record->responses, segment->sequence);

	for (int index = 0; index < KEEP_ALIVE_BYTES; index++) {
		__u64 at = close_at + index;
		/* The spaces keep the length, so TCP's sequence numbers stay the same. */
		__u8 byte = byte_at(WORD("     clo"), WORD("se"), index);

		if (at < segment->length && write_byte(skb, segment, at, byte))
			return DROP;
	}
	return NEXT;
}
