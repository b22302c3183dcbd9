/* SPDX-License-Identifier: MIT OR GPL-2.0-only */
/* Reads text eight bytes at a time. The first byte of a word is its lowest one. */

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "words are little-endian");

enum { WORD_BYTES = 8 };
/* One search reads at most this many bytes. */
enum { SEARCH_BYTES = 8 * WORD_BYTES };

#define EACH_BYTE(value) (0x0101010101010101ULL * (value))
#define BYTE_OF(text, index) (sizeof(text) > (index) ? (__u64)(text)[(index) % sizeof(text)] << 8 * (index) : 0)
/* A string literal of at most eight characters as a word. */
#define WORD(text)                                                                                                     \
	(BYTE_OF(text, 0) | BYTE_OF(text, 1) | BYTE_OF(text, 2) | BYTE_OF(text, 3) | BYTE_OF(text, 4) |                \
	 BYTE_OF(text, 5) | BYTE_OF(text, 6) | BYTE_OF(text, 7))

/* A byte of a text of two words. */
static __always_inline __u8 byte_at(__u64 first, __u64 second, __u64 index)
{
	return (index < WORD_BYTES ? first : second) >> 8 * (index % WORD_BYTES);
}

/* Letters become lower case. No other byte becomes a letter, a digit, a hyphen or a colon. */
static __always_inline __u64 lower(__u64 word)
{
	return word | (word & EACH_BYTE(0x40)) >> 1;
}

/* The first bytes of a word. `count` is from 1 to 8. */
static __always_inline __u64 first_bytes(__u64 word, __u64 count)
{
	return word & ~0ULL >> (64 - 8 * count);
}

/* Not 0 if a byte is below `limit`. The lowest set bit is in the first such byte. */
static __always_inline __u64 bytes_below(__u64 word, __u8 limit)
{
	return (word - EACH_BYTE(limit)) & ~word & EACH_BYTE(0x80);
}

static __always_inline __u64 line_feeds(__u64 word)
{
	return bytes_below(word ^ EACH_BYTE('\n'), 1);
}

/* The index of the byte with the lowest set bit, for the results of the two functions above. */
static __always_inline __u64 index_of(__u64 found)
{
	return ((found & -found) >> 7) * 0x0001020304050607ULL >> 56;
}

enum wanted { LINE_FEED, SPACE_OR_CONTROL };

/* The index of the first wanted byte, or SEARCH_BYTES. */
static __always_inline __u64 search(const __u8 *text, const enum wanted wanted)
{
#pragma unroll
	for (int at = 0; at < SEARCH_BYTES; at += WORD_BYTES) {
		__u64 word = *(const __u64 *)(text + at);
		__u64 found = wanted == LINE_FEED ? line_feeds(word) : bytes_below(word, ' ' + 1);

		if (found)
			return at + index_of(found);
	}
	return SEARCH_BYTES;
}
