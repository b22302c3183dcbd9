/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* What the programs store for each connection. record.ts reads it. */

/* Identifies Weft's values among those of other programs. The last byte is the version of the layout. */
enum { MAGIC = 0x57460002 };

/* What the next byte of a stream is. */
enum state {
	MESSAGE,
	/* These two are final. LOST: the stream was HTTP/1, and its framing is unknown from here on. */
	OTHER,
	LOST,

	/* Not read at all. */
	BODY,
	CHUNK,

	/* Searched for their end. */
	TARGET,
	REST_OF_LINE,

	/* Read byte by byte. */
	METHOD,
	LENGTH,
	CODING,
	CONNECTION_OPTION,
	CHUNK_SIZE,

	/* Read as one word. */
	REQUEST_VERSION,
	REQUEST_LINE_END,
	STATUS_VERSION,
	STATUS_CODE,
	NAME,
	AFTER_CONTENT,
	AFTER_TRANSFER,
	AFTER_TRANSFER_ENCODIN,
	AFTER_CONNECTI,
	CHUNK_END,
	TRAILER,
};

/* What the head of the current message has shown so far. */
enum {
	IS_HEAD = 1 << 0,
	IS_CONNECT = 1 << 1,
	IS_INTERIM = 1 << 2,
	HAS_NO_BODY = 1 << 3,
	HAS_LENGTH = 1 << 4,
	HAS_CODING = 1 << 5,
	IS_CHUNKED = 1 << 6,
	/* With the state OTHER: TLS, HTTP/2, or HTTP/1 after an upgrade. */
	IS_OPAQUE = 1 << 7,
};

/* One direction of a connection. A position is the number of bytes before it. */
struct stream {
	/* The end of the furthest segment. It is beyond `position` while bytes of a head or a chunk line are missing. */
	__u64 furthest;
	/* The next byte to read. */
	__u64 position;
	/* Bytes of the body or chunk that are still to come. */
	__u64 remaining;
	/* The part of a word or number that has been read. */
	__u64 word;
	/* TCP's sequence number of position 0. */
	__u32 first;
	/* Numbers of messages: with a first byte, with a valid first line, and complete. Interim responses are not `finished`. */
	__u32 begun;
	__u32 valid;
	__u32 finished;
	__u8 state;
	/* The state after REST_OF_LINE. */
	__u8 next_state;
	/* The bytes in `word`, and how many the state needs. */
	__u8 have;
	__u8 wanted;
	__u8 flags;
};

/* The program for arriving packets writes the upper half, and the one for leaving packets the lower half. */
struct record {
	__u32 magic;
	/* Several processors can receive packets of one connection at the same time. Sending is under the socket's lock. */
	__u32 is_locked;
	struct stream requests;
	/* Bit n % 64 is set if request n has the method HEAD. */
	__u64 heads;

	struct stream responses;
	/* The position of the "keep-alive" that became "close", or 0. */
	__u64 close_at;
	/* The bytes that the task had received when it last sent new ones, modulo 2^32. */
	__u32 answered;
};

static __always_inline int is_other(const struct record *record)
{
	return record->requests.state == OTHER || record->responses.state == OTHER;
}

static __always_inline int is_behind(const struct stream *stream)
{
	return stream->position < stream->furthest;
}

/* The position of a sequence number near the stream's end. It is negative before the stream's start. */
static __always_inline __s64 position_of(const struct stream *stream, __u32 sequence)
{
	return stream->furthest + (__s32)(sequence - stream->first - (__u32)stream->furthest);
}
