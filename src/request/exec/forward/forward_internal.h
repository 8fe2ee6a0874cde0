/*
 * forward_internal.h — what forwarding is made of.  Internal to this folder and remote/.
 *
 * Read next: forward.c (our requests, and answers to them), forward_leader.c (what others ask us).
 */
#pragma once

#include "base/assert.h"
#include "base/handle_table.h"
#include "base/list.h"
#include "command/command.h"
#include "network/peer/remote_cursors.h"
#include "request/exec/forward/forward.h"
#include "request/exec/forward/unanswered_read_table.h"
#include "services/table.h"
#include "sharding/group_id_encoding.h"
#include "wire/script_dictionary.h"

enum {
    FORWARD_FRAME_BYTES = 256 << 10, /* a frame is closed when it has so much */
    POP_BUCKETS = 1024,
    SLOT_BITS = 20, /* of an id; the rest counts sendings */
};

/* What a leader has said about all sendings of a write so far (remote/in_doubt_inquiry.c). */
enum write_fate : uint8_t {
    WRITE_FATE_UNKNOWN,
    WRITE_FATE_NOT_RUN,      /* None has run, and none ever will. */
    WRITE_FATE_MAY_HAVE_RUN, /* The sessions have its answer, or cannot tell. */
};

/* Whether an answer to a kept request can still come.  kept_move_sending makes each transition.
 *
 *   SENDING_NONE ──> SENDING_AWAITED <──> SENDING_OVER
 *
 * A request that is sent again while it is awaited stays so. */
enum kept_sending {
    /* It has never been sent. */
    SENDING_NONE,
    /* Its latest sending may still be answered. */
    SENDING_AWAITED,
    /* Its latest sending was refused, or is waited for no more.  The parts of a request that was
     * split after it had been sent begin here. */
    SENDING_OVER,
};

/* Whether this node has given a kept request a number, by which a repetition is recognised.
 * kept_move_numbering makes each transition.
 *
 *   NUMBERING_NONE ──────────────────────> NUMBERING_OWN <──> NUMBERING_OVERDUE
 *          └─────> NUMBERING_PAIRED ─────────────┘
 */
enum kept_numbering {
    /* It needs no number, or has brought one: its client's, another node's or a standing pop's. */
    NUMBERING_NONE,
    /* It is a read whose key a later write names, so it is to be numbered
     * (forward_logged_reads.c). */
    NUMBERING_PAIRED,
    /* This node has numbered it.  It is in forward->writes, and holds back the floor of all
     * groups. */
    NUMBERING_OWN,
    /* It is a numbered pop that is still in doubt after `request-timeout`.  It is in its group's
     * `overdue`, and holds back the floor of that group only. */
    NUMBERING_OVERDUE,
};

/* A request that is not settled, and what is known of its sendings. */
struct kept {
    struct list in_group, in_age, in_writes; /* in_writes: when we numbered it */
    struct kept_group *group;
    uint64_t order; /* of arrival */
    uint64_t arrived_ms;
    uint64_t since_ms;           /* its timeout counts from here */
    uint64_t writes_before;      /* of its group */
    uint64_t home_writes_before; /* see forward->home_writes */
    uint64_t first_id, id;       /* of the first and the latest sending; 0: none */
    uint32_t slot;
    uint32_t call_size; /* on the wire: of its outline if it is long, and without its `code` */
    uint32_t doubts;    /* sendings that were not refused */
    enum kept_sending sending;
    enum kept_numbering numbering;
    /* The flags are independent of these states. */
    bool is_poison;    /* it is not sent again */
    bool has_key_hash; /* a read of one key, whose hash is in request.place */
    /* It is a read that a later write of its connection may have passed (forward_read_retries.c).
     * Each review decides that anew. */
    bool is_exposed;
    /* It is a read that was exposed when it was to be sent again, so its answer is held for a
     * verdict (forward_resent_read_order.c).  That stays so even if it is exposed no more. */
    bool is_judged;
    bool may_expose; /* a write that came behind an exposed read, or a shadow */
    /* Its groups have split, and it is parked as a whole (reroute_after_split.c). */
    bool is_unplaced;
    /* It is a bundle for the delegate (txn/coordinator/queue/hot_key_single_coordinator.c). */
    bool is_delegated;
    bool is_passed; /* A later write of its connection is settled, and may have run. */
    enum write_fate fate;
    uint16_t sent_to;    /* Its latest sending went to the group with this number. */
    uint64_t connection; /* tells its client's from others, also of another node; 0: it has none */
    uint64_t arrival;    /* as `order`, but it stays when the groups change */
    /* While it has doubts, no sending before this one has carried it out (sending_of). */
    uint64_t not_before;
    struct read_links links;
    /* A read and its shadow point to each other until one of them is freed. */
    struct kept *partner;
    /* A read owns the answers that await its verdict; NULL: it has none. */
    struct held *held;
    /* A write owns this once its leader has called it a repetition.  A listing read has
     * those here that it has used without declaring them. */
    struct changed_keys *changed;
    struct buffer partial;       /* of an answer that comes in parts */
    struct long_call *long_call; /* owned; NULL: it fits into a frame */
    struct references *code;     /* owned: the scripts among its arguments; may be NULL */
    /* It stays parsed, and is encoded only when it leaves this node.  The term of another node's
     * request is the one in which this node led when it came. */
    struct request request;
    struct slice argv[]; /* of `request`, and then the arguments' bytes */
};

static inline void kept_move_sending(struct kept *kept, enum kept_sending sending)
{
    static const uint32_t successors[] = {
        [SENDING_NONE] = 1 << SENDING_AWAITED,
        [SENDING_AWAITED] = 1 << SENDING_AWAITED | 1 << SENDING_OVER,
        [SENDING_OVER] = 1 << SENDING_AWAITED | 1 << SENDING_OVER,
    };
    ASSERT((successors[kept->sending] >> sending & 1) != 0);
    kept->sending = sending;
}

static inline void kept_move_numbering(struct kept *kept, enum kept_numbering numbering)
{
    static const uint32_t successors[] = {
        [NUMBERING_NONE] = 1 << NUMBERING_PAIRED | 1 << NUMBERING_OWN,
        [NUMBERING_PAIRED] = 1 << NUMBERING_OWN,
        [NUMBERING_OWN] = 1 << NUMBERING_OVERDUE,
        [NUMBERING_OVERDUE] = 1 << NUMBERING_OWN,
    };
    ASSERT((successors[kept->numbering] >> numbering & 1) != 0);
    kept->numbering = numbering;
}

static inline bool kept_was_sent(const struct kept *kept)
{
    return kept->sending != SENDING_NONE;
}

/* Whether its origin has a number of this node. */
static inline bool kept_is_numbered(const struct kept *kept)
{
    return kept->numbering == NUMBERING_OWN || kept->numbering == NUMBERING_OVERDUE;
}

/* A group sends nothing while it finds out which of its writes have run
 * (remote/in_doubt_inquiry.c). */
struct inquiry {
    enum {
        INQUIRY_NONE,
        INQUIRY_DUE,   /* At `due_ms` the group asks, or goes on if it knows enough. */
        INQUIRY_ASKED, /* It waits for the findings with this `id`, at most until `due_ms`. */
    } state;
    uint64_t id, due_ms;
    /* The leader has put the last inquiry off until it has applied this index; 0: it has not. */
    uint64_t after;
    /* It waits for the leaders of other groups until this time; 0: it has needed none. */
    uint64_t others_until_ms;
};

struct kept_group {
    uint32_t number;
    bool is_refused; /* waits until retry_ms */
    bool is_renewed; /* the next request is to be marked as such */
    struct list requests;
    struct list overdue; /* pops, by number: they hold back the floor of this group only */
    struct list *cursor; /* the first to be sent; &requests: none */
    struct route *route; /* NULL: no leader is known */
    uint64_t term;
    uint64_t writes;       /* kept so far */
    uint32_t reads;        /* among the requests, logged or not */
    uint32_t newly_logged; /* scratch of pairs_number */
    uint64_t retry_ms;
    uint64_t stalled_ms; /* when its leader, or the link to it, last changed */
    uint64_t progress_ms,
        next_notice_ms;          /* of something long (forward_large_requests.c); 0: none */
    uint64_t moved_ms;           /* when its oldest request was last carried out */
    bool has_exposed;            /* perhaps: reads (forward_read_retries.c), which wait ... */
    const struct route *awaited; /* ... for word from this node; NULL: it is not known */
    uint64_t awaited_ms;         /* ... until then */
    struct inquiry inquiry;
    struct list in_list;
    struct list *list; /* where it is; NULL: nowhere */
};

/* The way to a node. */
struct route {
    uint64_t number;
    uint64_t link;      /* 0: down, or our own node's */
    uint64_t silent_ms; /* when requests were last held back because nothing was heard of it */
    uint64_t asked_ms;  /* when it was first asked something since its last answer; 0: nothing */
    struct list ready;  /* groups with something to send */
    struct dictionary_sent sent; /* over `link` */
};

/* Answers that leave together. */
struct answers_frame {
    struct answers_frame *next;
    struct buffer bytes;
};

/* A link over which another node asks us; 0: ourselves. */
struct asking_link {
    uint64_t link;
    bool takes_repeated;                /* the asker wants FORWARD_ANSWER_REPEATED */
    struct answers_frame *first, *last; /* owned; our own link has forward->own_answers instead */
    uint64_t bytes;
    struct link_credit *credit; /* owned; NULL: no long answer was asked for */
    uint64_t *refused; /* owned bit set of groups: refuse all until one is marked as renewed */
    struct dictionary *dictionary; /* owned: what has come of the asker's; may be NULL */
};

/* The reads that a later write may still pair with (forward_logged_reads.c).  Numbers are
 * arrivals. */
struct pairs {
    /* The requests up to this one have come in earlier turns. */
    uint64_t after;
    /* The reads from this one on are not in the table yet; 0: all are. */
    uint64_t unentered;
    /* This is the first one of this turn that is paired; 0: none is. */
    uint64_t first;
    struct read_table table;
};

/* What some writes may have changed (forward_written_key_lookup.c).  A zeroed one is empty. */
struct write_index {
    struct buffer changes; /* owned */
};

struct forward {
    struct peers *peers; /* borrowed, as all up to log */
    struct consensus *consensus;
    struct answers *answers;
    struct dispatch *dispatch; /* NULL until it is known */
    struct relay *relay;
    forward_numbered_fn *on_numbered; /* may be NULL */
    struct log *log;
    uint64_t node, boot;
    uint64_t timeout_ms, now_ms;
    uint64_t backdated_ms; /* when one that had waited elsewhere may be due; or UINT64_MAX */

    struct kept_group *groups; /* owned: by the slot of the replica; the last: the meta group */
    uint32_t groups_count;
    struct kept_group parked; /* remote/reroute_after_split.c: none of these is sent */
    bool unparks_singly; /* a flush stands between parked requests, and is in no list of ours */
    bool has_parked;     /* ever: else no connection has to be looked at */
    struct list ages, writes; /* requests by arrival; our numbered writes by number */
    struct list refused;      /* groups, by retry_ms */
    struct list *overdue_end; /* in `ages`: all requests up to this one are overdue pops */
    uint64_t overdue_count, overdue_check_ms;
    uint64_t expiry_rest_ms;    /* until then no request is looked at for its age */
    uint32_t pops[POP_BUCKETS]; /* that are kept, by their source */
    uint64_t arrivals, sendings, seq;
    uint64_t kept_count;
    uint32_t poison_steps; /* among those */
    uint64_t wire_bytes;   /* all requests' together, as they would be sent */
    struct forward_stats stats;

    /* forward_read_retries.c */
    struct write_index settled; /* the writes that were settled out of turn */
    size_t settled_trimmed;     /* its size when that was last trimmed */
    bool needs_review;          /* `is_exposed` may be out of date */
    bool is_regrouping;
    /* The groups last changed after this arrival. */
    uint64_t regrouped_after;

    /* forward_resent_read_order.c */
    struct list held;    /* owned: reads, by in_age */
    bool needs_verdict;  /* one of them may not have to wait any longer */
    uint8_t frame_flags; /* of our frames of requests */

    struct handles slots; /* requests that have been sent */

    struct route **routes; /* owned, and each of them; the first is our own node's */
    uint32_t routes_count;
    struct asking_link **links; /* owned, and each of them; the first is our own */
    uint32_t links_count;

    const struct kept
        *whole;        /* while remote_regroup has one split: its parts stand in for it ... */
    struct list parts; /* ... and are collected here, by in_group */
    struct list long_calls;
    uint64_t *home_writes;    /* owned: kept so far, by request.home */
    struct arrival *arriving; /* owned: long calls of other nodes */
    uint64_t arriving_bytes;
    struct loans loans;
    struct release *releases; /* owned: by partition; NULL until a long answer comes */
    uint64_t release_ms;      /* when they are looked at next; UINT64_MAX: none is due */
    uint64_t inquiry_ms;      /* The next inquiry is due then; UINT64_MAX: none is. */
    /* The answers to what this node has asked itself: each a struct forward_wire_answer, followed
     * by its reply. */
    struct buffer own_answers;
    uint64_t answering_link; /* whose answers are being taken; 0: our own */

    struct command_args args; /* scratch of decoding */
    bool has_news;            /* remote_flush has something to do right now */
    struct dictionary dictionary;
    struct pairs pairs;
};

/* NULL: there is no such group. */
struct kept_group *forward_group(const struct forward *forward, uint32_t number);

/* Whether the group has a leader, and more writes for it than may be under way. */
bool forward_has_backlog(const struct forward *forward, uint32_t number);

/* Does what forward_send does, but looks for no pairs. */
struct kept *forward_keep(struct forward *forward, const struct request *request);
/* Puts it at the end of its group's list; takes it out of all lists, and frees it. */
void forward_enqueue(struct forward *forward, struct kept *kept);
void forward_settle(struct forward *forward, struct kept *kept);
/* Only takes it out of all lists. */
void forward_unlink(struct forward *forward, struct kept *kept);

/* Numbers the sendings of all requests in their order. */
static inline uint64_t sending_in(uint64_t id)
{
    return (id & ~REQUEST_TAKES_GAPS) >> SLOT_BITS;
}

/* Gives it an origin of this node. */
void kept_number(const struct forward *forward, struct kept *kept, uint64_t seq);
/* The request one of whose sendings had this id; NULL: it is settled, or never was. */
struct kept *kept_find(const struct forward *forward, uint64_t id);
/* Looks where the group's leader is. */
void kept_group_route(struct forward *forward, struct kept_group *group);

/* True when it was sent in this term over this link. */
static inline bool forward_is_under_way(const struct kept *kept)
{
    const struct kept_group *group = kept->group;
    if (group->cursor == &group->requests) {
        return true;
    }
    uint64_t order = OWNER_OF(group->cursor, struct kept, in_group)->order;
    /* Steps that have passed others share the order of the request that they stand before. */
    for (struct list *at = kept->in_group.next; kept->order == order && at != &group->requests &&
                                                OWNER_OF(at, struct kept, in_group)->order == order;
         at = at->next) {
        if (at == group->cursor) {
            return true;
        }
    }
    return kept->order < order;
}

/* It is a write of one of this node's connections, and may have been taken.  A bundle for the
 * delegate is left out: it cannot be withdrawn, and only independent requests run beside it. */
static inline bool kept_is_ordered_doubt(const struct kept *kept)
{
    return kept->doubts > 0 && request_runs_once(&kept->request) && kept->connection != 0 &&
           kept->id != 0 && kept->request.asker.kind != ASKER_REMOTE &&
           kept->request.scope != GROUP_META && !kept->is_delegated;
}

/* A *chain* is the writes in doubt that one connection has sent to one group. */
static inline bool kept_share_chain(const struct kept *one, const struct kept *other)
{
    return one->connection == other->connection && one->sent_to == other->sent_to;
}

static inline bool error_begins(struct slice resp, const char *word)
{
    size_t size = strlen(word);
    return resp.size > size + 1 && resp.data[0] == '-' && resp.data[size + 1] == ' ' &&
           memcmp(resp.data + 1, word, size) == 0;
}

/* The group sends again in a moment. */
void kept_group_pause(struct forward *forward, struct kept_group *group);
/* Writes in doubt are to be sent again, so the group first finds out which of them have run. */
void kept_group_inquire(struct forward *forward, struct kept_group *group);
/* Adds it if it is new. */
struct route *forward_route_to(struct forward *forward, uint64_t number);
/* It is the turn of a request that is parked. */
bool forward_may_unpark(const struct forward *forward);

/* Once per iteration: deadlines; the requests whose leader this node is, each to be run and given
 * to forward_own_end; and the frames. */
void forward_flush_begin(struct forward *forward, uint64_t now_ms);
bool forward_own_next(struct forward *forward, struct request *out);
void forward_flush_end(struct forward *forward, uint64_t now_ms);

/* ── forward_refusals.c ──────────────────────────────────────────────────────────────────────── */

/* True for errors that say that a sending was not taken, unless their answer `is_result`. */
bool forward_is_turned_away(struct slice resp);
/* The request and those behind it are sent again in a moment, unless they are about to be. */
void kept_rewind(struct forward *forward, struct kept *kept);
/* The write is about to be settled, and is not the oldest request of its group.  If it or a later
 * one may have run, the write before it in its chain `is_passed`. */
void kept_leave_chain(const struct kept *write, bool may_have_run);
/* The sending with this id was surely not carried out. */
void kept_refused(struct forward *forward, uint64_t id);

/* ── forward_large_requests.c ────────────────────────────────────────────────────────────────── */

/* With its arguments, without an origin, and in no list of forward.c. */
struct kept *forward_kept_new(struct forward *forward, const struct request *request);
void forward_kept_free(struct forward *forward, struct kept *kept);
/* Encodes its call for the leader of its group, and returns the size. */
size_t forward_kept_call_write(struct forward *forward, const struct kept *kept, char *to);
uint64_t kept_due_ms(const struct forward *forward, const struct kept *kept);
/* The next request in `ages` after *passed whose time is up; or NULL. It moves *passed over those
 * that have more time, and lowers *out_ms to when they are due. */
struct kept *forward_first_due(const struct forward *forward, struct list **passed,
                               uint64_t *out_ms);
/* The group's oldest requests wait for something long, and each of them would still be recognised
 * by its own partition behind the one at the cursor. */
bool forward_may_overtake(const struct forward *forward, const struct kept_group *group);
/* Another node's outline, of arguments with so many bytes.  False: it is refused. */
bool forward_long_begin(struct forward *forward, uint64_t link,
                        const struct forward_wire_request *request, struct slice outline,
                        size_t bytes);

/* A long call of another node, from its outline until nobody needs its bytes any more. */
struct arrival {
    struct arrival *next;
    uint64_t link;
    struct forward_wire_request request;
    struct buffer outline; /* owned; empty once it has run */
    struct spool *spool;   /* a share; its capacity is what will come */
    uint64_t heard_ms, next_notice_ms;
};

/* PEER_FRAME_ARGUMENTS and PEER_FRAME_PROGRESS.  False: malformed.  *out_whole is set when a call
 * has all its bytes: the caller runs it, and frees its outline. */
[[nodiscard]] bool forward_part_take(struct forward *forward, const struct peer_event *event,
                                     struct arrival **out_whole);
[[nodiscard]] bool forward_progress_take(struct forward *forward, const struct peer_event *event);
/* The arguments of long calls that are kept here or are arriving; some may count twice. */
uint64_t forward_long_bytes(const struct forward *forward);
bool forward_long_has_work(const struct forward *forward);
void forward_long_step(struct forward *forward);
void forward_long_deinit(struct forward *forward);

/* ── forward_timeouts.c ──────────────────────────────────────────────────────────────────────── */

/* Gives up: the answer is this error. */
void kept_fail(struct forward *forward, struct kept *kept, const char *message);
/* Its client waits no more; if it reads after all, this is what became of the request. */
void kept_abandon(struct forward *forward, struct kept *kept);
/* Whether it is to be abandoned (asker_drops). */
bool kept_drops(const struct forward *forward, const struct kept *kept);
void kept_expire_due(struct forward *forward);
/* Answers the requests that may have been taken, and must not be taken twice. */
void kept_doubts_settle(struct forward *forward, struct kept_group *group);
/* The request is about to leave `ages`; it counts as overdue no more. */
void kept_leave_ages(struct forward *forward, struct kept *kept);

/* ── forward_written_key_lookup.c ────────────────────────────────────────────────────────────── */

/* These are the lowest numbers among the later writes of a read's connection that concern its keys.
 * They are UINT64_MAX if there is no such write. */
struct later_writes {
    uint64_t not_before;
    /* These leave out shadows. */
    struct {
        uint64_t not_before, arrival;
    } real;
};

/* True unless the write names the keys that it may use, or its answer is going to list them. */
bool write_may_change_any_key(const struct request *write);
/* Enters a write, if it may have been carried out. */
void write_index_add(const struct forward *forward, struct write_index *index,
                     const struct kept *kept);
/* Remembers a write that is about to be settled; the second function enters all of those. */
void write_index_keep_settled(struct forward *forward, const struct kept *write);
void write_index_add_settled(struct forward *forward, struct write_index *index);
/* The index has to be sorted before it is asked about a read. */
void write_index_sort(struct write_index *index);
struct later_writes write_index_after(const struct forward *forward, struct write_index *index,
                                      const struct kept *kept);
void write_index_deinit(struct write_index *index);

/* ── forward_read_retries.c ──────────────────────────────────────────────────────────────────── */

/* Before requests are to be sent again, for each reason: these find the exposed reads. */
void reads_before_refusal(struct forward *forward, struct kept_group *group);
void reads_before_new_leader(struct forward *forward, struct kept_group *group);
/* For every group, when the link of this route has gone. */
void reads_before_new_link(struct forward *forward, struct kept_group *group,
                           const struct route *route);
/* Returns `awaited_ms` for the new groups. */
uint64_t reads_before_new_groups(struct forward *forward);
/* A write is about to be settled, and reads may be kept before it. */
void reads_before_write_ends(struct forward *forward, const struct kept *write);
/* Brings `is_exposed` up to date. */
void reads_refresh(struct forward *forward);
/* Of one that is parked: its former leader may still answer it. */
bool read_awaits_answer(const struct forward *forward, const struct kept *kept);
/* Of a group with `has_exposed`: ends the waits that are in vain.  False: reads wait on. */
bool reads_let_group_send(struct forward *forward, struct kept_group *group);

/* ── forward_resent_read_order.c ─────────────────────────────────────────────────────────────── */

/* A reply in JSON has the version of the key, which the sessions do not keep.  So the shadow of
 * such a read is a GETV. */
static inline bool read_needs_version(const struct request *read)
{
    return (read->command->id == COMMAND_ID_get || read->command->id == COMMAND_ID_getv) &&
           !read->is_resp;
}

/* A read that `is_judged` is answered.  This takes the place of settling it, and takes the gaps. */
void held_keep(struct forward *forward, struct kept *read, struct slice resp,
               const struct forward_wire_answer *answer, struct gap *gaps);
/* FORWARD_ANSWER_REPEATED has come.  False: it is malformed. */
[[nodiscard]] bool held_note_repeated(struct kept *kept, struct slice list);
/* A write that `may_expose` is about to be settled by this answer, whose whole reply is `resp`. */
void held_note_answer(struct forward *forward, struct kept *write, struct slice resp,
                      const struct forward_wire_answer *answer);
/* Has held_judge called in this turn, which answers the reads that wait for no write any more. */
void held_wake(struct forward *forward);
void held_judge(struct forward *forward);
void held_free(struct forward *forward, struct held *held);

/* ── forward_logged_reads.c ──────────────────────────────────────────────────────────────────── */

/* Before a write is kept that reads may have come before. */
void pairs_find(struct forward *forward, const struct request *write);
/* Empties the table, as when the groups change.  The next write enters the reads anew. */
void pairs_clear(struct forward *forward);
/* A read has left the parked ones, and is to be entered under its group. */
void pairs_note_unparked(struct forward *forward, const struct kept *read);
/* Before anything is sent, if some were found. */
void pairs_number(struct forward *forward);

/* ── forward_reply_acks.c ───────────────────────────────────────────────────────────── */

/* A long answer to the request has arrived. */
void forward_release_note(struct forward *forward, const struct kept *kept, size_t answer_bytes);
void forward_release_step(struct forward *forward);
/* PEER_FRAME_RELEASE.  False: malformed. */
[[nodiscard]] bool forward_release_on_frame(struct forward *forward, struct slice body);

/* ── forward_flow_control.c ──────────────────────────────────────────────────────────────────── */

/* The request is answered or refused; it need not have taken credit. */
void forward_credit_return(struct link_credit *credit, uint64_t request);

/* ── forward_leader.c ────────────────────────────────────────────────────────────────────────── */

/* Takes what has been answered to other nodes since the last call. */
void forward_answers_take(struct forward *forward);
/* Takes the first answer off what forward->own_answers has held.  Returns false at the end. */
bool forward_own_answer_next(struct slice *left, struct forward_wire_answer *out);
/* Tells the asker, if it wants to know, that the answer to this request comes from the sessions. */
void forward_announce_repeated(struct forward *forward, uint64_t link, uint64_t request,
                               struct slice changed_keys);
/* Answers the inquiry with this id (wire/in_doubt_inquiry_wire.h). */
void forward_answer_findings(struct forward *forward, uint64_t link, uint64_t inquiry,
                             uint64_t after, struct slice findings);
/* Sends the answers that fit. */
void forward_answers_send(struct forward *forward);
struct asking_link *forward_link_add(struct forward *forward, uint64_t link);
/* Adds it if it is new. */
struct asking_link *forward_link_get(struct forward *forward, uint64_t link);
/* Frees what it holds. */
void forward_link_clear(struct asking_link *link);
