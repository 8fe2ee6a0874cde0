/*
 * config_redis.h — handles the settings that only Redis has, so that an existing redis.conf can be
 * used.
 *
 * config_redis.def has one row per setting.  Most have no effect here: they are accepted, and
 * listed with the reasons at startup.  A setting is refused if ignoring it would weaken security or
 * lose data.
 *
 * `appendonly` and `appendfsync` exist in both programs, but a file from Redis means something else
 * by them.  config_redis_settle reads them so that minidb keeps at least what Redis kept.
 *
 * Read next: config_redis.def, config_file.c.
 */
#pragma once

#include "base/buffer.h"
#include "base/slice.h"

struct config_redis_paths;

/* The capacity of config_redis_notes, which marks the Redis settings to be listed at startup as
 * having no effect. */
enum { CONFIG_REDIS_ROWS_MAX = 256 };
struct config_redis_notes {
    bool has[CONFIG_REDIS_ROWS_MAX];
};

/* What a configuration file and its included files say, beside the values of options. */
struct config_redis_file {
    struct config_redis_notes notes;
    /* It has a setting that only Redis knows. */
    bool is_of_redis;
    /* Its last `save` is `save ""`. */
    bool saves_nothing;
};

enum config_redis_outcome {
    /* Redis has no such setting, or would not accept the value either. */
    CONFIG_REDIS_UNKNOWN,
    /* The setting is accepted.  It is recorded in `notes`, unless its value matches what minidb
     * does anyway. */
    CONFIG_REDIS_TAKEN,
    /* The setting is refused, and `error` holds the reason without the setting's name. */
    CONFIG_REDIS_REFUSED,
};

/* Decides whether to accept or refuse a Redis setting that minidb does not have, or does not
 * support with this value. */
enum config_redis_outcome config_redis_take(struct config_redis_notes *notes, struct slice name,
                                            struct slice value, struct buffer *error);
/* Marks a Redis setting to be listed as having no effect, whatever its value. */
void config_redis_note(struct config_redis_notes *notes, const char *name);
/* Keeps a line of the configuration file in `paths`, if it says where Redis has its data. */
void config_redis_paths_note(struct config_redis_paths *paths, struct slice name,
                             struct slice value);

struct config;

/* Returns true if the file's `appendfsync` is weaker than `always` and has no effect, because Redis
 * would not have obeyed it.  It takes options that are not settled yet. */
bool config_redis_ignores_sync(const struct config *config);
/* Decides what the file's `appendonly` and `appendfsync` mean, once all sources are read.  Then it
 * appends the list of Redis settings without effect to the warnings, with one line per reason. */
void config_redis_settle(struct config *config);
