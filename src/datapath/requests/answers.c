// SPDX-License-Identifier: MIT OR GPL-2.0-only
/*
 * Remembers the last answer on each TCP connection of a container: how much the client had sent by then, and for HTTP/1
 * the first bytes and the end of the response. When the container has to stop, Weft reads that and finds the connections
 * without a request in progress. The state belongs to the socket and disappears with it.
 *
 * A second program runs only in containers that have to stop. It asks the clients of busy connections to close them.
 * `npm run generate:offload` compiles this into gen/.
 */
#include <linux/types.h>
#include <linux/bpf.h>
#include <linux/pkt_cls.h>
#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

enum { ETH_HLEN = 14, ETH_P_IP = 0x0800, ETH_P_IPV6 = 0x86dd, IPPROTO_TCP = 6 };
enum { IPV4_HLEN = 20, IPV6_HLEN = 40, TCP_CHECK = 16 };
/* Identifies Weft's values among those of other programs. The last byte is the version of the layout. */
enum { MAGIC = 0x57460001 };
/*
 * Longer headers are not understood, and their connections count as busy. With this length, the kernel's memory for a
 * connection is 1 KB. Each new connection clears that memory.
 */
enum { HEAD_MAX = 912 };
/* "\r\n0\r\n\r\n" ends a chunked response. */
enum { TAIL_BYTES = 7 };

/* Offsets in http-answer.ts. */
struct answer {
	__u32 magic;
	/* Sequence numbers of the response's first byte, and after its last one so far. */
	__u32 start;
	__u32 end;
	/* Bytes that the client had sent before the last segment. */
	__u32 received;
	/* How much of `head` and `tail` is filled. No protocol but HTTP/1 has a head. */
	__u16 head_bytes;
	__u16 tail_bytes;
	__u8 tail[8];
	__u8 head[HEAD_MAX];
	/* Positions in `head`, or 0. Only the second program needs them. */
	__u16 header_end;
	__u16 length_at;
	__u16 keep_alive_at;
	__u16 date_at;
};

struct {
	__uint(type, BPF_MAP_TYPE_SK_STORAGE);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, int);
	__type(value, struct answer);
} weft_answers SEC(".maps");

struct tcp {
	__be16 source;
	__be16 dest;
	__be32 seq;
	__be32 ack_seq;
	__u8 offset;
	__u8 flags;
};

/* Whether the payload begins with "HTTP/1.". */
static __always_inline int is_http(const __u8 *text)
{
	return text[0] == 'H' && text[1] == 'T' && text[2] == 'T' && text[3] == 'P' && text[4] == '/' && text[5] == '1' &&
	       text[6] == '.';
}

/* Eight bytes of a header in lower case, as a number. The other characters of names and of line ends stay different. */
#define LOWER 0x2020202020202020ULL
#define WORD(a, b, c, d, e, f, g, h)                                                                                   \
	((__u64)(a) | (__u64)(b) << 8 | (__u64)(c) << 16 | (__u64)(d) << 24 | (__u64)(e) << 32 | (__u64)(f) << 40 |    \
	 (__u64)(g) << 48 | (__u64)(h) << 56 | LOWER)
static __always_inline __u64 word_at(const __u8 *text)
{
	return WORD(text[0], text[1], text[2], text[3], text[4], text[5], text[6], text[7]);
}

/* Limits a value of 64 bits in its own register. Linux 6.1 does not see that a check of a copy limits the value, too. */
#define AT_MOST(value, limit) asm volatile("if %0 <= %1 goto +1\n%0 = %1" : "+r"(value) : "i"(limit))
#define AT_LEAST(value, limit) asm volatile("if %0 >= %1 goto +1\n%0 = %1" : "+r"(value) : "i"(limit))

/* Marks in `length_at` a body of chunks, and in `keep_alive_at` a header that must stay as it is. */
enum { CHUNKED = 1, FIXED = 1 };

struct line {
	struct answer *answer;
};

/* Looks for a header at a position in `head`. Returns 1 at the end. The kernel checks it once for all positions. */
static long look_at(__u32 index, struct line *context)
{
	struct answer *answer = context->answer;
	/* The status line has at least this length. */
	__u64 at = index + 14;

	if (at > HEAD_MAX - 40 || at + 2 > answer->head_bytes)
		return 1;
	AT_MOST(at, HEAD_MAX - 40);
	const __u8 *line = answer->head + at;

	if (line[-1] != '\n')
		return 0;
	if (line[0] == '\r') {
		answer->header_end = at + 2;
		return 1;
	}
	__u64 first = word_at(line), second = word_at(line + 8);

	if (first == WORD('c', 'o', 'n', 't', 'e', 'n', 't', '-')) {
		if ((second | 0xffULL << 56) == (WORD('l', 'e', 'n', 'g', 't', 'h', ':', 0) | 0xffULL << 56))
			answer->length_at = at + 15;
	} else if (first == WORD('t', 'r', 'a', 'n', 's', 'f', 'e', 'r')) {
		if (second == WORD('-', 'e', 'n', 'c', 'o', 'd', 'i', 'n'))
			answer->length_at = CHUNKED;
	} else if (first == WORD('c', 'o', 'n', 'n', 'e', 'c', 't', 'i')) {
		if (second == WORD('o', 'n', ':', ' ', 'k', 'e', 'e', 'p') &&
		    word_at(line + 16) == WORD('-', 'a', 'l', 'i', 'v', 'e', '\r', '\n'))
			answer->keep_alive_at = at + 12;
		else
			answer->keep_alive_at = FIXED;
	} else if ((first | 0xffffULL << 48) == (WORD('d', 'a', 't', 'e', ':', ' ', 0, 0) | 0xffffULL << 48)) {
		if (line[35] == '\r')
			answer->date_at = at;
	}
	return 0;
}

/* Finds the headers that matter. */
static __always_inline void find_headers(struct answer *answer)
{
	struct line context = { answer };

	answer->header_end = answer->length_at = answer->keep_alive_at = answer->date_at = 0;
	bpf_loop(HEAD_MAX, look_at, &context, 0);
}

/* Whether the client has the whole response (RFC 9112 6.3). In doubt it has not. */
static __always_inline int is_complete(struct answer *answer)
{
	__u32 length = answer->end - answer->start, body = 0;
	__u64 at;

	find_headers(answer);
	at = answer->length_at;
	if (!answer->header_end)
		return 0;
	/* 204 and 304 have no body. */
	if ((answer->head[9] == '2' || answer->head[9] == '3') && answer->head[10] == '0' && answer->head[11] == '4')
		return length == answer->header_end;
	if (!at)
		return 0;
	if (at == CHUNKED) {
		const __u8 *last = answer->tail + 2;

		if (length == answer->head_bytes) {
			__u64 last_at = length - 5;

			if (length < 5)
				return 0;
			AT_MOST(last_at, HEAD_MAX - 5);
			last = answer->head + last_at;
		} else if (answer->tail_bytes == TAIL_BYTES - 2) {
			last = answer->tail;
		} else if (answer->tail_bytes != TAIL_BYTES || answer->tail[1] != '\n') {
			return 0;
		}
		return last[0] == '0' && last[1] == '\r' && last[2] == '\n' && last[3] == '\r' && last[4] == '\n';
	}
	for (int digit = 0; digit < 12; digit++) {
		AT_MOST(at, HEAD_MAX - 1);
		__u8 character = answer->head[at];

		at += 1;
		if (character == '\r')
			break;
		if (character == ' ')
			continue;
		if (character < '0' || character > '9')
			return 0;
		body = body * 10 + character - '0';
	}
	return length == answer->header_end + body;
}

/* Overwrites a part of the first packet's header. The kernel's copy for retransmissions stays as it was. */
static __always_inline void overwrite(struct __sk_buff *skb, __u32 tcp_at, __u32 head_at, struct answer *answer, __u64 at,
				      const char *text, const int bytes, const int window)
{
	__u8 old[36];

	AT_MOST(at, HEAD_MAX - 40);
	/* Checksums are sums of pairs of bytes. */
	__u64 from = at & ~1ULL;

	AT_MOST(from, HEAD_MAX - 40);
	__builtin_memcpy(old, answer->head + from, window);
	for (int index = 0; index < bytes; index++)
		answer->head[at + index] = text[index];
	__s64 changed = bpf_csum_diff((__be32 *)old, window, (__be32 *)(answer->head + from), window, 0);
	if (!bpf_skb_store_bytes(skb, head_at + from, answer->head + from, window, 0))
		bpf_l4_csum_replace(skb, tcp_at + TCP_CHECK, 0, changed, 0);
}

/*
 * Writes "Connection: close" into a response, over "keep-alive" or over the date, which a response need not have (RFC 9110
 * 6.6.1). The client sends its next request on another connection.
 */
static __always_inline void ask_to_close(struct __sk_buff *skb, __u32 tcp_at, __u32 head_at, struct answer *answer)
{
	find_headers(answer);
	if (!answer->header_end || answer->head[9] == '1' || answer->keep_alive_at == FIXED)
		return;
	if (answer->keep_alive_at) {
		const char close[] = "     close";
		overwrite(skb, tcp_at, head_at, answer, answer->keep_alive_at, close, 10, 12);
	} else if (answer->date_at) {
		const char close[] = "Connection:                   close";
		overwrite(skb, tcp_at, head_at, answer, answer->date_at, close, 35, 36);
	}
}

static __always_inline int remember(struct __sk_buff *skb, const int is_stopping)
{
	__u8 *data = (void *)(long)skb->data, *data_end = (void *)(long)skb->data_end;
	__u32 at, length;

	/* The kernel writes headers into the packet's linear part, where the program reads them without a call. */
	if (data + ETH_HLEN + IPV4_HLEN > data_end)
		return TC_ACT_UNSPEC;
	if (skb->protocol == bpf_htons(ETH_P_IP) && data[ETH_HLEN + 9] == IPPROTO_TCP)
		at = ETH_HLEN + (data[ETH_HLEN] & 0xf) * 4;
	else if (skb->protocol == bpf_htons(ETH_P_IPV6) && data[ETH_HLEN + 6] == IPPROTO_TCP)
		at = ETH_HLEN + IPV6_HLEN;
	else
		return TC_ACT_UNSPEC;
	struct tcp *tcp = (void *)(data + at);
	if ((void *)(tcp + 1) > (void *)data_end)
		return TC_ACT_UNSPEC;
	__u32 tcp_at = at;
	at += (tcp->offset >> 4) * 4;
	if (skb->len <= at)
		return TC_ACT_UNSPEC;
	length = skb->len - at;
	__u32 start = bpf_ntohl(tcp->seq);
	__u32 end = start + length;

	struct bpf_sock *sk = skb->sk;
	if (!sk)
		return TC_ACT_UNSPEC;
	sk = bpf_sk_fullsock(sk);
	if (!sk)
		return TC_ACT_UNSPEC;
	struct bpf_tcp_sock *client = bpf_tcp_sock(sk);
	if (!client)
		return TC_ACT_UNSPEC;
	__u32 received = client->bytes_received;

	struct answer *answer = bpf_sk_storage_get(&weft_answers, sk, 0, BPF_SK_STORAGE_GET_F_CREATE);
	if (!answer)
		return TC_ACT_UNSPEC;
	int is_first = answer->magic != MAGIC;
	/* A repetition says nothing new. */
	if (!is_first && (__s32)(end - answer->end) <= 0)
		return TC_ACT_UNSPEC;
	/*
	 * A new response follows a new request, or an interim response such as "100 Continue". After "101 Switching Protocols"
	 * the connection has another protocol.
	 */
	int is_interim = answer->head[9] == '1';
	int is_upgraded = is_interim && answer->head[11] == '1';
	if (!is_upgraded && (is_first || is_interim || answer->received != received)) {
		__u8 text[8];

		if (length >= sizeof(text) && !bpf_skb_load_bytes(skb, at, text, sizeof(text)) && is_http(text)) {
			__u64 bytes = length;
			/* A part of a body can look like a response, so the one before must be complete. */
			int is_next = is_stopping && !is_first && answer->end == start && is_complete(answer);

			AT_LEAST(bytes, sizeof(text));
			AT_MOST(bytes, HEAD_MAX);
			if (bpf_skb_load_bytes(skb, at, answer->head, bytes))
				bytes = 0;
			answer->head_bytes = bytes;
			answer->start = start;
			if (is_next)
				ask_to_close(skb, tcp_at, at, answer);
		}
	}
	answer->magic = MAGIC;
	answer->received = received;
	answer->end = end;
	answer->tail_bytes = 0;
	/* Other protocols need no tail, and a response of one short segment has its end in `head`. */
	if (!answer->head_bytes || end - answer->start == answer->head_bytes)
		return TC_ACT_UNSPEC;
	if (length >= TAIL_BYTES) {
		answer->tail_bytes = TAIL_BYTES;
		bpf_skb_load_bytes(skb, skb->len - TAIL_BYTES, answer->tail, TAIL_BYTES);
	} else if (length == TAIL_BYTES - 2) {
		answer->tail_bytes = TAIL_BYTES - 2;
		bpf_skb_load_bytes(skb, at, answer->tail, TAIL_BYTES - 2);
	}
	return TC_ACT_UNSPEC;
}

/* For all containers. */
SEC("tc")
int weft_answers_out(struct __sk_buff *skb)
{
	return remember(skb, 0);
}

/* For containers that have to stop, before the other program. */
SEC("tc")
int weft_answers_last(struct __sk_buff *skb)
{
	return remember(skb, 1);
}

char LICENSE[] SEC("license") = "Dual MIT/GPL";
