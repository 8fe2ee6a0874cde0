/*
 * first_start.c — see first_start.h.
 */
#include "node/first_start.h"

#include "io/io.h"
#include "io/log.h"
#include "node/founding_guard.h"
#include "node/redis_files.h"
#include "storage/data_dir.h"
#include "storage/data_dir_quarantine.h"

#include <errno.h>
#include <string.h>

/* Redis does not start without its `dir`, and a service may rely on that to wait for a volume.
 * `data-dir` is made as needed. */
static int redis_dir_check(const struct config *config, struct io *io, struct buffer *error)
{
    if (config->source[CONFIG_ID_data_dir] != SOURCE_FILE ||
        strcmp(config->redis_paths.dir, config->data_dir) != 0) {
        return 1;
    }
    CLEANUP(buffer_free) struct buffer names = { 0 };
    struct io_file_op list = { .kind = IO_FILE_LIST, .path = config->data_dir, .list = &names };
    if (io_file_run(io, &list) != -ENOENT) {
        return 1;
    }
    buffer_printf(error,
                  "dir %s does not exist, so this node would be empty. If it is on a volume, mount "
                  "that. For a new database, run as the node's user: mkdir -p --",
                  config->data_dir);
    shell_word_append(error, slice_from(config->data_dir));
    return -ENOENT;
}

/* The default directory does not count: a scratch node may start anywhere. */
static int unread_data_check(const struct config *config, struct io *io, struct buffer *error)
{
    if (config->source[CONFIG_ID_data_dir] == SOURCE_DEFAULT ||
        data_dir_is_unused(io, config->data_dir)) {
        return 1;
    }
    buffer_printf(
        error,
        "%s has data, which a node with appendonly no neither loads nor adds to. To serve "
        "it, start with --appendonly yes. For an empty node that keeps nothing, name "
        "another --data-dir, or empty this one",
        config->data_dir);
    return -EEXIST;
}

int first_start_check(const struct config *config, struct io *io, struct log *log,
                      struct slice command, const volatile sig_atomic_t *stops,
                      struct buffer *error, struct buffer *advice)
{
    if (config->appendonly) {
        /* Files that are half set aside are no data.  A failure is reported by the start. */
        (void)data_aside_finish(io, config->data_dir);
    }
    bool is_new = config->appendonly && data_dir_is_unused(io, config->data_dir);
    if (!is_new && config->found_anyway && config->source[CONFIG_ID_found_anyway] == SOURCE_FILE) {
        log_event(log, LOG_WARN, "found_anyway_left",
                  LOG_STR("meaning", "if this node loses its disk, it founds a second cluster: "
                                     "remove found-anyway from its file"));
    }
    bool founds = (is_new || !config->appendonly) && config->seed[0] == '\0';
    int status = redis_files_check(config, io, log, founds, command, error, advice) ? 1 : -EEXIST;
    if (status > 0 && !config->appendonly) {
        status = unread_data_check(config, io, error);
    }
    if (status > 0 && is_new && founds) {
        status = redis_dir_check(config, io, error);
    }
    if (status > 0 && is_new) {
        status = founding_guard(config, io, log, stops, error);
    }
    return status;
}
