/*
 * index_stats.c — see index_stats.h.
 */
#include "services/search/index_stats.h"

#include "base/mem.h"
#include "network/protocol/reply.h"
#include "search/index/index.h"
#include "search/local_indexes.h"

#include <inttypes.h>

enum figure { DOCUMENTS, FAILURES, BYTES, BUILT, BACKLOG, UNLINKED, STOPPED, FIGURES };

static const struct {
    const char *name, *metric, *help;
} figures[FIGURES] = {
    [DOCUMENTS] = { "documents", "documents", "Documents indexed here." },
    [FAILURES] = { "failures", "failures", "Keys whose values do not fit the schema." },
    [BYTES] = { "bytes", "bytes", "Memory of the index." },
    [BUILT] = { "built_percent", "built_ratio", "Progress of the build; 1: it is complete." },
    [BACKLOG] = { "backlog", "backlog", "Changed keys that wait to be indexed." },
    [UNLINKED] = { "vector_backlog", "vector_backlog", "Vectors that the HNSW graphs lack yet." },
    [STOPPED] = { "stopped", "stopped", "1: the build has stopped for lack of memory." },
};

struct rows {
    struct row {
        /* The index's name, percent-encoded and zero-terminated. */
        struct buffer name;
        uint64_t values[FIGURES];
    } *all;
    uint32_t count;
};

void index_name_write(const struct local_index *index, struct buffer *out)
{
    for (size_t i = 0; i < index->schema->name.size; i++) {
        unsigned char byte = (unsigned char)index->schema->name.data[i];
        if (byte > ' ' && byte < 0x7f && strchr("%,=\"\\", byte) == NULL) {
            buffer_append_byte(out, (char)byte);
        } else {
            buffer_printf(out, "%%%02X", byte);
        }
    }
}

static void row_fill(struct row *row, const struct local_index *index)
{
    struct index_progress progress = local_index_progress(index);
    struct index_info info = index_info(index->contents, NULL);
    *row = (struct row){ .values = {
                             [DOCUMENTS] = info.documents,
                             [FAILURES] = info.failures,
                             [BYTES] = progress.bytes,
                             [BUILT] = (uint64_t)(100 * progress.built),
                             [BACKLOG] = progress.backlog,
                             [UNLINKED] = info.vector_backlog,
                             [STOPPED] = progress.lacks_room,
                         } };
    index_name_write(index, &row->name);
    buffer_append_byte(&row->name, '\0');
}

/* Returns true if `index` is the one that its name refers to.  A node may briefly have two indexes
 * of the same name. */
static bool is_current(const struct indexes *indexes, const struct local_index *index)
{
    return indexes_find(indexes, index->schema->name) == index;
}

static struct rows rows_of(const struct indexes *indexes)
{
    uint32_t count = indexes != NULL ? indexes_count(indexes) : 0;
    struct rows rows = { .all = mem_alloc((count + 1) * sizeof(struct row)) };
    for (uint32_t i = 0; i < count; i++) {
        const struct local_index *index = indexes_at(indexes, i);
        if (is_current(indexes, index)) {
            row_fill(&rows.all[rows.count++], index);
        }
    }
    return rows;
}

static void rows_free(struct rows *rows)
{
    for (uint32_t i = 0; i < rows->count; i++) {
        buffer_free(&rows->all[i].name);
    }
    mem_free(rows->all);
}

struct index_total index_stats_total(const struct indexes *indexes)
{
    struct index_total total = { 0 };
    if (indexes != NULL) {
        for (uint32_t i = 0; i < indexes_count(indexes); i++) {
            total.count += is_current(indexes, indexes_at(indexes, i));
        }
        total.bytes = indexes_bytes(indexes);
        total.walked_keys = indexes_walked_keys(indexes);
    }
    return total;
}

void index_stats_info(const struct indexes *indexes, struct buffer *out)
{
    struct rows rows = rows_of(indexes);
    for (uint32_t i = 0; i < rows.count; i++) {
        buffer_printf(out, "search_index%u:name=%s", i, rows.all[i].name.data);
        for (enum figure figure = 0; figure < FIGURES; figure++) {
            buffer_printf(out, ",%s=%" PRIu64, figures[figure].name, rows.all[i].values[figure]);
        }
        buffer_append_text(out, "\r\n");
    }
    rows_free(&rows);
}

void index_stats_metrics(const struct indexes *indexes, struct buffer *out)
{
    struct rows rows = rows_of(indexes);
    for (enum figure figure = 0; figure < FIGURES; figure++) {
        const char *name = figures[figure].metric;
        buffer_printf(out, "# HELP minidb_index_%s %s\n# TYPE minidb_index_%s gauge\n", name,
                      figures[figure].help, name);
        for (uint32_t i = 0; i < rows.count; i++) {
            buffer_printf(out, "minidb_index_%s{index=\"%s\"} %.15g\n", name, rows.all[i].name.data,
                          (double)rows.all[i].values[figure] / (figure == BUILT ? 100 : 1));
        }
    }
    rows_free(&rows);
}

void index_stats_status(const struct indexes *indexes, struct reply *reply)
{
    struct rows rows = rows_of(indexes);
    reply_array(reply, rows.count);
    for (uint32_t i = 0; i < rows.count; i++) {
        reply_map(reply, 1 + FIGURES);
        reply_field_text(reply, "name", rows.all[i].name.data);
        for (enum figure figure = 0; figure < FIGURES; figure++) {
            reply_field_integer(reply, figures[figure].name, rows.all[i].values[figure]);
        }
    }
    rows_free(&rows);
}
