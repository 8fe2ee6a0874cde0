/*
 * script_code.h — what the scripts of a request need from the catalog, which lives in the group of
 * partition 0 (command/catalog/catalog.h), and how code is attached to a call for another group.
 *
 * Read next: front/catalog.c, which fetches the code.
 */
#pragma once

#include "command/calls.h"
#include "request/request.h"

struct dispatch;

enum script_need { NEED_NOTHING, NEED_CACHE, NEED_SCRIPT, NEED_LIBRARY };

/* Yields the request itself, or each call of its transaction; *at is 0 to begin. */
bool request_call_next(const struct request *request, uint32_t *at, struct call *out);
/* It is, or its transaction has, a SCRIPT or FUNCTION command. */
bool catalog_is_addressed(const struct request *request);
/* The request cannot reach the catalog from the group where it runs. */
bool catalog_is_far(const struct dispatch *dispatch, const struct request *request);
enum script_need script_need_of(const struct call *call, bool is_far);
/* The call's first argument with `code` attached; NULL attaches the fact that there is none. */
struct slice script_attached(struct arena *arena, const struct call *call, enum script_need need,
                             const struct slice *code);

/* A split has taken the request's keys away from the catalog, and this node has the catalog as it
 * was when the old group ended. Then the second function attaches the code from there. */
bool catalog_is_missed(const struct dispatch *dispatch, const struct request *request);
void catalog_attach_own(struct dispatch *dispatch, struct request *request);
