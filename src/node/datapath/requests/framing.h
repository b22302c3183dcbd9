/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/*
 * The framing of HTTP/1 (RFC 9112) as a state machine: finds where each request and each response ends. The text may be
 * cut at any byte. Most functions take one byte or one word, and set the stream's next state.
 */

/* `heads` has a bit for this many unanswered requests. */
enum { PIPELINE_MAX = 64 };
/* One step reads no further than a search, and the start of the next line. */
enum { READ_BYTES_MAX = SEARCH_BYTES + 2 * WORD_BYTES };
/* More digits than these could overflow. */
enum { LENGTH_DIGITS_MAX = 19, CHUNK_SIZE_BITS_MAX = 60 };
/* Values of `have` after the end of a number, and in a header value that is not "keep-alive". */
enum { AFTER_NUMBER = 0xff, NO_MATCH = 0xff };
/* The length of a response that ends with its connection. */
#define ENDLESS (~0ULL)

/* The first byte of a TLS connection (RFC 8446 5.1). */
enum { TLS_HANDSHAKE = 0x16 };

enum { KEEP_ALIVE_BYTES = sizeof("keep-alive") - 1 };

/* What the state machine knows of the current segment. */
struct reading {
	/* The position of the segment's first byte that was never sent before. */
	__u64 new_from;
	/* The position of the last "keep-alive". */
	__u64 keep_alive_at;
	__u32 acknowledged;
	__u32 is_draining;
};

/* `is_request` is a constant, so the compiler makes one machine for each direction. */
struct machine {
	struct record *record;
	struct stream *stream;
	struct reading *reading;
	int is_request;
};

static __always_inline void expect(struct stream *stream, enum state state, __u8 bytes)
{
	stream->state = state;
	stream->word = 0;
	stream->have = 0;
	stream->wanted = bytes;
}

static __always_inline void enter(struct stream *stream, enum state state)
{
	expect(stream, state, WORD_BYTES);
}

/* Enters a state at the start of the next line. `last`: the byte that was read last. */
static __always_inline void enter_next_line(struct stream *stream, enum state state, __u8 last)
{
	stream->next_state = state;
	enter(stream, last == '\n' ? state : REST_OF_LINE);
}

/* The text is no valid HTTP/1. */
static __always_inline void give_up(struct stream *stream)
{
	stream->state = stream->valid ? LOST : OTHER;
}

/* The connection carries requests that the state machine cannot see. */
static __always_inline void become_opaque(struct stream *stream)
{
	stream->flags = IS_OPAQUE;
	stream->state = OTHER;
}

static __always_inline void finish_message(struct stream *stream)
{
	if (!(stream->flags & IS_INTERIM))
		stream->finished++;
	enter(stream, MESSAGE);
}

static __always_inline int is_blank(__u8 byte)
{
	return byte == ' ' || byte == '\t' || byte == '\r';
}

static __always_inline int is_line_end(__u64 word)
{
	return word == WORD("\r\n") || word == WORD("\n");
}

static __always_inline int is_version(__u64 word)
{
	return word == WORD("HTTP/1.1") || word == WORD("HTTP/1.0");
}

/* ---- The first line ---- */

static __always_inline void begin_request(struct stream *stream, __u8 byte)
{
	/* Some clients send an empty line after a body (RFC 9112 2.2). */
	if (byte == '\r' || byte == '\n')
		return;
	stream->begun++;
	stream->flags = 0;
	enter(stream, METHOD);
}

static __always_inline void read_method(struct stream *stream, __u8 byte)
{
	/* All registered methods consist of these characters. */
	if ((byte >= 'A' && byte <= 'Z') || byte == '-' || byte == '_') {
		stream->word = stream->word >> 8 | (__u64)byte << 56;
		return;
	}
	if (byte == TLS_HANDSHAKE && !stream->word && !stream->valid)
		return become_opaque(stream);
	if (byte != ' ' || !stream->word)
		return give_up(stream);
	if (stream->word == WORD("HEAD") << 32)
		stream->flags = IS_HEAD;
	if (stream->word == WORD("CONNECT") << 8)
		stream->flags = IS_CONNECT;
	enter(stream, TARGET);
}

static __always_inline void end_request_line(struct record *record)
{
	struct stream *stream = &record->requests;
	__u64 bit = 1ULL << stream->valid % PIPELINE_MAX;
	__u64 heads = stream->flags & IS_HEAD ? record->heads | bit : record->heads & ~bit;

	if (stream->flags & IS_CONNECT)
		return become_opaque(stream);
	/* The bit still belongs to an earlier request. */
	if (heads != record->heads && stream->valid - record->responses.finished >= PIPELINE_MAX)
		return enter(stream, LOST);
	record->heads = heads;
	stream->valid++;
	enter(stream, NAME);
}

static __always_inline void begin_response(struct record *record, __u8 byte)
{
	struct stream *stream = &record->responses, *requests = &record->requests;

	if (byte != 'H')
		return give_up(stream);
	/* The end of a response depends on the method of its request. */
	if (requests->valid == stream->finished)
		return enter(stream, requests->valid || is_behind(requests) ? LOST : OTHER);
	stream->begun++;
	enter(stream, STATUS_VERSION);
}

/* `word`: a space, three digits, and the byte after them. */
static __always_inline void read_status(struct record *record, __u64 word, __u8 last)
{
	struct stream *stream = &record->responses;
	__u64 code = first_bytes(word >> 8, 3);
	__u8 hundreds = code, tens = code >> 8, ones = code >> 16;

	if ((__u8)word != ' ' || hundreds < '1' || hundreds > '9' || tens < '0' || tens > '9' || ones < '0' || ones > '9')
		return give_up(stream);
	if (!is_blank(last) && last != '\n')
		return give_up(stream);
	if (code == WORD("101"))
		return become_opaque(stream);
	stream->valid++;
	if (hundreds == '1')
		stream->flags = IS_INTERIM | HAS_NO_BODY;
	else if (code == WORD("204") || code == WORD("304") || record->heads >> stream->finished % PIPELINE_MAX & 1)
		stream->flags = HAS_NO_BODY;
	else
		stream->flags = 0;
	enter_next_line(stream, NAME, last);
}

/* ---- Headers ---- */

/* RFC 9112 6.3. */
static __always_inline void end_head(const struct machine *machine)
{
	struct stream *stream = machine->stream;

	if (stream->flags & HAS_NO_BODY)
		return finish_message(stream);
	if (stream->flags & IS_CHUNKED)
		return enter(stream, CHUNK_SIZE);
	if (stream->flags & HAS_CODING && machine->is_request)
		return give_up(stream);
	if (stream->flags & HAS_CODING || !(stream->flags & HAS_LENGTH))
		stream->remaining = machine->is_request ? 0 : ENDLESS;
	if (!stream->remaining)
		return finish_message(stream);
	enter(stream, BODY);
}

/* `word`: the start of a line, in lower case. */
static __always_inline void read_name(const struct machine *machine, __u64 word, __u8 last)
{
	struct stream *stream = machine->stream;

	if (word == WORD("content-"))
		expect(stream, AFTER_CONTENT, sizeof("length:") - 1);
	else if (word == WORD("transfer"))
		enter(stream, AFTER_TRANSFER);
	else if (!machine->is_request && word == WORD("connecti") && machine->reading->is_draining)
		expect(stream, AFTER_CONNECTI, sizeof("on:") - 1);
	else if (is_line_end(word))
		end_head(machine);
	else
		enter_next_line(stream, NAME, last);
}

/* Whether a line that begins with these nine bytes is a header that does not matter. Most are, and skip `read_name`. */
static __always_inline int is_other_header(const struct machine *machine, const __u8 *line)
{
	__u64 word = lower(*(const __u64 *)line);

	if (word == WORD("content-"))
		return lower(line[WORD_BYTES]) != 'l';
	if (word == WORD("connecti"))
		return machine->is_request || !machine->reading->is_draining;
	return word != WORD("transfer") && line[0] > '\r';
}

/* Goes on with a header whose name matches so far, and skips any other. */
static __always_inline void expect_if(int is_match, struct stream *stream, enum state state, __u8 bytes, __u8 last)
{
	if (is_match)
		expect(stream, state, bytes);
	else
		enter_next_line(stream, NAME, last);
}

/* The value of Content-Length. */
static __always_inline void read_length(struct stream *stream, __u8 byte)
{
	if (byte >= '0' && byte <= '9' && stream->have < LENGTH_DIGITS_MAX) {
		stream->word = stream->word * 10 + (byte - '0');
		stream->have++;
	} else if (is_blank(byte)) {
		if (stream->have)
			stream->have = AFTER_NUMBER;
	} else if (byte != '\n' || !stream->have || (stream->flags & HAS_LENGTH && stream->remaining != stream->word)) {
		give_up(stream);
	} else {
		stream->flags |= HAS_LENGTH;
		stream->remaining = stream->word;
		enter(stream, NAME);
	}
}

/* The value of Transfer-Encoding. Only the last coding of the list counts. */
static __always_inline void read_coding(struct stream *stream, __u8 byte)
{
	if (byte == '\n') {
		stream->flags &= ~IS_CHUNKED;
		stream->flags |= lower(stream->word) == WORD("chunked") << 8 ? HAS_CODING | IS_CHUNKED : HAS_CODING;
		enter(stream, NAME);
	} else if (byte == ',') {
		stream->word = 0;
	} else if (!is_blank(byte)) {
		stream->word = stream->word >> 8 | (__u64)byte << 56;
	}
}

/* Whether the client can close the connection after the current response, and loses no request by that. */
static __always_inline int is_last_response(const struct machine *machine)
{
	const struct stream *requests = &machine->record->requests, *responses = &machine->record->responses;

	/* TCP has received exactly the bytes that the state machine has read. */
	if (is_behind(requests) || position_of(requests, machine->reading->acknowledged) != (__s64)requests->position)
		return 0;
	return !(responses->flags & IS_INTERIM) && requests->state == MESSAGE && requests->finished == responses->finished + 1;
}

/* The value of a response's Connection. Decides whether it becomes "close". */
static __always_inline void read_connection_option(const struct machine *machine, __u8 byte, __u64 position)
{
	struct stream *stream = machine->stream;
	struct reading *reading = machine->reading;
	__u64 have = stream->have;

	if (byte == '\n') {
		/* Bytes of an earlier segment have left unchanged. */
		int is_in_segment = reading->keep_alive_at >= reading->new_from;

		if (have == KEEP_ALIVE_BYTES && is_in_segment && !machine->record->close_at && is_last_response(machine))
			machine->record->close_at = reading->keep_alive_at;
		return enter(stream, NAME);
	}
	if (is_blank(byte) && (have == 0 || have == KEEP_ALIVE_BYTES))
		return;
	if (have == 0)
		reading->keep_alive_at = position;
	int is_match = have < KEEP_ALIVE_BYTES && lower(byte) == byte_at(WORD("keep-ali"), WORD("ve"), have);

	stream->have = is_match ? have + 1 : NO_MATCH;
}

/* ---- Bodies ---- */

static __always_inline void read_chunk_size(struct stream *stream, __u8 byte)
{
	__u8 letter = lower(byte);
	int is_digit = byte >= '0' && byte <= '9';

	if (is_digit || (letter >= 'a' && letter <= 'f')) {
		if (stream->word >> CHUNK_SIZE_BITS_MAX)
			return give_up(stream);
		stream->word = stream->word << 4 | (is_digit ? byte - '0' : letter - 'a' + 10);
		stream->have = 1;
	} else if (stream->have && (is_blank(byte) || byte == ';' || byte == '\n')) {
		stream->remaining = stream->word;
		enter_next_line(stream, stream->remaining ? CHUNK : TRAILER, byte);
	} else {
		give_up(stream);
	}
}

/* Passes over the bytes of a body or chunk before `end`, also over those that have not arrived. */
static __always_inline void skip_body(struct stream *stream, __u64 end)
{
	__u64 bytes = end - stream->position;

	if (bytes > stream->remaining)
		bytes = stream->remaining;
	stream->position += bytes;
	stream->remaining -= bytes;
	if (stream->remaining)
		return;
	if (stream->state == CHUNK)
		expect(stream, CHUNK_END, 2);
	else
		finish_message(stream);
}

/* ---- One step ---- */

static __always_inline void read_word(const struct machine *machine, __u64 word, __u8 last)
{
	struct stream *stream = machine->stream;
	enum state state = stream->state;

	if (state == NAME)
		read_name(machine, lower(word), last);
	else if (state == AFTER_CONTENT)
		expect_if(lower(word) == WORD("length:"), stream, LENGTH, 0, last);
	else if (machine->is_request && state == REQUEST_VERSION && is_version(word))
		expect(stream, REQUEST_LINE_END, 2);
	else if (machine->is_request && state == REQUEST_VERSION && word == WORD("HTTP/2.0"))
		become_opaque(stream);
	else if (machine->is_request && state == REQUEST_LINE_END && is_line_end(word))
		end_request_line(machine->record);
	else if (!machine->is_request && state == STATUS_VERSION && is_version(word))
		expect(stream, STATUS_CODE, sizeof(" 200 ") - 1);
	else if (!machine->is_request && state == STATUS_CODE)
		read_status(machine->record, word, last);
	else if (state == AFTER_TRANSFER)
		expect_if(lower(word) == WORD("-encodin"), stream, AFTER_TRANSFER_ENCODIN, sizeof("g:") - 1, last);
	else if (state == AFTER_TRANSFER_ENCODIN)
		expect_if(lower(word) == WORD("g:"), stream, CODING, 0, last);
	else if (!machine->is_request && state == AFTER_CONNECTI)
		expect_if(lower(word) == WORD("on:"), stream, CONNECTION_OPTION, 0, last);
	else if (state == CHUNK_END && is_line_end(word))
		enter(stream, CHUNK_SIZE);
	else if (state == TRAILER && is_line_end(word))
		finish_message(stream);
	else if (state == TRAILER)
		enter_next_line(stream, TRAILER, last);
	else
		give_up(stream);
}

/* Adds bytes to the stream's word, and reads the word when it has its length or ends a line. */
static __always_inline __u64 collect_word(const struct machine *machine, const __u8 *text, __u64 length)
{
	struct stream *stream = machine->stream;
	__u64 word = *(const __u64 *)text, used = stream->wanted - stream->have;

	if (used > length)
		used = length;
	__u64 found = first_bytes(line_feeds(word), used);

	if (found)
		used = index_of(found) + 1;
	word = first_bytes(word, used);
	__u8 last = word >> 8 * (used - 1);

	word = stream->word | word << 8 * stream->have;
	if (found || stream->have + used == stream->wanted) {
		read_word(machine, word, last);
	} else {
		stream->word = word;
		stream->have += used;
	}
	return used;
}

static __always_inline __u64 read_bytes(const struct machine *machine, const __u8 *text, __u64 length)
{
	struct stream *stream = machine->stream;
	enum state state = stream->state;
	__u64 used = 0;

#pragma nounroll
	for (; used < WORD_BYTES && used < length && stream->state == state; used++) {
		if (state == LENGTH)
			read_length(stream, text[used]);
		else if (machine->is_request && state == METHOD)
			read_method(stream, text[used]);
		else if (state == CHUNK_SIZE)
			read_chunk_size(stream, text[used]);
		else if (state == CODING)
			read_coding(stream, text[used]);
		else if (!machine->is_request && state == CONNECTION_OPTION)
			read_connection_option(machine, text[used], stream->position + used);
	}
	return used;
}

static __always_inline __u64 skip_target(struct stream *stream, const __u8 *text, __u64 length)
{
	__u64 at = search(text, SPACE_OR_CONTROL);

	if (at >= length || at >= SEARCH_BYTES)
		return length < SEARCH_BYTES ? length : SEARCH_BYTES;
	if (text[at] == ' ')
		enter(stream, REQUEST_VERSION);
	else
		give_up(stream);
	return at + 1;
}

/* Stays in its state if the next line does not matter either. */
static __always_inline __u64 skip_line(const struct machine *machine, const __u8 *text, __u64 length)
{
	struct stream *stream = machine->stream;
	__u64 at = search(text, LINE_FEED), next = at + 1;

	if (at >= length || at >= SEARCH_BYTES)
		return length < SEARCH_BYTES ? length : SEARCH_BYTES;
	if (stream->next_state != NAME || next + WORD_BYTES >= length || !is_other_header(machine, text + next))
		stream->state = stream->next_state;
	return next;
}

/*
 * Reads the start of a text outside of bodies, and returns the number of bytes that it has used. `length` is at least 1.
 * READ_BYTES_MAX at `text` must be readable, whatever its length.
 */
static __always_inline __u64 read_text(const struct machine *machine, const __u8 *text, __u64 length)
{
	struct stream *stream = machine->stream;

	if (stream->state == REST_OF_LINE)
		return skip_line(machine, text, length);
	if (stream->state == MESSAGE && machine->is_request)
		begin_request(stream, *text);
	else if (stream->state == MESSAGE)
		begin_response(machine->record, *text);
	if (stream->state >= REQUEST_VERSION)
		return collect_word(machine, text, length);
	if (stream->state >= METHOD)
		return read_bytes(machine, text, length);
	return machine->is_request && stream->state == TARGET ? skip_target(stream, text, length) : 1;
}
