/*
 * script_code.h — what the scripts of a request need from the catalog, which lives in the group of
 * partition 0 (services/catalog/catalog.h), and how code is attached to a call for another group.
 *
 * Read next: front/catalog.c, which holds a request until its code is there.
 */
#pragma once

#include "partition/catalog_peers.h"
#include "request/common/common.h"
#include "services/catalog/attached.h"

struct dispatch;

enum script_need { NEED_NOTHING, NEED_CACHE, NEED_SCRIPT, NEED_LIBRARY };

/* It is, or its transaction has, a SCRIPT or FUNCTION command. */
bool catalog_is_addressed(const struct request *request);
/* The request cannot reach the catalog from the group where it runs. */
bool catalog_is_far(const struct dispatch *dispatch, const struct request *request);
enum script_need script_need_of(const struct call *call, bool is_far);

/* Where the code of one request is looked for. */
struct code_search {
    struct catalog_peers *peers; /* borrowed */
    bool is_far;
    bool has_copies;                   /* it is far, and catalog_peers_are_on */
    uint64_t arrived_ns;               /* with copies: of the request, or later */
    uint64_t asked_ns, fresh_until_ms; /* as of code_fetch; asked_ns 0: without copies */
};

/* Attaches what this node has, in the arena.  False: that is not all, and nothing has changed. */
MUST_USE bool code_attach(struct dispatch *dispatch, struct request *request,
                          const struct code_search *search);
/* Asks the members for what is missing.  Returns the round. */
uint64_t code_seek(const struct request *request, struct catalog_peers *peers, bool settles);
/* Asks the catalog; its answer is for the second function.  False: *answer is an error. */
void code_fetch(struct dispatch *dispatch, const struct request *request,
                struct code_search *search, struct answer_taker *taker);
MUST_USE bool code_attach_fetched(struct dispatch *dispatch, struct request *request,
                                  const struct code_search *search, struct slice *answer);

/* Adds SCRIPT or FUNCTION with one argument to an EXEC. */
void catalog_words_add(struct words *words, const char *container, const char *command,
                       struct slice argument);
/* Sends a request of this node's own to the group of partition 0.  taker may be NULL. */
void catalog_ask(struct dispatch *dispatch, const struct words *words, struct answer_taker *taker);
/* The last two begin or end this node's suspension of the copies first. */
enum revision_question { REVISION_READ, REVISION_SUSPEND, REVISION_RESUME };
/* Returns asked_ns for the second function, which is false if the answer is an error. */
uint64_t catalog_ask_revision(struct dispatch *dispatch, enum revision_question question,
                              struct answer_taker *taker);
bool catalog_take_revision(struct catalog_peers *peers, struct slice answer, uint64_t asked_ns);

/* A split has taken the request's keys away from the catalog, and this node has the catalog as it
 * was when the old group ended. Then the second function attaches the code from there. */
bool catalog_is_missed(const struct dispatch *dispatch, const struct request *request);
void catalog_attach_own(struct dispatch *dispatch, struct request *request);
