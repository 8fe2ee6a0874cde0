/*
 * login_survey.c — see login_survey.h.
 */
#include "control/membership/login_survey.h"

#include "base/list.h"
#include "base/mem.h"
#include "control/cluster.h"
#include "control/status/self_report.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "request/common/dispatch.h"
#include "services/acl/login_lines.h"
#include "services/host/host.h"

enum {
    PAUSE_MS = 2000,
    /* A longer break between two calls of login_survey_is_fresh begins a new series. */
    SERIES_MS = 1500,
};

struct respondent {
    struct answer_taker taker;
    char id[MEMBER_TEXT_MAX];
    bool is_awaited;
    /* The member's line "logins DIGEST", or empty if it has not told it. */
    struct buffer line;
};

struct login_survey {
    struct respondent members[MEMBERS_MAX];
    uint32_t count;
    /* The number of the last round that has begun, and of the one whose result is kept, or 0. */
    uint64_t begun, ended;
    bool is_running;
    uint64_t begun_ms;
    /* The round that login_survey_is_fresh waits for, or 0, and the time of its last call. */
    uint64_t awaited, asked_ms;
    /* The names of the members that had other logins, and of those that did not answer. */
    struct buffer differing, silent;
};

void login_survey_free(struct login_survey *survey)
{
    if (survey != NULL) {
        for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
            buffer_free(&survey->members[i].line);
        }
        buffer_free(&survey->differing);
        buffer_free(&survey->silent);
        mem_free(survey);
    }
}

static struct login_survey *survey_of(struct cluster *cluster)
{
    if (cluster->login_survey == NULL) {
        cluster->login_survey = mem_zalloc(sizeof(*cluster->login_survey));
    }
    return cluster->login_survey;
}

static void report_take(struct answer_taker *taker, struct slice resp)
{
    struct respondent *member = OWNER_OF(taker, struct respondent, taker);
    member->is_awaited = false;
    buffer_append_slice(&member->line, acl_lines_with(self_report_of_reply(resp), "logins "));
}

static void round_begin(struct cluster *cluster, struct login_survey *survey)
{
    survey->count = 0;
    survey->begun++;
    survey->begun_ms = cluster->shard->timer_ms;
    survey->is_running = true;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        const struct member *member = &cluster->members.items[i];
        if (member->number != cluster->consensus->options.node && member->state != MEMBER_LEFT) {
            struct respondent *asked = &survey->members[survey->count++];
            memcpy(asked->id, member->id, sizeof(asked->id));
            asked->taker.take = report_take;
            asked->is_awaited = true;
            asked->line.size = 0;
            self_report_ask(cluster, member->number, &asked->taker);
        }
    }
}

/* Ends the running round if all its answers are there. */
static void round_end(struct cluster *cluster, struct login_survey *survey)
{
    struct host *host = cluster->dispatch->host;
    CLEANUP(buffer_free) struct buffer own = { 0 };
    for (uint32_t i = 0; i < survey->count; i++) {
        if (survey->members[i].is_awaited) {
            return;
        }
    }
    if (survey->count > 0) {
        host->users->legacy.describe(host, &own);
    }
    login_survey_forget(cluster);
    for (uint32_t i = 0; i < survey->count; i++) {
        const struct respondent *member = &survey->members[i];
        struct buffer *names = member->line.size == 0 ? &survey->silent : &survey->differing;
        if (!slice_equal(buffer_slice(&member->line), buffer_slice(&own))) {
            buffer_printf(names, "%s%s", names->size > 0 ? ", " : "", member->id);
        }
    }
    survey->is_running = false;
    survey->ended = survey->begun;
}

void login_survey_forget(struct cluster *cluster)
{
    struct login_survey *survey = cluster->login_survey;
    if (survey != NULL) {
        survey->ended = survey->differing.size = survey->silent.size = 0;
    }
}

void login_survey_step(struct cluster *cluster)
{
    if (!replica_is_leader(consensus_replica(cluster->consensus, GROUP_META))) {
        login_survey_forget(cluster);
        return;
    }
    struct login_survey *survey = survey_of(cluster);
    if (!survey->is_running && (survey->ended == 0 || survey->ended < survey->awaited ||
                                cluster->shard->timer_ms >= survey->begun_ms + PAUSE_MS)) {
        round_begin(cluster, survey);
    }
    if (survey->is_running) {
        round_end(cluster, survey);
    }
}

bool login_survey_is_fresh(struct cluster *cluster)
{
    struct login_survey *survey = survey_of(cluster);
    if (survey->awaited == 0 || cluster->shard->timer_ms > survey->asked_ms + SERIES_MS) {
        survey->awaited = survey->begun + 1;
    }
    survey->asked_ms = cluster->shard->timer_ms;
    login_survey_step(cluster);
    bool is_fresh = survey->ended >= survey->awaited;
    survey->awaited = is_fresh ? 0 : survey->awaited;
    return is_fresh;
}

bool login_survey_agrees(const struct cluster *cluster)
{
    const struct login_survey *survey = cluster->login_survey;
    return survey != NULL && survey->ended != 0 && survey->differing.size == 0;
}

bool login_survey_advise(const struct cluster *cluster, struct buffer *advice)
{
    const struct login_survey *survey = cluster->login_survey;
    if (survey == NULL) {
        return false;
    }
    if (survey->differing.size > 0) {
        buffer_printf(advice,
                      "give %.*s and %s the same users and passwords (compare their ACL LIST), ",
                      (int)survey->differing.size, survey->differing.data, cluster->meta.node_id);
    }
    if (survey->silent.size > 0) {
        buffer_printf(advice, "wait for %.*s (no answer about logins), ", (int)survey->silent.size,
                      survey->silent.data);
    }
    return survey->differing.size + survey->silent.size > 0;
}
