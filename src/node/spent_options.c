/*
 * spent_options.c — see spent_options.h.
 */
#include "node/spent_options.h"

#include "base/features.h"
#include "io/log.h"
#include "node/node.h"
#include "partition/recovery/recovery.h"

static bool stays(const struct config *config, enum config_id id)
{
    return config->source[id] == SOURCE_FILE || config->source[id] == SOURCE_ENV;
}

/* Returns the options that were given in a place where the next start finds them again. */
static uint8_t standing(const struct config *config)
{
    return config->given_once & ((stays(config, CONFIG_ID_data_moved) ? ONCE_DATA_MOVED : 0) |
                                 (stays(config, CONFIG_ID_recover) ? ONCE_SALVAGE : 0));
}

static void spent_log(struct node *node, const char *option)
{
    log_event(node->log, LOG_WARN, "option_spent", LOG_STR("option", option),
              LOG_STR("meaning", "an earlier start has had it, so it has no effect: remove it. It "
                                 "acts again as a flag, or once the node has served without it"));
}

void spent_options_drop(struct node *node)
{
    struct config *config = node->config;
    struct data_dir_meta *meta = &node->cluster.meta;
    config->given_once |= (config->data_moved ? ONCE_DATA_MOVED : 0) |
                          (config->recover == RECOVER_SALVAGE ? ONCE_SALVAGE : 0);
    meta->spent &= config->given_once;
    uint8_t dropped = meta->spent & standing(config);
    if ((dropped & ONCE_DATA_MOVED) != 0) {
        config->data_moved = false;
        spent_log(node, "data-moved");
    }
    if ((dropped & ONCE_SALVAGE) != 0) {
        config->recover = RECOVER_STRICT;
        spent_log(node, "recover salvage");
    }
}

/* Returns true if that has changed the marks. */
static bool spend(struct node *node, uint8_t option)
{
    struct data_dir_meta *meta = &node->cluster.meta;
    bool is_new = (standing(node->config) & ~meta->spent & option) != 0 &&
                  feature_is_on(meta->cluster_version, FEATURE_SPENT_OPTIONS);
    if (is_new) {
        meta->spent |= option;
    }
    return is_new;
}

void spent_options_note_start(struct node *node, const struct recovery_result *result)
{
    (void)spend(node, ONCE_DATA_MOVED);
    if (result->damages == 0 && result->snapshots_rejected == 0 && !node->cluster.refounds) {
        (void)spend(node, ONCE_SALVAGE);
    }
}

void spent_options_tick(struct node *node)
{
    const struct snapshots *snapshots = &node->snapshots;
    if (node->cluster.data_dir != NULL && snapshots->rounds_done > 0 &&
        snapshots_last_ok(snapshots) && spend(node, ONCE_SALVAGE)) {
        meta_file_write_soon(&node->cluster);
    }
}
