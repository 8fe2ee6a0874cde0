/*
 * stream.c — a stream's head (its metadata) and its entries; see stream.h.
 *
 * A slot of shared field names is reused once no entry refers to it.  It has no reference count.
 * Instead its row says up to which id, in milliseconds, entries may use it, and is rewritten about
 * once a minute while they do.  The slot is free when the stream's first entry is later than that.
 *
 * Read next: stream_consumer_groups.c.
 */
#include "storage/values/stream.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "base/endian.h"
#include "base/mem.h"
#include "base/varint.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/values/stream_row_format.h"

/* A set of field names that entries share stays reserved for this many milliseconds of entry ids,
 * before its reservation has to be rewritten.  It must be a power of two. */
enum { NAMES_LEASE_MS = 1 << 16 };

/* ── ids and numbers ─────────────────────────────────────────────────────────────────────────── */

bool stream_id_next(struct stream_id *id)
{
    id->seq += 1;
    id->ms += id->seq == 0;
    return !stream_id_is_zero(*id);
}

bool stream_id_previous(struct stream_id *id)
{
    bool is_there = !stream_id_is_zero(*id);
    id->ms -= id->seq == 0;
    id->seq -= 1;
    return is_there;
}

enum { NUMBER_SMALL = 248 };

char *stream_number_write(char *to, uint64_t number)
{
    if (number < NUMBER_SMALL) {
        *to = (char)number;
        return to + 1;
    }
    unsigned bytes = (unsigned)(64 - __builtin_clzll(number) + 7) / 8;
    *to++ = (char)(NUMBER_SMALL - 1 + bytes);
    while (bytes-- > 0) {
        *to++ = (char)(number >> bytes * 8);
    }
    return to;
}

const char *stream_number_read(const char *from, const char *end, uint64_t *out)
{
    if (from == end) {
        return NULL;
    }
    uint64_t number = (unsigned char)*from++;
    if (number >= NUMBER_SMALL) {
        size_t bytes = (size_t)number - (NUMBER_SMALL - 1);
        if ((size_t)(end - from) < bytes) {
            return NULL;
        }
        bool has_leading_zero = *from == 0;
        number = 0;
        for (size_t i = 0; i < bytes; i++) {
            number = number << 8 | (unsigned char)*from++;
        }
        if (number < NUMBER_SMALL || has_leading_zero) {
            /* The encoding is rejected because it is not the shortest one for this number. */
            return NULL;
        }
    }
    *out = number;
    return from;
}

/* ── the stream's header ─────────────────────────────────────────────────────────────────────── */

struct items_large *stream_new(struct tree_heap *heap)
{
    struct items_large *stream = items_large_new(KV_STREAM, heap);
    stream_set_head(stream, &(struct stream_head){ 0 });
    return stream;
}

struct stream_head stream_head(const struct items_large *stream)
{
    struct tree_item row;
    if (!tree_find(&stream->members, stream_order(0, STREAM_HEAD), (struct slice){ "", 0 }, &row)) {
        return (struct stream_head){ 0 };
    }
    const char *at = row.value.data;
    return (struct stream_head){
        .last = { load_u64(at), load_u64(at + 8) },
        .max_deleted = { load_u64(at + 16), load_u64(at + 24) },
        .added = load_u64(at + 32),
        .numbers = load_u64(at + 40),
    };
}

void stream_set_head(struct items_large *stream, const struct stream_head *head)
{
    const uint64_t words[] = { head->last.ms,         head->last.seq, head->max_deleted.ms,
                               head->max_deleted.seq, head->added,    head->numbers };
    static_assert(sizeof(words) == STREAM_HEAD_BYTES, "as stream_head reads it");
    struct tree_item row = {
        .order = stream_order(0, STREAM_HEAD),
        .key = { "", 0 },
        .value = slice_make(words, sizeof(words)),
    };
    (void)tree_put(stream->heap, &stream->members, &row);
}

/* ── reading entries ─────────────────────────────────────────────────────────────────────────── */

uint64_t stream_length(const struct items_large *stream)
{
    return tree_count(&stream->ranked);
}

static struct slice seq_key(char *room, struct stream_id id)
{
    return slice_make(room, (size_t)(stream_number_write(room, id.seq) - room));
}

uint64_t stream_rank(const struct items_large *stream, struct stream_id id)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    return tree_rank(&stream->ranked, id.ms, seq_key(room, id));
}

bool stream_has(const struct items_large *stream, struct stream_id id)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    struct tree_item row;
    return tree_find_lazily(&stream->ranked, id.ms, seq_key(room, id), &row);
}

static struct stream_id id_of(const struct tree_item *row)
{
    struct stream_id id = { .ms = row->order };
    (void)stream_number_read(row->key.data, row->key.data + row->key.size, &id.seq);
    return id;
}

static struct stream_id id_at(const struct items_large *stream, uint64_t rank)
{
    struct tree_item row;
    return tree_at_lazily(&stream->ranked, rank, &row) ? id_of(&row) : (struct stream_id){ 0 };
}

struct stream_id stream_first(const struct items_large *stream)
{
    return id_at(stream, 0);
}

struct stream_id stream_last_entry_id(const struct items_large *stream)
{
    return id_at(stream, stream_length(stream) - 1);
}

/* Consumes one length-prefixed string from *rest.  Returns an empty string if the data is
 * truncated. */
static struct slice take(struct slice *rest)
{
    uint64_t size = 0;
    const char *end = rest->data + rest->size;
    const char *at = varint_read(rest->data, end, &size);
    if (at == NULL || size > (size_t)(end - at)) {
        *rest = (struct slice){ end, 0 };
        return (struct slice){ "", 0 };
    }
    *rest = slice_make(at + size, (size_t)(end - at) - size);
    return slice_make(at, size);
}

static uint32_t take_count(struct slice *rest)
{
    uint64_t count = 0;
    const char *end = rest->data + rest->size;
    const char *at = varint_read(rest->data, end, &count);
    *rest = at == NULL ? (struct slice){ end, 0 } : slice_make(at, (size_t)(end - at));
    return at == NULL ? 0 : (uint32_t)count;
}

/* Looks up the set of field names that entries share under the number `slot`, and the id time up to
 * which entries may use them.  Returns false if that slot is empty. */
static bool names_find(const struct items_large *stream, unsigned slot, uint64_t *out_until_ms,
                       struct slice *out_names)
{
    char key = (char)slot;
    struct tree_item row;
    if (!tree_find(&stream->members, stream_order(0, STREAM_NAMES), slice_make(&key, 1), &row)) {
        return false;
    }
    *out_until_ms = load_u64(row.value.data);
    *out_names = slice_make(row.value.data + 8, row.value.size - 8);
    return true;
}

/* Returns the shared field names in a slot.  The iterator caches them, because adjacent entries
 * mostly use the same slot. */
static struct slice names_of(struct stream_walk *walk, unsigned slot)
{
    uint64_t until_ms = 0;
    if (walk->slot != slot) {
        walk->slot = slot;
        if (!names_find(walk->stream, slot, &until_ms, &walk->names)) {
            walk->names = (struct slice){ "", 0 };
        }
    }
    return walk->names;
}

static void entry_of(struct stream_walk *walk, const struct tree_item *row,
                     struct stream_entry *out)
{
    tree_text_check(row->value, 1 + VARINT_BYTES_MAX);
    unsigned slot = (unsigned char)row->value.data[0];
    *out = (struct stream_entry){
        .id = id_of(row),
        .has_names = slot == 0,
        .rest = slice_make(row->value.data + 1, row->value.size - 1),
        .stream = walk->stream,
        .lazy = walk->tree.is_lazy && tree_text_is_long(row->value) ? tree_text_block(row->value)
                                                                    : NULL,
    };
    out->names = slot == 0 ? (struct slice){ "", 0 } : names_of(walk, slot);
    out->fields = take_count(slot == 0 ? &out->rest : &out->names);
}

void stream_walk_begin(struct stream_walk *walk, const struct items_large *stream, uint64_t rank)
{
    walk->stream = stream;
    walk->slot = 0;
    tree_walk_begin(&walk->tree, &stream->ranked, rank);
}

bool stream_next(struct stream_walk *walk, struct stream_entry *out)
{
    struct tree_item row;
    bool is_there = tree_next(&walk->tree, &row);
    if (is_there) {
        entry_of(walk, &row, out);
    }
    return is_there;
}

bool stream_next_id(struct stream_walk *walk, struct stream_id *out)
{
    struct tree_item row;
    bool was_lazy = walk->tree.is_lazy;
    walk->tree.is_lazy = true;
    bool is_there = tree_next(&walk->tree, &row);
    walk->tree.is_lazy = was_lazy;
    if (is_there) {
        *out = id_of(&row);
    }
    return is_there;
}

bool stream_previous(struct stream_walk *walk, struct stream_entry *out)
{
    struct tree_item row;
    bool is_there = tree_previous(&walk->tree, &row);
    if (is_there) {
        entry_of(walk, &row, out);
    }
    return is_there;
}

/* Consumes the next name or value from entry->rest, and verifies its checksums.  With
 * `may_stay_unchecked`, a long string is left unverified. */
static struct slice take_own(struct stream_entry *entry, bool may_stay_unchecked)
{
    const struct kv_block *block = entry->lazy;
    if (LIKELY(block == NULL)) {
        return take(&entry->rest);
    }
    size_t at = block->size - entry->rest.size;
    kv_block_check(block, at, VARINT_BYTES_MAX);
    struct slice text = take(&entry->rest);
    if (!may_stay_unchecked || !tree_text_is_long(text)) {
        kv_block_check(block, at, block->size - entry->rest.size - at);
    }
    return text;
}

void stream_entry_next(struct stream_entry *entry, struct slice *out_name, struct slice *out_value)
{
    *out_name =
        entry->has_names ? take_own(entry, /* may_stay_unchecked= */ false) : take(&entry->names);
    *out_value = take_own(entry, /* may_stay_unchecked= */ true);
}

/* ── changing entries ────────────────────────────────────────────────────────────────────────── */

static bool names_are(struct slice names, const struct slice *words, uint32_t fields)
{
    bool are_same = take_count(&names) == fields;
    for (uint32_t i = 0; are_same && i < fields; i++) {
        are_same = slice_equal(take(&names), words[2 * i]);
    }
    return are_same;
}

static void names_put(struct items_large *stream, unsigned slot, uint64_t ms,
                      const struct slice *words, uint32_t fields)
{
    struct buffer value = { 0 };
    char key = (char)slot;
    uint64_t until_ms = ms | (NAMES_LEASE_MS - 1);
    buffer_append(&value, &until_ms, sizeof(until_ms));
    buffer_append_varint(&value, fields);
    for (uint32_t i = 0; i < fields; i++) {
        buffer_append_sized(&value, words[2 * i]);
    }
    struct tree_item row = {
        .order = stream_order(0, STREAM_NAMES),
        .key = slice_make(&key, 1),
        .value = buffer_slice(&value),
    };
    (void)tree_put(stream->heap, &stream->members, &row);
    buffer_free(&value);
}

/* Returns the number of a slot in the stream's table of shared field names that no entry uses, or 0
 * if there is none. */
static unsigned free_slot(const struct items_large *stream)
{
    bool is_empty = stream_length(stream) == 0;
    struct stream_id first = stream_first(stream);
    for (unsigned slot = 1; slot <= STREAM_NAMES_MAX; slot++) {
        uint64_t until_ms = 0;
        struct slice names;
        if (!names_find(stream, slot, &until_ms, &names) || is_empty || until_ms < first.ms) {
            return slot;
        }
    }
    return 0;
}

/* Finds or allocates the slot of shared field names for a new entry.  Returns 0 if none is
 * available, and the entry must then store its own names. */
static unsigned slot_for(struct items_large *stream, struct stream_id id, const struct slice *words,
                         uint32_t fields)
{
    uint64_t until_ms = 0;
    struct slice names;
    unsigned slot = 1;
    while (slot <= STREAM_NAMES_MAX && names_find(stream, slot, &until_ms, &names)) {
        if (names_are(names, words, fields)) {
            if (id.ms > until_ms) {
                names_put(stream, slot, id.ms, words, fields);
            }
            return slot;
        }
        slot += 1;
    }
    slot = free_slot(stream);
    if (slot != 0) {
        names_put(stream, slot, id.ms, words, fields);
    }
    return slot;
}

/* Returns the index in `words` of the longest value, if that is long and inside the request's
 * buffer (heap->spool), so that it can be copied lazily.  Otherwise returns 0. */
static uint32_t borrowed_word(const struct tree_heap *heap, const struct slice *words,
                              uint32_t fields)
{
    uint32_t longest = 1;
    for (uint32_t i = 3; heap->spool != NULL && i < 2 * fields; i += 2) {
        longest = words[i].size > words[longest].size ? i : longest;
    }
    return tree_text_is_long(words[longest]) && spool_holds(heap->spool, words[longest]) ? longest
                                                                                         : 0;
}

/* Appends an entry's row, with the long string `word` spliced into the row's value at offset `at`.
 * `word` is copied lazily from the request's buffer. */
static void put_borrowing(struct items_large *stream, struct tree_item row, size_t at,
                          struct slice word)
{
    struct kv_block *block =
        kv_block_borrow_between(stream->heap->spool, slice_make(row.value.data, at), word,
                                slice_make(row.value.data + at, row.value.size - at));
    row.value = slice_make(block->bytes, block->size);
    tree_lend(stream->heap, &block, 1);
    tree_put_last(stream->heap, &stream->ranked, &row);
    tree_lend(stream->heap, NULL, 0);
    kv_block_unref(block);
}

void stream_append(struct items_large *stream, struct stream_id id, const struct slice *words,
                   uint32_t fields)
{
    stream_append_with_head(stream, stream_head(stream), id, words, fields);
}

void stream_append_with_head(struct items_large *stream, struct stream_head head,
                             struct stream_id id, const struct slice *words, uint32_t fields)
{
    ASSERT(stream->shared.refs == 1 && stream_id_compare(id, head.last) > 0 && fields > 0);
    unsigned slot = slot_for(stream, id, words, fields);
    uint32_t borrowed = borrowed_word(stream->heap, words, fields);
    size_t borrowed_at = 0;
    size_t most = 1 + VARINT_BYTES_MAX;
    for (uint32_t i = 0; i < 2 * fields; i++) {
        most += VARINT_BYTES_MAX + (i == borrowed && i > 0 ? 0 : words[i].size);
    }
    struct buffer value = { .data = mem_alloc(most), .capacity = most };
    buffer_append_byte(&value, (char)slot);
    if (slot == 0) {
        buffer_append_varint(&value, fields);
    }
    for (uint32_t i = 0; i < fields; i++) {
        if (slot == 0) {
            buffer_append_sized(&value, words[2 * i]);
        }
        if (UNLIKELY(2 * i + 1 == borrowed)) {
            buffer_append_varint(&value, words[borrowed].size);
            borrowed_at = value.size;
        } else {
            buffer_append_sized(&value, words[2 * i + 1]);
        }
    }
    char room[STREAM_NUMBER_BYTES_MAX];
    struct tree_item row = { .order = id.ms,
                             .key = seq_key(room, id),
                             .value = buffer_slice(&value) };
    if (UNLIKELY(borrowed != 0)) {
        put_borrowing(stream, row, borrowed_at, words[borrowed]);
    } else {
        tree_put_last(stream->heap, &stream->ranked, &row);
    }
    buffer_free(&value);
    head.last = id;
    head.added += 1;
    stream_set_head(stream, &head);
}

bool stream_delete(struct items_large *stream, struct stream_id id)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    ASSERT(stream->shared.refs == 1);
    if (!tree_delete(stream->heap, &stream->ranked, id.ms, seq_key(room, id))) {
        return false;
    }
    struct stream_head head = stream_head(stream);
    if (stream_id_compare(id, head.max_deleted) > 0) {
        head.max_deleted = id;
        stream_set_head(stream, &head);
    }
    return true;
}

void stream_trim(struct items_large *stream, uint64_t count)
{
    ASSERT(stream->shared.refs == 1);
    tree_remove(stream->heap, &stream->ranked, 0, count);
}

void stream_trim_one(struct items_large *stream, uint64_t rank)
{
    ASSERT(stream->shared.refs == 1);
    tree_remove(stream->heap, &stream->ranked, rank, 1);
}
