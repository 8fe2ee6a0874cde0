/*
 * members.c — see members.h.
 *
 * Bytes, little-endian; a text is u8 size and its bytes:
 *
 *   member   text id, text host, text zone, u64 incarnation, u16 cluster port, u16 port,
 *            u16 slot port, u8 weight, u8 enum member_state; from cluster version 0.6 on the state
 *            may have HAS_CLIENT_HOST added, and then a text with that host follows
 *   change   u8 format (3), u8 enum member_change, member; MEMBER_REPLACE: u64 predecessor;
 *            MEMBER_SETTING: u8 enum setting, u64 value, once or more often
 *   all      u8 format (3), u64 epoch, u64 index, u64 term, u16 size and the configuration
 *            (cluster/raft/confchange.h), u8 count, members in the order in which they joined,
 *            u8 count, u64 settings, u8 count, (u64 number, u64 incarnation) of the removed
 *
 * Behind all that, unless it is all zero: u8 format (5), u64 the setting groups, the layout, the
 * latest attempt (group_split_merge_state.h), u64 the setting of keyspace events.  The setting
 * groups has WAS_ON_DEMAND added, which needs cluster version 0.5 as on-demand does.  A step of an
 * attempt is u8 format (5) and the step.
 *
 * Then, once it is set: u8 format (8), u16 size, and the patterns of the setting redeliver.  Those
 * of the setting independent follow likewise, with format 9.  The change that sets either or both
 * is the same, and a change of other settings may follow in its entry.
 *
 * Then, while moves are forced: u8 format (10).  The change is that and a u8 1, or 0 to end it, and
 * any other change may follow in its entry.
 *
 * Then, once there are more than 16 databases: u8 format (11), u16 their number.
 *
 * Last, if there is an assignment: u8 format (6), u16 partitions, u16 groups, u8 replicas of each,
 * and their places in the list, a byte each.  A count of 0 members then means 256.
 * A MEMBER_ADD that may go beyond 16 members is u8 format (6), u16 partitions, and the change.
 *
 * A member's number is not written: it follows from its id.
 */
#include "meta/members.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/features.h"
#include "base/hash.h"
#include "base/limits.h"
#include "cluster/raft/confchange.h"
#include "meta/targets.h"

enum {
    MEMBERS_FORMAT = 3,
    LAYOUT_FORMAT = 5,
    MANY_FORMAT = 6,
    REDELIVER_FORMAT = 8, /* 4 and 7 are of the users (user_list.c) */
    INDEPENDENT_FORMAT = 9,
    FORCE_FORMAT = 10,
    FORCE_BYTES = 1 + 1,
    DATABASES_FORMAT = 11,
    DATABASES_BYTES = 1 + 2,
    TEXT_HEADER_BYTES = 1 + 2,
    TEXTS_BYTES_MAX = 2 * (TEXT_HEADER_BYTES + KEY_PATTERNS_BYTES_MAX),
    WAS_ON_DEMAND = 1 << 30,
    HAS_CLIENT_HOST = 1 << 7,
    MANY_ADD_HEADER_BYTES = 1 + 2,
    ASSIGNMENT_HEADER_BYTES = 1 + 2 + 2 + 1,
    FIRST_SETTINGS = SETTING_GROUPS, /* those that every release knows */
    LAYOUT_PART_BYTES = 1 + 8 + LAYOUT_BYTES + LAYOUT_ATTEMPT_BYTES + 8,
    MEMBER_FIXED_BYTES = 8 + 2 + 2 + 2 + 1 + 1, /* behind the texts */
    MEMBER_BYTES_MAX = 4 * MEMBER_TEXT_MAX + MEMBER_FIXED_BYTES,
    SETTINGS_CHANGE_HEADER_BYTES = 1 + 1,
    SETTING_VALUE_BYTES = 1 + 8,
    SETTING_UPGRADE = 255, /* the form of a setting, which release 0.2.0 passes over */
    MEMBERS_HEADER_BYTES = 1 + 3 * 8 + 2,
    MEMBERS_TAIL_BYTES_MAX = 1 + FIRST_SETTINGS * 8 + 1 + MEMBERS_GONE_MAX * 16 +
                             LAYOUT_PART_BYTES + TEXTS_BYTES_MAX + 1 + DATABASES_BYTES +
                             ASSIGNMENT_HEADER_BYTES + PARTITIONS_MAX * RAFT_VOTERS_MAX,
};

static_assert(MEMBERS_HEADER_BYTES + RAFT_CONFIG_BYTES_MAX + 1 + MEMBERS_MAX * MEMBER_BYTES_MAX +
                      MEMBERS_TAIL_BYTES_MAX <=
                  MEMBERS_BYTES_MAX,
              "a full list keeps its bound");
static_assert(MEMBERS_MAX == UINT8_MAX + 1, "a byte is a place, and every place a byte");
static_assert(RING_WEIGHT_MAX <= UINT8_MAX, "a weight fits");

/* Fixed for ever: every node of a cluster must compute the same numbers. */
static const uint64_t NUMBER_SEED = UINT64_C(0x6d656d6265727331);

static char *member_write(const struct member *member, char *to);
static bool member_read(struct slice *left, struct member *out);
static void member_change(struct members *members, enum member_change change,
                          const struct member *member);
static void member_add(struct members *members, const struct member *member, uint32_t partitions);
static void member_update(struct members *members, const struct member *member);
static void member_remove(struct members *members, const struct member *member);
static void member_move(struct members *members, const struct member *member);
static void member_replace(struct members *members, const struct member *member);
static const char *take(struct slice *left, size_t size);
static bool members_are_sane(const struct members *members);
static uint64_t lone_voter(const struct members *members, const struct raft_config *current);
static const uint8_t *replicas_of(const struct placement *placement, uint32_t group);

/* ── the list ────────────────────────────────────────────────────────────────────────────────── */

uint64_t members_number(const char *id)
{
    uint64_t number = hash_key(slice_from(id), NUMBER_SEED);
    return number != 0 ? number : 1;
}

void members_found(struct members *members, const struct member *self)
{
    ASSERT(self->number == members_number(self->id));
    ASSERT(self->incarnation != 0);
    ASSERT(self->weight >= 1);
    *members = (struct members){ .epoch = 1, .count = 1, .items = { *self } };
    members->items[0].state = MEMBER_ACTIVE;
    settings_default(&members->settings);
    bool added = raft_config_add(&members->config, self->number, self->incarnation, RAFT_VOTER);
    ASSERT(added);
}

static int member_position(const struct members *members, uint64_t number)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->items[i].number == number) {
            return (int)i;
        }
    }
    return -1;
}

const struct member *members_find(const struct members *members, uint64_t number)
{
    int at = member_position(members, number);
    return at >= 0 ? &members->items[at] : NULL;
}

const char *members_id(const struct members *members, uint64_t number)
{
    const struct member *member = members_find(members, number);
    return member != NULL ? member->id : number == 0 ? "" : "?";
}

uint32_t members_active(const struct members *members)
{
    uint32_t active = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        active += members->items[i].state == MEMBER_ACTIVE;
    }
    return active;
}

bool member_is_elsewhere(const struct member *a, const struct member *b)
{
    return a->port != b->port || a->cluster_port != b->cluster_port ||
           a->slot_port != b->slot_port || a->weight != b->weight ||
           strcmp(a->host, b->host) != 0 || strcmp(a->client_host, b->client_host) != 0 ||
           strcmp(a->zone, b->zone) != 0;
}

bool members_is_gone(const struct members *members, uint64_t number, uint64_t incarnation)
{
    for (uint32_t i = 0; i < members->gone_count; i++) {
        if (members->gone[i].number == number && members->gone[i].incarnation == incarnation) {
            return true;
        }
    }
    return false;
}

const char *member_state_name(enum member_state state)
{
    static const char *const names[] = { "ACTIVE", "DRAINING", "LEFT", "DOWN", "UNDERSIZED" };
    ASSERT(state >= MEMBER_ACTIVE);
    ASSERT(state <= MEMBER_UNDERSIZED);
    return names[state - MEMBER_ACTIVE];
}

bool members_can_spare(const struct members *members, const struct member *member)
{
    uint32_t active = members_active(members);
    bool is_single = members->settings.values[SETTING_REPLICATION_FACTOR] == 1;
    return member->state != MEMBER_ACTIVE || (active > 1 && (active != MEMBERS_SAFE || is_single));
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

void members_change_encode(enum member_change change, const struct member *member,
                           struct buffer *out)
{
    char *start = buffer_reserve(out, 2 + MEMBER_BYTES_MAX + 8);
    start[0] = MEMBERS_FORMAT;
    start[1] = (char)change;
    char *end = member_write(member, start + 2);
    if (change == MEMBER_REPLACE) {
        store_u64(end, member->predecessor);
        end += 8;
    }
    out->size += (size_t)(end - start);
}

bool members_change_decode(struct slice body, enum member_change *out_change,
                           struct member *out_member)
{
    if (body.size < 2 || body.data[0] != MEMBERS_FORMAT) {
        return false;
    }
    unsigned change = (unsigned char)body.data[1];
    struct slice left = slice_make(body.data + 2, body.size - 2);
    *out_change = (enum member_change)change;
    if (change < MEMBER_ADD || change > MEMBER_REPLACE || change == MEMBER_SETTING ||
        !member_read(&left, out_member)) {
        return false;
    }
    const char *predecessor = change == MEMBER_REPLACE ? take(&left, 8) : NULL;
    out_member->predecessor = predecessor != NULL ? load_u64(predecessor) : 0;
    return left.size == 0 && (change != MEMBER_REPLACE || out_member->predecessor != 0);
}

void members_add_encode(const struct member *member, uint32_t partitions, struct buffer *out)
{
    char head[MANY_ADD_HEADER_BYTES] = { MANY_FORMAT };
    store_u16(head + 1, (uint16_t)partitions);
    buffer_append(out, head, sizeof(head));
    members_change_encode(MEMBER_ADD, member, out);
}

static bool is_power_of_two(uint32_t number, uint32_t most)
{
    return number >= 1 && number <= most && (number & (number - 1)) == 0;
}

static bool add_decode(struct slice body, uint32_t *out_partitions, struct member *out_member)
{
    enum member_change change;
    if (body.size < MANY_ADD_HEADER_BYTES || body.data[0] != MANY_FORMAT) {
        return false;
    }
    *out_partitions = load_u16(body.data + 1);
    body = slice_make(body.data + MANY_ADD_HEADER_BYTES, body.size - MANY_ADD_HEADER_BYTES);
    return is_power_of_two(*out_partitions, PARTITIONS_MAX) &&
           members_change_decode(body, &change, out_member) && change == MEMBER_ADD;
}

void members_settings_encode(const struct setting_value *values, uint32_t count, struct buffer *out)
{
    ASSERT(count >= 1);
    ASSERT(count <= SETTINGS_COUNT);
    buffer_append_byte(out, MEMBERS_FORMAT);
    buffer_append_byte(out, MEMBER_SETTING);
    for (uint32_t i = 0; i < count; i++) {
        char bytes[SETTING_VALUE_BYTES] = { (char)values[i].setting };
        ASSERT(setting_takes(values[i].setting, values[i].value));
        store_u64(bytes + 1, values[i].value);
        buffer_append(out, bytes, sizeof(bytes));
    }
}

static char *patterns_write(char format, const struct text_setting *setting, char *to)
{
    if (!setting->is_set) {
        return to;
    }
    struct slice patterns = slice_from(setting->patterns);
    to[0] = format;
    store_u16(to + 1, (uint16_t)patterns.size);
    slice_copy(to + TEXT_HEADER_BYTES, patterns);
    return to + TEXT_HEADER_BYTES + patterns.size;
}

/* Takes them if they are next. */
static bool patterns_read(char format, struct slice *left, struct text_setting *out)
{
    if (left->size == 0 || left->data[0] != format) {
        return true;
    }
    const char *head = take(left, TEXT_HEADER_BYTES);
    const char *text = head != NULL ? take(left, load_u16(head + 1)) : NULL;
    return text != NULL && setting_text_from(slice_make(text, load_u16(head + 1)), out);
}

static char *texts_write(const struct text_settings *texts, char *to)
{
    to = patterns_write(REDELIVER_FORMAT, &texts->redeliver, to);
    return patterns_write(INDEPENDENT_FORMAT, &texts->independent, to);
}

static bool texts_read(struct slice *left, struct text_settings *out)
{
    return patterns_read(REDELIVER_FORMAT, left, &out->redeliver) &&
           patterns_read(INDEPENDENT_FORMAT, left, &out->independent);
}

void members_texts_encode(const struct text_settings *texts, struct buffer *out)
{
    char *to = buffer_reserve(out, TEXTS_BYTES_MAX);
    out->size += (size_t)(texts_write(texts, to) - to);
}

void members_force_encode(bool is_forced, struct buffer *out)
{
    buffer_append(out, (const char[]){ FORCE_FORMAT, (char)is_forced }, FORCE_BYTES);
}

void members_upgrade_encode(uint8_t version, struct buffer *out)
{
    char bytes[SETTINGS_CHANGE_HEADER_BYTES + SETTING_VALUE_BYTES] = {
        MEMBERS_FORMAT, MEMBER_SETTING, (char)SETTING_UPGRADE, (char)version
    };
    buffer_append(out, bytes, sizeof(bytes));
}

void members_layout_encode(const struct layout_step *step, struct buffer *out)
{
    char bytes[1 + LAYOUT_STEP_BYTES] = { LAYOUT_FORMAT };
    layout_step_write(step, bytes + 1);
    buffer_append(out, bytes, sizeof(bytes));
}

static bool is_settings_change(struct slice body)
{
    return body.size > SETTINGS_CHANGE_HEADER_BYTES && body.data[0] == MEMBERS_FORMAT &&
           body.data[1] == MEMBER_SETTING &&
           (body.size - SETTINGS_CHANGE_HEADER_BYTES) % SETTING_VALUE_BYTES == 0;
}

/* What this program does not know, or would not take, it leaves alone. */
static void settings_change(struct members *members, struct slice body)
{
    struct settings before = members->settings;
    for (size_t at = SETTINGS_CHANGE_HEADER_BYTES; at < body.size; at += SETTING_VALUE_BYTES) {
        unsigned setting = (unsigned char)body.data[at];
        uint64_t value = load_u64(body.data + at + 1);
        if (setting == SETTING_DATABASES &&
            (value <= DATABASES_MIN || value < members->settings.values[setting])) {
            continue; /* Two changes may have been proposed at once, and the count only rises. */
        }
        if (setting < SETTINGS_COUNT && setting_takes((enum setting)setting, value)) {
            members->settings.values[setting] = value;
        } else if (setting == SETTING_UPGRADE && value > members->upgraded_to &&
                   value <= VERSION_NEWEST) {
            members->upgraded_to = (uint8_t)value;
        }
    }
    members->was_on_demand |= before.values[SETTING_GROUPS] == GROUPS_ON_DEMAND &&
                              members->settings.values[SETTING_GROUPS] != GROUPS_ON_DEMAND;
    bool is_news = memcmp(before.values, members->settings.values, sizeof(before.values)) != 0;
    members->epoch += is_news ? 1 : 0;
}

/* False: it is none. */
static bool texts_change(struct members *members, struct slice body)
{
    struct text_settings texts = members->settings.texts;
    struct slice rest = body;
    if (!texts_read(&rest, &texts) || rest.size == body.size ||
        (rest.size > 0 && !is_settings_change(rest))) {
        return false;
    }
    uint64_t epoch = members->epoch;
    settings_change(members, rest);
    if (memcmp(&texts, &members->settings.texts, sizeof(texts)) != 0) {
        members->settings.texts = texts;
        members->epoch = epoch + 1;
    }
    return true;
}

/* Returns false if the body is no change. */
static bool change_apply(struct members *members, struct slice body)
{
    enum member_change change;
    struct member member;
    struct layout_step step;
    uint32_t partitions = 0;
    if (is_settings_change(body)) {
        settings_change(members, body);
    } else if (members_change_decode(body, &change, &member)) {
        member_change(members, change, &member);
    } else if (add_decode(body, &partitions, &member)) {
        member_add(members, &member, partitions);
    } else if (body.size > 0 && body.data[0] == LAYOUT_FORMAT &&
               layout_step_read(slice_make(body.data + 1, body.size - 1), &step)) {
        members->epoch +=
            layout_step_apply(&step, members->epoch, &members->layout, &members->attempt);
    } else {
        return texts_change(members, body);
    }
    return true;
}

bool members_apply(struct members *members, struct slice body, uint64_t index, uint64_t term)
{
    ASSERT(index > members->index);
    ASSERT(term >= members->term);
    uint64_t epoch = members->epoch;
    uint64_t inputs = targets_inputs(members);
    bool has_force = body.size >= FORCE_BYTES && body.data[0] == FORCE_FORMAT;
    const char *force = has_force ? take(&body, FORCE_BYTES) : NULL;
    if ((force == NULL || body.size > 0) && !change_apply(members, body)) {
        return false;
    }
    bool is_forced =
        force != NULL ? force[1] != 0 : members->is_forced && targets_inputs(members) == inputs;
    members->epoch += is_forced != members->is_forced && members->epoch == epoch;
    members->is_forced = is_forced;
    if (members->epoch != epoch) { /* an attempt counts on who holds what */
        members->attempt = (struct layout_attempt){ .number = members->attempt.number };
        targets_assign(members);
    }
    members->index = index;
    members->term = term;
    return true;
}

static void member_change(struct members *members, enum member_change change,
                          const struct member *member)
{
    switch (change) {
    case MEMBER_ADD:
        member_add(members, member, /* partitions= */ 0);
        break;
    case MEMBER_UPDATE:
        member_update(members, member);
        break;
    case MEMBER_REMOVE:
        member_remove(members, member);
        break;
    case MEMBER_STATE:
        member_move(members, member);
        break;
    case MEMBER_REPLACE:
        member_replace(members, member);
        break;
    case MEMBER_SETTING:
        UNREACHABLE(); /* no change of a member */
    }
}

/* A member that is there already asked twice, perhaps from another address.  partitions 0: the
 * entry is of cluster version 0.2. */
static void member_add(struct members *members, const struct member *member, uint32_t partitions)
{
    if (member_position(members, member->number) >= 0) {
        member_update(members, member);
        return;
    }
    bool is_gone = members_is_gone(members, member->number, member->incarnation);
    if (members->count < (partitions != 0 ? MEMBERS_MAX : MEMBERS_MESH_MAX) && !is_gone) {
        if (members->count == MEMBERS_MESH_MAX && members->partitions == 0) {
            targets_begin_assigning(members, partitions);
        }
        members->items[members->count] = *member;
        members->items[members->count++].state = MEMBER_ACTIVE;
        members->epoch++;
    }
}

static bool is_same_node(const struct member *a, const struct member *b)
{
    return a->number == b->number && a->incarnation == b->incarnation && strcmp(a->id, b->id) == 0;
}

static void member_update(struct members *members, const struct member *member)
{
    int at = member_position(members, member->number);
    if (at < 0 || !is_same_node(&members->items[at], member)) {
        return;
    }
    struct member *known = &members->items[at];
    if (member_is_elsewhere(known, member)) {
        enum member_state state = known->state;
        *known = *member;
        known->state = state;
        members->epoch++;
    }
}

/* Which states lead to which; an operator and the meta leader may be of two minds at once. */
static bool may_move(enum member_state from, enum member_state to)
{
    switch (to) {
    case MEMBER_ACTIVE:
        return from == MEMBER_DRAINING || from == MEMBER_DOWN || from == MEMBER_UNDERSIZED;
    case MEMBER_DRAINING:
        return from == MEMBER_ACTIVE || from == MEMBER_DOWN || from == MEMBER_UNDERSIZED;
    case MEMBER_LEFT:
        return from == MEMBER_DRAINING;
    case MEMBER_DOWN:
        return from == MEMBER_ACTIVE || from == MEMBER_UNDERSIZED;
    case MEMBER_UNDERSIZED:
        return from == MEMBER_ACTIVE;
    }
    UNREACHABLE();
}

static void member_move(struct members *members, const struct member *member)
{
    int at = member_position(members, member->number);
    if (at < 0 || !is_same_node(&members->items[at], member)) {
        return;
    }
    struct member *known = &members->items[at];
    if (may_move(known->state, member->state) && members_can_spare(members, known)) {
        known->state = member->state;
        members->epoch++;
    }
}

static void gone_remember(struct members *members, const struct member *member)
{
    if (members->gone_count == MEMBERS_GONE_MAX) {
        members->gone_count--;
        memmove(&members->gone[0], &members->gone[1],
                members->gone_count * sizeof(members->gone[0]));
    }
    members->gone[members->gone_count++] =
        (struct member_gone){ member->number, member->incarnation };
}

static void member_remove(struct members *members, const struct member *member)
{
    int at = member_position(members, member->number);
    if (at < 0 || !is_same_node(&members->items[at], member) ||
        !members_can_spare(members, &members->items[at])) {
        return;
    }
    gone_remember(members, member);
    members->items[at].state = MEMBER_LEFT;
    targets_assign(members);
    assignment_close_gap(&members->assignment, (uint32_t)at);
    uint32_t behind = members->count - (uint32_t)at - 1;
    memmove(&members->items[at], &members->items[at + 1], behind * sizeof(members->items[0]));
    members->count--;
    members->items[members->count] = (struct member){ .number = 0 };
    members->epoch++;
}

/* Where two ask for the same place the first has it: the second names a predecessor that is gone.
 */
static void member_replace(struct members *members, const struct member *member)
{
    int at = member_position(members, member->number);
    if (at < 0 || strcmp(members->items[at].id, member->id) != 0 ||
        members->items[at].incarnation != member->predecessor ||
        members_is_gone(members, member->number, member->incarnation)) {
        return;
    }
    gone_remember(members, &members->items[at]);
    members->items[at] = *member;
    members->items[at].predecessor = 0;
    members->items[at].state = MEMBER_ACTIVE;
    members->epoch++;
}

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

static char *text_write(const char text[MEMBER_TEXT_MAX], char *to)
{
    size_t size = strnlen(text, MEMBER_TEXT_MAX);
    ASSERT(size < MEMBER_TEXT_MAX);
    *to++ = (char)size;
    memcpy(to, text, size);
    return to + size;
}

static char *member_write(const struct member *member, char *to)
{
    to = text_write(member->id, to);
    to = text_write(member->host, to);
    to = text_write(member->zone, to);
    store_u64(to, member->incarnation);
    store_u16(to + 8, member->cluster_port);
    store_u16(to + 10, member->port);
    store_u16(to + 12, member->slot_port);
    to[14] = (char)member->weight;
    bool has_client_host = member->client_host[0] != '\0';
    to[15] = (char)(member->state | (has_client_host ? HAS_CLIENT_HOST : 0));
    to += MEMBER_FIXED_BYTES;
    return has_client_host ? text_write(member->client_host, to) : to;
}

/* The next `size` bytes, or NULL when there are not so many. */
static const char *take(struct slice *left, size_t size)
{
    if (left->size < size) {
        return NULL;
    }
    const char *at = left->data;
    *left = slice_make(at + size, left->size - size);
    return at;
}

static bool text_read(struct slice *left, char out[MEMBER_TEXT_MAX])
{
    const char *head = take(left, 1);
    size_t size = head != NULL ? (unsigned char)*head : 0;
    const char *text = head != NULL && size < MEMBER_TEXT_MAX ? take(left, size) : NULL;
    if (text == NULL || memchr(text, '\0', size) != NULL) {
        return false;
    }
    memcpy(out, text, size);
    return true;
}

static bool member_read(struct slice *left, struct member *out)
{
    *out = (struct member){ .number = 0 };
    if (!text_read(left, out->id) || !text_read(left, out->host) || !text_read(left, out->zone)) {
        return false;
    }
    const char *rest = take(left, MEMBER_FIXED_BYTES);
    if (rest == NULL || out->id[0] == '\0') {
        return false;
    }
    out->number = members_number(out->id);
    out->incarnation = load_u64(rest);
    out->cluster_port = load_u16(rest + 8);
    out->port = load_u16(rest + 10);
    out->slot_port = load_u16(rest + 12);
    out->weight = (uint8_t)rest[14];
    out->state = (uint8_t)rest[15] % HAS_CLIENT_HOST;
    if (((uint8_t)rest[15] & HAS_CLIENT_HOST) != 0 &&
        (!text_read(left, out->client_host) || out->client_host[0] == '\0')) {
        return false;
    }
    return out->incarnation != 0 && out->weight >= 1 && out->weight <= RING_WEIGHT_MAX &&
           out->state >= MEMBER_ACTIVE && out->state <= MEMBER_UNDERSIZED;
}

static bool has_layout_part(const struct members *members)
{
    return members->settings.values[SETTING_GROUPS] != 0 || members->attempt.number != 0 ||
           members->settings.values[SETTING_KEYSPACE_EVENTS] != 0 || members->was_on_demand;
}

static char *tail_write(const struct members *members, char *to)
{
    *to++ = FIRST_SETTINGS;
    for (uint32_t i = 0; i < FIRST_SETTINGS; i++, to += 8) {
        store_u64(to, members->settings.values[i]);
    }
    *to++ = (char)members->gone_count;
    for (uint32_t i = 0; i < members->gone_count; i++, to += 16) {
        store_u64(to, members->gone[i].number);
        store_u64(to + 8, members->gone[i].incarnation);
    }
    if (!has_layout_part(members)) {
        return to;
    }
    to[0] = LAYOUT_FORMAT;
    store_u64(to + 1, members->settings.values[SETTING_GROUPS] |
                          (members->was_on_demand ? WAS_ON_DEMAND : 0));
    layout_write(&members->layout, to + 9);
    layout_attempt_write(&members->attempt, to + 9 + LAYOUT_BYTES);
    store_u64(to + LAYOUT_PART_BYTES - 8, members->settings.values[SETTING_KEYSPACE_EVENTS]);
    return to + LAYOUT_PART_BYTES;
}

static bool layout_part_read(struct slice *left, struct members *out)
{
    const char *from = take(left, LAYOUT_PART_BYTES);
    if (from == NULL || from[0] != LAYOUT_FORMAT) {
        return false;
    }
    out->settings.values[SETTING_GROUPS] = load_u64(from + 1) & ~(uint64_t)WAS_ON_DEMAND;
    out->was_on_demand = (load_u64(from + 1) & WAS_ON_DEMAND) != 0;
    out->settings.values[SETTING_KEYSPACE_EVENTS] = load_u64(from + LAYOUT_PART_BYTES - 8);
    return layout_read(from + 9, &out->layout) &&
           layout_attempt_read(from + 9 + LAYOUT_BYTES, &out->attempt) &&
           out->layout.generation <= layout_attempts_over(&out->attempt) && has_layout_part(out);
}

static char *assignment_write(const struct members *members, char *to)
{
    const struct assignment *assignment = &members->assignment;
    if (members->partitions == 0) {
        return to;
    }
    to[0] = MANY_FORMAT;
    store_u16(to + 1, (uint16_t)members->partitions);
    store_u16(to + 3, (uint16_t)assignment->groups);
    to[5] = (char)assignment->replicas_count;
    to += ASSIGNMENT_HEADER_BYTES;
    for (uint32_t group = 0; group < assignment->groups; group++) {
        memcpy(to, assignment->replicas[group], assignment->replicas_count);
        to += assignment->replicas_count;
    }
    return to;
}

/* Every group has distinct members that are ACTIVE. */
static bool assignment_read(struct slice *left, struct members *out)
{
    struct assignment *assignment = &out->assignment;
    const char *head = take(left, ASSIGNMENT_HEADER_BYTES);
    if (head == NULL || head[0] != MANY_FORMAT) {
        return false;
    }
    out->partitions = load_u16(head + 1);
    assignment->groups = load_u16(head + 3);
    assignment->replicas_count = (unsigned char)head[5];
    bool is_good = is_power_of_two(out->partitions, PARTITIONS_MAX) &&
                   is_power_of_two(assignment->groups, out->partitions) &&
                   assignment->replicas_count >= 1 && assignment->replicas_count <= RAFT_VOTERS_MAX;
    for (uint32_t group = 0; is_good && group < assignment->groups; group++) {
        const char *row = take(left, assignment->replicas_count);
        is_good = row != NULL;
        for (uint32_t r = 0; is_good && r < assignment->replicas_count; r++) {
            uint8_t place = (uint8_t)row[r];
            is_good = out->items[place].state == MEMBER_ACTIVE && memchr(row, place, r) == NULL;
            assignment->replicas[group][r] = place;
        }
    }
    return is_good;
}

static char *databases_write(const struct settings *settings, char *to)
{
    if (settings->values[SETTING_DATABASES] == 0) {
        return to;
    }
    to[0] = DATABASES_FORMAT;
    store_u16(to + 1, (uint16_t)settings->values[SETTING_DATABASES]);
    return to + DATABASES_BYTES;
}

/* Takes the setting if it is next. */
static bool databases_read(struct slice *left, struct settings *out)
{
    if (left->size == 0 || left->data[0] != DATABASES_FORMAT) {
        return true;
    }
    const char *from = take(left, DATABASES_BYTES);
    out->values[SETTING_DATABASES] = from != NULL ? load_u16(from + 1) : 0;
    return out->values[SETTING_DATABASES] > DATABASES_MIN;
}

static bool tail_read(struct slice *left, struct members *out)
{
    const char *count = take(left, 1);
    if (count == NULL || *count != FIRST_SETTINGS) {
        return false;
    }
    for (uint32_t i = 0; i < FIRST_SETTINGS; i++) {
        const char *value = take(left, 8);
        if (value == NULL) {
            return false;
        }
        out->settings.values[i] = load_u64(value);
    }
    count = take(left, 1);
    if (count == NULL || (unsigned char)*count > MEMBERS_GONE_MAX) {
        return false;
    }
    out->gone_count = (unsigned char)*count;
    for (uint32_t i = 0; i < out->gone_count; i++) {
        const char *gone = take(left, 16);
        if (gone == NULL) {
            return false;
        }
        out->gone[i] = (struct member_gone){ load_u64(gone), load_u64(gone + 8) };
    }
    bool has_layout = left->size > 0 && left->data[0] == LAYOUT_FORMAT;
    if ((has_layout && !layout_part_read(left, out)) || !texts_read(left, &out->settings.texts)) {
        return false;
    }
    out->is_forced = left->size > 0 && left->data[0] == FORCE_FORMAT && take(left, 1) != NULL;
    return databases_read(left, &out->settings) &&
           (left->size == 0 || assignment_read(left, out)) && settings_are_sane(&out->settings);
}

void members_encode(const struct members *members, struct buffer *out)
{
    ASSERT(members->count >= 1);
    ASSERT(members->count <= MEMBERS_MAX);
    size_t most = MEMBERS_HEADER_BYTES + RAFT_CONFIG_BYTES_MAX + 1 +
                  (size_t)members->count * MEMBER_BYTES_MAX + MEMBERS_TAIL_BYTES_MAX;
    char *start = buffer_reserve(out, most);
    char *to = start;
    size_t config_size = raft_config_encoded_size(&members->config);
    *to = MEMBERS_FORMAT;
    store_u64(to + 1, members->epoch);
    store_u64(to + 9, members->index);
    store_u64(to + 17, members->term);
    store_u16(to + 25, (uint16_t)config_size);
    to += MEMBERS_HEADER_BYTES;
    to += raft_config_encode(&members->config, to);
    *to++ = (char)members->count;
    for (uint32_t i = 0; i < members->count; i++) {
        to = member_write(&members->items[i], to);
    }
    to = texts_write(&members->settings.texts, tail_write(members, to));
    if (members->is_forced) {
        *to++ = FORCE_FORMAT;
    }
    to = assignment_write(members, databases_write(&members->settings, to));
    ASSERT((size_t)(to - start) <= most);
    out->size += (size_t)(to - start);
}

bool members_decode(struct members *members, struct slice bytes)
{
    struct members found = { .count = 0 };
    const char *head = take(&bytes, MEMBERS_HEADER_BYTES);
    if (head == NULL || head[0] != MEMBERS_FORMAT) {
        return false;
    }
    found.epoch = load_u64(head + 1);
    found.index = load_u64(head + 9);
    found.term = load_u64(head + 17);
    size_t config_size = load_u16(head + 25);
    const char *config = take(&bytes, config_size);
    const char *count = config != NULL ? take(&bytes, 1) : NULL;
    if (count == NULL || !raft_config_decode(slice_make(config, config_size), &found.config)) {
        return false;
    }
    found.count = *count != 0 ? (unsigned char)*count : MEMBERS_MAX;
    for (uint32_t i = 0; i < found.count; i++) {
        if (!member_read(&bytes, &found.items[i])) {
            return false;
        }
    }
    if (!tail_read(&bytes, &found) || bytes.size != 0 || !members_are_sane(&found)) {
        return false;
    }
    *members = found;
    return true;
}

static bool members_are_sane(const struct members *members)
{
    for (uint32_t i = 0; i < members->count; i++) {
        /* The first with this number must be this one: no node stands there twice. */
        if (member_position(members, members->items[i].number) != (int)i) {
            return false;
        }
    }
    return members->epoch >= 1 && members_active(members) >= 1 &&
           (members->partitions != 0 || !members_are_many(members));
}

/* ── who should hold and lead what ───────────────────────────────────────────────────────────── */

/* A merge moves data, so twice as many as are needed may stay. */
static uint32_t groups_kept(const struct members *members, uint32_t partitions, uint32_t needed)
{
    uint32_t now = layout_groups(&members->layout, partitions);
    return now == 2 * needed ? now : needed < partitions ? needed : partitions;
}

static uint32_t few_groups(const struct members *members, uint32_t partitions)
{
    uint32_t needed = GROUPS_FEW_LEAST;
    while (needed < GROUPS_FEW_PER_NODE * members_active(members)) {
        needed *= 2;
    }
    return groups_kept(members, partitions, needed);
}

bool members_have_slot_port(const struct members *members)
{
    bool has = false;
    for (uint32_t i = 0; i < members->count; i++) {
        has |= members->items[i].slot_port != 0;
    }
    return has;
}

/* The busiest of nine nodes would lead and hold no less of 16 groups than it does of 8. */
uint32_t members_groups_on_demand(const struct members *members, uint32_t partitions)
{
    if (members_have_slot_port(members)) {
        return few_groups(members, partitions);
    }
    uint32_t needed = GROUPS_DEMAND_LEAST;
    while (needed + needed / 8 < members_active(members)) {
        needed *= 2;
    }
    return groups_kept(members, partitions, needed);
}

uint32_t members_groups_wanted(const struct members *members, uint32_t partitions,
                               uint32_t replication_factor)
{
    uint64_t setting = members->settings.values[SETTING_GROUPS];
    if (setting_groups_are_automatic(setting) && members_active(members) <= replication_factor) {
        return 1;
    }
    if (setting == GROUPS_ON_DEMAND) {
        bool is_split = members->layout.groups != 1 || members_have_slot_port(members) ||
                        members_are_many(members);
        return is_split ? members_groups_on_demand(members, partitions) : 1;
    }
    setting = setting == GROUPS_FEW ? few_groups(members, partitions) : setting;
    return setting == 0 || setting > partitions ? partitions : (uint32_t)setting;
}

static uint32_t replicas_count_of(const struct placement *placement, uint32_t group)
{
    return group == GROUP_META ? placement->meta_count : placement->replicas_count;
}

/* The placement leaves out those that are not ACTIVE: in the list a node stands no earlier. */
static void voters_add(const struct members *members, const struct placement *placement,
                       uint32_t group, struct raft_config *config)
{
    const uint8_t *replicas = replicas_of(placement, group);
    for (uint32_t r = 0; r < replicas_count_of(placement, group); r++) {
        const struct member *member = &members->items[replicas[r]];
        while (member->number != placement->nodes[replicas[r]]) {
            member++;
            ASSERT(member < members->items + members->count);
        }
        bool added = raft_config_add(config, member->number, member->incarnation, RAFT_VOTER);
        ASSERT(added);
    }
}

bool members_vote_as_placed(const struct placement *placement, uint32_t cluster_version)
{
    return placement->members_count >= MEMBERS_SAFE ||
           (placement->replicas_count > 1 && feature_is_on(cluster_version, FEATURE_TWO_VOTERS));
}

void members_target(const struct members *members, const struct placement *placement,
                    uint32_t cluster_version, uint32_t group, const struct raft_config *current,
                    struct raft_config *out_target)
{
    struct raft_config target = { .members_count = 0 };
    bool all_learn = !members_vote_as_placed(placement, cluster_version);
    bool all_follow = group == GROUP_META && !members_are_many(members);
    uint64_t voter = all_learn ? lone_voter(members, current) : 0;
    if (!all_learn) {
        voters_add(members, placement, group, &target);
    }
    for (uint32_t i = 0; (all_learn || all_follow) && i < members->count; i++) {
        const struct member *member = &members->items[i];
        if ((all_follow || member->state == MEMBER_ACTIVE) &&
            raft_config_find(&target, member->number) < 0) {
            bool added = raft_config_add(&target, member->number, member->incarnation,
                                         member->number == voter ? RAFT_VOTER : RAFT_LEARNER);
            ASSERT(added);
        }
    }
    *out_target = target; /* which may be where `current` lies */
}

static const uint8_t *replicas_of(const struct placement *placement, uint32_t group)
{
    ASSERT(group == GROUP_META || group_exists(group, placement->partitions));
    return group == GROUP_META ? placement->meta : placement->replicas[group_first(group)];
}

/* Returns the ACTIVE member that votes now, or else the oldest. */
static uint64_t lone_voter(const struct members *members, const struct raft_config *current)
{
    uint64_t first = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->items[i];
        int at = raft_config_find(current, member->number);
        if (member->state != MEMBER_ACTIVE) {
            continue;
        }
        if (at >= 0 && current->members[at].incarnation == member->incarnation &&
            (current->members[at].roles & RAFT_VOTER) != 0) {
            return member->number;
        }
        first = first == 0 ? member->number : first;
    }
    ASSERT(first != 0);
    return first;
}

static const struct raft_member *find(const struct raft_config *config, uint64_t node)
{
    int at = raft_config_find(config, node);
    return at >= 0 ? &config->members[at] : NULL;
}

uint64_t members_home(const struct placement *placement, const struct raft_config *config,
                      uint32_t group)
{
    const uint8_t *replicas = replicas_of(placement, group);
    for (uint32_t r = 0; r < replicas_count_of(placement, group); r++) {
        const struct raft_member *member = find(config, placement->nodes[replicas[r]]);
        if (member != NULL && (member->roles & RAFT_VOTER) != 0) {
            return member->node;
        }
    }
    return 0;
}
