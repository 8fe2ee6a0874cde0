/*
 * user_list.c — see user_list.h.
 */
#include "meta/user_list.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/limits.h"

enum { USERS_FORMAT = 4, STATE_HEADER_BYTES = 1 + 4 };

void user_list_change_encode(struct slice text, struct buffer *out)
{
    ASSERT(text.size > 0 && text.size <= USERS_BYTES_MAX);
    buffer_append_byte(out, USERS_FORMAT);
    buffer_append_slice(out, text);
}

bool meta_apply(struct members *members, struct buffer *users, struct slice body, uint64_t index,
                uint64_t term)
{
    if (body.size < 2 || body.data[0] != USERS_FORMAT) {
        return members_apply(members, body, index, term);
    }
    if (body.size - 1 > USERS_BYTES_MAX) {
        return false;
    }
    user_list_replace(users, slice_make(body.data + 1, body.size - 1));
    members->epoch++;
    members->index = index;
    members->term = term;
    return true;
}

void meta_state_encode(const struct members *members, struct slice users, struct buffer *out)
{
    if (users.size > 0) {
        char head[STATE_HEADER_BYTES] = { USERS_FORMAT };
        store_u32(head + 1, (uint32_t)users.size);
        buffer_append(out, head, sizeof(head));
        buffer_append_slice(out, users);
    }
    members_encode(members, out);
}

bool meta_state_decode(struct slice bytes, struct members *out_members, struct slice *out_users)
{
    *out_users = slice_make(bytes.data, 0);
    if (bytes.size > STATE_HEADER_BYTES && bytes.data[0] == USERS_FORMAT) {
        size_t size = load_u32(bytes.data + 1);
        if (size == 0 || size > USERS_BYTES_MAX || size > bytes.size - STATE_HEADER_BYTES) {
            return false;
        }
        *out_users = slice_make(bytes.data + STATE_HEADER_BYTES, size);
        bytes = slice_make(out_users->data + size, bytes.size - STATE_HEADER_BYTES - size);
    }
    return members_decode(out_members, bytes);
}
