/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Feeds the new bytes of a segment to the state machine. */

/* Text is copied from the packet in parts of this size. */
enum { WINDOW_BYTES = 512 };

/*
 * All that changes in the loop is in maps, whose content the verifier does not track. Linux 6.1 checks a loop's body
 * only once, and would take a variable on the stack for a constant.
 */
struct scratch {
	struct reading reading;
	/* Positions: the segment, the end of the furthest segment, and the part in `window`. */
	__s64 start;
	__s64 end;
	__u64 furthest;
	__u64 window_start;
	__u64 window_end;
	__u32 payload_at;
	__u8 window[WINDOW_BYTES + READ_BYTES_MAX];
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct scratch);
} weft_scratch SEC(".maps");

struct loop {
	struct __sk_buff *skb;
	struct record *record;
	struct scratch *scratch;
};
enum { GO_ON, STOP };

/* Copies text from the packet. Returns 0 if the segment does not have this position. */
static __always_inline int fill_window(struct __sk_buff *skb, struct scratch *scratch, __s64 position)
{
	if (position < scratch->start || position >= scratch->end)
		return 0;
	__u64 last = scratch->end - position - 1;

	if (last >= WINDOW_BYTES)
		last = WINDOW_BYTES - 1;
	/* The mask shows the limits to the verifier. */
	barrier_var(last);
	__u64 bytes = (last & (WINDOW_BYTES - 1)) + 1;

	scratch->window_start = position;
	scratch->window_end = position + bytes;
	return !bpf_skb_load_bytes(skb, scratch->payload_at + (position - scratch->start), scratch->window, bytes);
}

static __always_inline long step(struct loop *loop, const int is_request)
{
	struct scratch *scratch = loop->scratch;
	struct stream *stream = is_request ? &loop->record->requests : &loop->record->responses;
	const struct machine machine = { loop->record, stream, &scratch->reading, is_request };
	__u64 position = stream->position;

	if (stream->state == OTHER || stream->state == LOST || position >= scratch->furthest)
		return STOP;
	if (stream->state == BODY || stream->state == CHUNK) {
		skip_body(stream, scratch->furthest);
	} else if (position < scratch->window_end || fill_window(loop->skb, scratch, position)) {
		const __u8 *text = scratch->window + ((position - scratch->window_start) & (WINDOW_BYTES - 1));

		stream->position = position + read_text(&machine, text, scratch->window_end - position);
	} else {
		return STOP;
	}
	return stream->position < scratch->furthest ? GO_ON : STOP;
}

static long step_in_requests(__u32 index __attribute__((unused)), struct loop *loop)
{
	return step(loop, 1);
}

static long step_in_responses(__u32 index __attribute__((unused)), struct loop *loop)
{
	return step(loop, 0);
}

/*
 * Reads a segment. After a gap outside of a body, the stream stays at the gap until a retransmission fills it. Segments
 * that arrive meanwhile are not read, so the stream recovers only if they belong to a body or come again.
 */
static __always_inline void read_segment(struct __sk_buff *skb, const struct segment *segment, struct record *record,
					 const int is_request, int is_draining)
{
	struct stream *stream = is_request ? &record->requests : &record->responses;
	__u32 only = 0;
	struct scratch *scratch = bpf_map_lookup_elem(&weft_scratch, &only);

	if (!scratch)
		return;
	struct loop loop = { skb, record, scratch };

	scratch->reading = (struct reading){ stream->furthest, 0, segment->acknowledged, is_draining };
	scratch->start = position_of(stream, segment->sequence);
	scratch->end = scratch->start + segment->length;
	scratch->furthest = scratch->end > (__s64)stream->furthest ? (__u64)scratch->end : stream->furthest;
	scratch->window_end = 0;
	scratch->payload_at = segment->payload_at;
	/* Each step uses a byte of the segment, except for bodies before and after it. */
	bpf_loop(segment->length + 2, is_request ? step_in_requests : step_in_responses, &loop, 0);
	/* Written last. Otherwise a reader could see a stream that is behind. */
	stream->furthest = scratch->furthest;
}
