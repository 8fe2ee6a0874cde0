/*
 * login_lines.c — see login_lines.h.
 */
#include "services/acl/login_lines.h"

#include "base/endian.h"
#include "base/sha256.h"

void acl_lines_free(struct acl_lines *lines)
{
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        buffer_free(&lines->parts[part]);
    }
}

bool acl_lines_are_empty(const struct acl_lines *lines)
{
    return lines->parts[ACL_PART_USERS].size == 0 && lines->parts[ACL_PART_OPTIONS].size == 0;
}

bool acl_line_next(struct slice *rest, struct slice *out_line)
{
    *out_line = slice_from("");
    if (rest->size == 0) {
        return false;
    }
    const char *end = memchr(rest->data, '\n', rest->size);
    *out_line = slice_make(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->size);
    size_t taken = out_line->size + (end != NULL);
    *rest = slice_make(rest->data + taken, rest->size - taken);
    return true;
}

struct slice acl_lines_with(struct slice text, const char *prefix)
{
    struct slice line;
    while (text.size > 0 && !slice_begins(text, prefix)) {
        (void)acl_line_next(&text, &line);
    }
    struct slice rest = text;
    while (slice_begins(rest, prefix)) {
        (void)acl_line_next(&rest, &line);
    }
    return slice_make(text.data, text.size - rest.size);
}

struct slice acl_lines_part(struct slice list, enum acl_part part)
{
    return acl_lines_with(list, part == ACL_PART_USERS ? "user " : "#option ");
}

void acl_line_append(struct buffer *out, struct slice line)
{
    if (line.size > 0) {
        buffer_append_slice(out, line);
        buffer_append_byte(out, '\n');
    }
}

struct slice acl_line_head(struct slice line)
{
    size_t size = 0;
    for (unsigned spaces = 0; size < line.size; size++) {
        spaces += line.data[size] == ' ';
        if (spaces == 2) {
            break;
        }
    }
    return slice_make(line.data, size);
}

bool acl_line_is_removal(struct slice line)
{
    return line.size > 0 && acl_line_head(line).size == line.size;
}

bool acl_line_is_default(struct slice line)
{
    return slice_equal(acl_line_head(line), slice_from("user default"));
}

bool acl_line_has(struct slice line, struct slice text)
{
    return line.size > 0 && memmem(line.data, line.size, text.data, text.size) != NULL;
}

uint64_t acl_line_digest(struct slice text)
{
    uint8_t hash[SHA256_BYTES];
    sha256(&text, 1, hash);
    return load_u64(hash);
}

static int head_compare(struct slice a, struct slice b)
{
    int order = memcmp(a.data, b.data, a.size < b.size ? a.size : b.size);
    return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

bool acl_line_pair_next(struct slice *before, struct slice *after, struct acl_line_pair *out)
{
    struct slice rest_before = *before;
    struct slice rest_after = *after;
    bool has_before = acl_line_next(&rest_before, &out->before);
    bool has_after = acl_line_next(&rest_after, &out->after);
    int order = has_before && has_after
                    ? head_compare(acl_line_head(out->before), acl_line_head(out->after))
                    : has_after - has_before;
    out->head = acl_line_head(order <= 0 ? out->before : out->after);
    out->before.size = order <= 0 ? out->before.size : 0;
    out->after.size = order >= 0 ? out->after.size : 0;
    *before = order <= 0 ? rest_before : *before;
    *after = order >= 0 ? rest_after : *after;
    return has_before || has_after;
}

void acl_lines_diff(struct slice before, struct slice after, struct buffer *out)
{
    for (struct acl_line_pair pair; acl_line_pair_next(&before, &after, &pair);) {
        if (!slice_equal(pair.before, pair.after)) {
            acl_line_append(out, pair.after.size > 0 ? pair.after : pair.head);
        }
    }
}
