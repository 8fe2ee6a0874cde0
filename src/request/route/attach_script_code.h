/*
 * attach_script_code.h — looks up the code of a request's scripts and functions, and attaches it to
 * calls that run in other groups.
 *
 * The code is stored in the catalog, which lives in the Raft group of partition 0
 * (services/catalog/script_catalog.h).
 *
 * Read next: front/script_catalog_lookup.c, which holds a request until its code is available.
 */
#pragma once

#include "partition/script_catalog_sync.h"
#include "request/common/common.h"
#include "services/catalog/inline_script_encoding.h"

struct dispatch;

enum script_need { NEED_NOTHING, NEED_CACHE, NEED_SCRIPT, NEED_LIBRARY };

/* Returns true if the request is a SCRIPT or FUNCTION command, or a transaction that contains
 * one. */
bool catalog_is_addressed(const struct request *request);
/* Returns true if the request may run in a Raft group other than the script catalog's, and so needs
 * its code attached. */
bool catalog_is_in_other_group(const struct dispatch *dispatch, const struct request *request);
enum script_need script_need_of(const struct call *call, bool is_far);

/* The state of the search for one request's script and function code. */
struct code_search {
    struct catalog_peers *peers;
    bool is_far;
    /* True if the request may use this node's cached copy of the stored scripts and functions: it
     * may run outside the Raft group that stores them (`is_far`), and cached copies are in use. */
    bool has_copies;
    /* The time at which the request arrived, or a later time.  It is set only if `has_copies` is
     * true. */
    uint64_t arrived_ns;
    /* When code_fetch queried the stored scripts and functions, and until when the fetched code
     * counts as fresh.  asked_ns is 0 if the nodes use no cached copies. */
    uint64_t asked_ns, fresh_until_ms;
};

/* Attaches the script code that this node has to the request's calls, in dispatch->arena.  Returns
 * false, and changes nothing, if some code is missing. */
[[nodiscard]] bool code_attach(struct dispatch *dispatch, struct request *request,
                               const struct code_search *search);
/* Asks the other nodes for the script code that this node lacks.  With `settles`, they also save
 * their scripts and apply the latest revision.  Returns the start time that identifies this round
 * of questions. */
uint64_t code_seek(const struct request *request, struct catalog_peers *peers, bool settles);
/* code_fetch asks the cluster's store of scripts and functions for the request's code.
 * code_attach_fetched attaches the code from that answer, or returns false with an error reply in
 * *answer. */
void code_fetch(struct dispatch *dispatch, const struct request *request,
                struct code_search *search, struct answer_taker *taker);
[[nodiscard]] bool code_attach_fetched(struct dispatch *dispatch, struct request *request,
                                       const struct code_search *search, struct slice *answer);

/* Appends a SCRIPT or FUNCTION subcommand with one argument to the arguments of an EXEC. */
void catalog_words_add(struct words *words, const char *container, const char *command,
                       struct slice argument);
/* Sends an internal request to the Raft group of partition 0, which stores the scripts, functions
 * and index definitions (the catalog).  `taker` receives the reply, and may be NULL. */
void catalog_ask(struct dispatch *dispatch, const struct words *words, struct answer_taker *taker);
/* The ways to ask for the revision of the stored scripts and functions.  SUSPEND first stops all
 * nodes from using their cached function libraries on this node's behalf, and RESUME first ends
 * that. */
enum revision_question { REVISION_READ, REVISION_SUSPEND, REVISION_RESUME };
/* catalog_ask_revision asks for the revision of the stored scripts and functions, and returns the
 * time to pass as `asked_ns`.  catalog_take_revision records the answer, and returns false if it is
 * an error. */
uint64_t catalog_ask_revision(struct dispatch *dispatch, enum revision_question question,
                              struct answer_taker *taker);
bool catalog_take_revision(struct catalog_peers *peers, struct slice answer, uint64_t asked_ns);

/* catalog_is_missed returns true if a split has put a script call in another Raft group than the
 * stored scripts and functions, and this node has those as of the split.  catalog_attach_own then
 * attaches the code from that replica. */
bool catalog_is_missed(const struct dispatch *dispatch, const struct request *request);
void catalog_attach_own(struct dispatch *dispatch, struct request *request);
