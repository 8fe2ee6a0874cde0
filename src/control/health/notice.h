/*
 * notice.h — decides when a lasting problem is logged: when it begins, when its count doubles and
 * when it ends, but not while the count is still changing.
 */
#pragma once

#include <stdint.h>

/* A zeroed struct is ready for use. */
struct notice {
    uint32_t seen, logged;
};

/* Takes the problem's count at this check, and returns true if it has to be logged. */
static inline bool notice_is_due(struct notice *notice, uint32_t now)
{
    bool is_settled = notice->seen == now;
    bool is_news = (now == 0) != (notice->logged == 0) || now / 2 > notice->logged;
    notice->seen = now;
    if (is_settled && is_news) {
        notice->logged = now;
        return true;
    }
    return false;
}
