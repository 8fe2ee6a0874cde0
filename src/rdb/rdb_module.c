/*
 * rdb_module.c — see rdb_module.h.
 */
#include "rdb/rdb_module.h"

static const struct {
    enum kv_type type;
    const char *name;
    unsigned version, readers;
} modules[] = {
    [RDB_MODULE_UNKNOWN] = { .name = "" },
#define MODULE(ID, type, name, version, readers) { KV_##type, name, version, readers },
#include "rdb/modules.def"
#undef MODULE
};

static uint64_t id_of(enum rdb_module module)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t id = 0;
    for (const char *at = modules[module].name; *at != '\0'; at++) {
        id = id << 6 | (uint64_t)(strchr(letters, *at) - letters);
    }
    return id << 10 | modules[module].version;
}

enum rdb_module rdb_module_of(struct slice value)
{
    uint64_t id = 0;
    if (!rdb_take_length(&value, &id)) {
        return RDB_MODULE_UNKNOWN;
    }
    unsigned module = ARRAY_COUNT(modules) - 1;
    while (module != RDB_MODULE_UNKNOWN && id_of(module) != id) {
        module--;
    }
    return module;
}

unsigned rdb_module_version(enum rdb_module module)
{
    return modules[module].version;
}

enum kv_type rdb_module_type(enum rdb_module module)
{
    return modules[module].type;
}

bool rdb_dialect_loads(const struct rdb_dialect *dialect, enum rdb_module module)
{
    return (dialect->modules & modules[module].readers) != 0;
}

bool rdb_modules_can_load(unsigned readers, enum kv_type type)
{
    for (size_t i = 0; i < ARRAY_COUNT(modules); i++) {
        if (modules[i].type == type) {
            return (modules[i].readers & readers) != 0;
        }
    }
    return false;
}

bool rdb_take_tag(struct rdb_reader *reader, enum rdb_tag tag)
{
    struct slice byte;
    return reader->rest.size > 0 && reader->rest.data[0] == (char)tag &&
           rdb_take(&reader->rest, 1, &byte);
}

bool rdb_take_unsigned(struct rdb_reader *reader, uint64_t *out)
{
    return rdb_take_tag(reader, RDB_TAG_UNSIGNED) && rdb_take_length(&reader->rest, out);
}

bool rdb_take_double(struct rdb_reader *reader, double *out)
{
    int64_t bits = 0;
    bool is_read = rdb_take_tag(reader, RDB_TAG_DOUBLE) &&
                   rdb_take_integer(&reader->rest, sizeof(bits), &bits);
    memcpy(out, &bits, sizeof(bits));
    return is_read;
}

bool rdb_take_bytes(struct rdb_reader *reader, struct buffer *room, struct slice *out)
{
    return rdb_take_tag(reader, RDB_TAG_STRING) && rdb_take_string(reader, room, out);
}

void rdb_put_module(struct buffer *out, enum rdb_module module)
{
    rdb_put_length(out, id_of(module));
}

void rdb_put_unsigned(struct buffer *out, uint64_t number)
{
    rdb_put_length(out, RDB_TAG_UNSIGNED);
    rdb_put_length(out, number);
}

void rdb_put_double(struct buffer *out, double number)
{
    rdb_put_length(out, RDB_TAG_DOUBLE);
    buffer_append(out, &number, sizeof(number));
}

void rdb_put_bytes_head(struct buffer *out, uint64_t size)
{
    rdb_put_length(out, RDB_TAG_STRING);
    rdb_put_length(out, size);
}
