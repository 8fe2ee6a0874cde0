/*
 * key_colocation_rules.c — see key_colocation_rules.h.
 */
#include "base/key_colocation_rules.h"

#include "base/database_prefix.h"
#include "base/hash.h"
#include "base/text.h"

static_assert(FAMILY_NAMES_MAX == 32 && FAMILIES_TEXT_BYTES_MAX == 1024, "the errors say so");
static const char too_long[] = "the rules have more than 1024 characters";

/* ── parsing ─────────────────────────────────────────────────────────────────────────────────── */

struct parser {
    struct slice left;
    struct families found;
    uint16_t bytes_size;
    size_t text_size;
};

/* Returns whether a byte must be escaped in a name, because it is a separator or looks like part of
 * a glob pattern or a hash tag. */
static bool is_special(char byte)
{
    return byte != '\0' && strchr(" ,*?[]{}\\", byte) != NULL;
}

static void skip(struct parser *parser, size_t size)
{
    parser->left = slice_make(parser->left.data + size, parser->left.size - size);
}

static bool take(struct parser *parser, char wanted)
{
    if (parser->left.size == 0 || parser->left.data[0] != wanted) {
        return false;
    }
    skip(parser, 1);
    return true;
}

static bool take_name_byte(struct parser *parser, char *out_byte)
{
    const char *at = parser->left.data;
    if (parser->left.size >= 4 && slice_begins(parser->left, "\\x") && text_hex_digit(at[2]) >= 0 &&
        text_hex_digit(at[3]) >= 0) {
        *out_byte = (char)(text_hex_digit(at[2]) * 16 + text_hex_digit(at[3]));
        skip(parser, 4);
        return true;
    }
    /* A tab or a line break is more likely meant as a separator than as part of a name. */
    if (parser->left.size == 0 || is_special(at[0]) || (at[0] >= '\t' && at[0] <= '\r')) {
        return false;
    }
    *out_byte = at[0];
    skip(parser, 1);
    return true;
}

static void spell(struct parser *parser, char character)
{
    if (parser->text_size < FAMILIES_TEXT_BYTES_MAX) {
        parser->found.text[parser->text_size] = character;
    }
    parser->text_size++;
}

static void spell_name_byte(struct parser *parser, char byte)
{
    static const char digits[] = "0123456789abcdef";
    if (byte > ' ' && byte <= '~' && !is_special(byte)) {
        spell(parser, byte);
        return;
    }
    spell(parser, '\\');
    spell(parser, 'x');
    spell(parser, digits[(uint8_t)byte / 16]);
    spell(parser, digits[(uint8_t)byte % 16]);
}

static const char *name_parse(struct parser *parser)
{
    struct families *found = &parser->found;
    struct family_name name = { .at = parser->bytes_size, .family = (uint8_t)found->count };
    bool is_number = true;
    for (char byte = 0; take_name_byte(parser, &byte); name.size++) {
        found->bytes[parser->bytes_size++] = byte;
        spell_name_byte(parser, byte);
        is_number &= byte >= '0' && byte <= '9';
    }
    name.is_prefix = take(parser, '*');
    if (name.is_prefix) {
        spell(parser, '*');
    }
    if (parser->left.size > 0 && parser->left.data[0] != ' ' && parser->left.data[0] != ',') {
        return "a name is no pattern: it may end with *, and needs \\xNN for white space and for "
               "any other of * ? [ ] { } \\";
    }
    if (name.size == 0 || is_number) {
        return "a name must not be empty, or only digits";
    }
    if (found->names_count == FAMILY_NAMES_MAX) {
        return "the rules have more than 32 names";
    }
    found->names[found->names_count++] = name;
    found->is_first_byte[(uint8_t)found->bytes[name.at]] = true;
    return NULL;
}

static const char *family_parse(struct parser *parser)
{
    struct families *found = &parser->found;
    const struct family_name *first = found->names + found->names_count;
    if (found->count > 0) {
        spell(parser, ' ');
    }
    const char *wrong = name_parse(parser);
    while (wrong == NULL && take(parser, ',')) {
        spell(parser, ',');
        wrong = name_parse(parser);
    }
    if (wrong == NULL) {
        found->first_places[found->count++] =
            hash_crc16(found->bytes + first->at, first->size) & (HASH_SLOTS - FAMILY_PLACES);
    }
    return wrong;
}

const char *families_parse(struct slice text, struct families *out)
{
    struct parser parser = { .left = text };
    const char *wrong = text.size > FAMILIES_TEXT_BYTES_MAX ? too_long : NULL;
    while (wrong == NULL && parser.left.size > 0) {
        wrong = take(&parser, ' ') ? NULL : family_parse(&parser);
    }
    if (wrong != NULL || parser.text_size > FAMILIES_TEXT_BYTES_MAX) {
        return wrong != NULL ? wrong : too_long;
    }
    *out = parser.found;
    return NULL;
}

bool families_satisfy(const struct families *families, struct slice text)
{
    struct families asked;
    return families_parse(text, &asked) == NULL &&
           (asked.count == 0 || strcmp(asked.text, families->text) == 0);
}

/* ── placing ─────────────────────────────────────────────────────────────────────────────────── */

static bool matches(const struct families *families, const struct family_name *name,
                    struct slice part)
{
    bool fits = name->is_prefix ? part.size >= name->size : part.size == name->size;
    return fits && memcmp(part.data, families->bytes + name->at, name->size) == 0;
}

uint32_t families_find_shadowed(const struct families *families)
{
    for (uint32_t i = 0; i < families->names_count; i++) {
        const struct family_name *name = &families->names[i];
        for (const struct family_name *earlier = families->names; earlier->family < name->family;
             earlier++) {
            if ((earlier->is_prefix || !name->is_prefix) &&
                matches(families, earlier, slice_make(families->bytes + name->at, name->size))) {
                return i + 1;
            }
        }
    }
    return 0;
}

uint16_t families_place(const struct families *families, struct slice key)
{
    struct slice part = hash_slot_part(key);
    uint16_t slot = hash_crc16(part.data, part.size) % HASH_SLOTS;
    if (part.size == 0 || !families->is_first_byte[(uint8_t)part.data[0]] ||
        database_is_catalog(key)) {
        return slot;
    }
    for (uint32_t i = 0; i < families->names_count; i++) {
        const struct family_name *name = &families->names[i];
        if (matches(families, name, part)) {
            return family_place(families, name->family, slot);
        }
    }
    return slot;
}
