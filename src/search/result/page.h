/*
 * page.h — writes the rows of the last stage as the reply.
 */
#pragma once

#include "search/result/sorter.h"

struct search_page {
    const struct search_request *request;
    const struct sorter *sorter; /* finished */
    uint32_t first, end;         /* the ranks that are shown */
    uint64_t total;
    struct cell *row; /* room for one */
};

/* The reply is incomplete if the work fails. */
void search_page_write(const struct search_page *page, struct reply *reply);
/* Likewise, for a cursor. */
void search_page_keep(const struct search_page *page, struct search_rows *out);
