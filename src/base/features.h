/*
 * features.h — the cluster version: what may be logged, sent and stored.
 *
 * Nodes of two releases run in one cluster during an upgrade.  All of them behave as the cluster
 * version says, which is never above what the oldest member's program can do.  It only rises
 * (upgrade.h).  features.def gives each command, option, kind of record, frame and file
 * format its version.
 *
 * What a logged command does is a format as well: recovery and other nodes run it again.  So an
 * entry of the log names the version that it was written under, and the command goes by that
 * (command_has).  Code for the behaviour of an older version stays as long as its logs are read.
 *
 * Pure.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

/* Version n is written "0.n", and came with release 0.n.0. */
enum {
    VERSION_0_1 = 1,
    VERSION_0_2 = 2,
    VERSION_0_3 = 3,
    VERSION_0_4 = 4,
    VERSION_0_5 = 5,
    VERSION_0_6 = 6,
    VERSION_0_7 = 7,
    VERSION_0_8 = 8,
    VERSION_OLDEST = VERSION_0_2, /* that this program runs at */
    VERSION_NEWEST = VERSION_0_8,
    VERSION_ALL_REQUESTS = VERSION_0_6, /* from here on no command or option is refused as new */
    VERSION_MAX = 127,                  /* what an entry of the log has room for */
};

#define VERSION_FORMAT "0.%u"
struct version_name {
    char text[8];
};
struct version_name version_name(uint8_t cluster_version);

enum feature_kind {
    KIND_COMMAND,
    KIND_ENTRY,
    KIND_EFFECT,
    KIND_FRAME,
    KIND_DIRECTORY,
    KIND_SEGMENT,
    KIND_SNAPSHOT,
    KIND_MEMBERS,
    KIND_SETTING,
    KIND_BEHAVIOUR,
};

enum feature {
#define FEATURE(NAME, ...) FEATURE_##NAME,
#include "base/features.def"
#undef FEATURE
    FEATURES_COUNT,
};

struct feature_row {
    const char *what;
    enum feature_kind kind;
    uint16_t first, last;
    uint8_t version;
};

/* In every file that includes it, so that the version of a named feature is a constant. */
static const struct feature_row feature_rows[FEATURES_COUNT] = {
#define FEATURE(NAME, VERSION, KIND, FIRST, LAST, WHAT) { WHAT, KIND, FIRST, LAST, VERSION },
#include "base/features.def"
#undef FEATURE
};

static inline bool feature_is_on(uint32_t cluster_version, enum feature feature)
{
    return cluster_version >= feature_rows[feature].version;
}

/* The feature that an opcode, a kind or a format belongs to; FEATURES_COUNT: none. */
enum feature feature_of(enum feature_kind kind, uint32_t number);
/* Whether that may be logged, sent or stored.  What the table does not have, never. */
bool version_allows(uint32_t cluster_version, enum feature_kind kind, uint32_t number);
/* The format in which files of this kind are written at that version. */
uint32_t version_format(uint32_t cluster_version, enum feature_kind kind);
