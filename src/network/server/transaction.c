/*
 * transaction.c — see transaction.h.
 */
#include "network/server/transaction.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/varint.h"
#include "network/server/conn.h"

/* The initial size of a transaction's buffers.  Most transactions fit, so the buffers rarely
 * grow. */
enum { FIRST_BYTES = 512 };

struct transaction *transaction_of(struct conn_info *info)
{
    if (info->transaction == NULL) {
        /* This avoids mem_zalloc, because the allocator has no fast path for zeroed memory. */
        info->transaction = mem_alloc(sizeof(*info->transaction));
        *info->transaction = (struct transaction){ .is_open = false };
    }
    return info->transaction;
}

void transaction_break(struct conn_info *info)
{
    if (transaction_is_open(info)) {
        info->transaction->is_broken = true;
    }
}

void transaction_lose_watch(struct conn_info *info)
{
    transaction_of(info)->has_lost_watch = true;
}

bool transaction_add(struct transaction *transaction, struct buffer *to, uint32_t count,
                     const struct slice *words)
{
    char digits[TEXT_I64_BYTES_MAX];
    struct slice number = slice_make(digits, text_from_u64(count, digits));
    size_t bytes = 1 + number.size;
    for (uint32_t i = 0; i < count; i++) {
        bytes += varint_size(words[i].size) + words[i].size;
    }
    if (transaction->queue.size + transaction->watches.size + bytes > REQUEST_BYTES_MAX ||
        count + 1 >= REQUEST_ARGS_MAX - transaction->words) {
        return false;
    }
    if (to->capacity == 0) {
        buffer_grow(to, FIRST_BYTES);
    }
    char *at = varint_write_sized(buffer_reserve(to, bytes), number);
    for (uint32_t i = 0; i < count; i++) {
        at = varint_write_sized(at, words[i]);
    }
    to->size += bytes;
    transaction->words += count + 1;
    return true;
}

static void keys_set(struct conn_info *info, uint32_t keys)
{
    struct server_stats *stats = &OWNER_OF(info, struct conn, info)->server->stats;
    stats->watching -= info->transaction->keys > 0;
    stats->watching += keys > 0;
    info->transaction->keys = keys;
}

bool transaction_watch(struct conn_info *info, struct slice key, struct slice version)
{
    struct transaction *transaction = info->transaction;
    struct slice words[] = { slice_from("watch"), key, version };
    bool fits = transaction_add(transaction, &transaction->watches, ARRAY_COUNT(words), words);
    keys_set(info, transaction->keys + fits);
    return fits;
}

void transaction_free(struct conn_info *info)
{
    if (info->transaction != NULL) {
        keys_set(info, 0);
        buffer_free(&info->transaction->queue);
        buffer_free(&info->transaction->watches);
        mem_free(info->transaction);
        info->transaction = NULL;
    }
}

void transaction_trim(struct conn_info *info)
{
    const struct transaction *transaction = info->transaction;
    if (transaction != NULL && !transaction->is_open && transaction->keys == 0 &&
        transaction->awaited == 0 && !transaction->has_lost_watch) {
        transaction_free(info);
    }
}

void transaction_unwatch(struct conn_info *info)
{
    struct transaction *transaction = info->transaction;
    if (transaction == NULL) {
        return;
    }
    ASSERT(transaction->words >= 4 * transaction->keys);
    transaction->words -= 4 * transaction->keys;
    keys_set(info, 0);
    transaction->has_lost_watch = false;
    transaction->unwatched++;
    buffer_free(&transaction->watches);
    transaction_trim(info);
}

void transaction_end(struct conn_info *info)
{
    struct transaction *transaction = info->transaction;
    if (transaction == NULL) {
        return;
    }
    buffer_free(&transaction->queue);
    buffer_free(&transaction->watches);
    keys_set(info, 0);
    *transaction = (struct transaction){
        .awaited = transaction->awaited,
        .unwatched = transaction->unwatched + 1,
    };
    transaction_trim(info);
}
