/*
 * sentinel_libraries.h — the habits of client libraries that find their master through Sentinel.
 *
 * The libraries differ in what makes them ask another Sentinel or leave a master, and an answer
 * that helps one can harm another.  So a node changes its answer only for a library that has named
 * itself with CLIENT SETINFO LIB-NAME.
 *
 * Read next: cmd_sentinel.c, node/sentinel.h, request/front/connection_draining.h.
 */
#pragma once

struct conn;

enum sentinel_habit {
    /* The library closes its connections to a former master when it hears of a new one. */
    HABIT_LEAVES_FORMER_MASTER = 1 << 0,
    /* The library ignores the flags in the reply to SENTINEL MASTER, so only an error tells it that
     * the master is down. */
    HABIT_IGNORES_MASTER_FLAGS = 1 << 1,
    /* The library asks only the first Sentinel that completes its handshake. */
    HABIT_ASKS_ONE_SENTINEL = 1 << 2,
    /* The library waits a second or more for a Sentinel's reply, and takes that reply as final. */
    HABIT_AWAITS_ELECTION = 1 << 3,
    /* The library may miss the news of a new master, and then asks for it only when a connection
     * closes. */
    HABIT_ASKS_AFTER_CLOSE = 1 << 4,
};

/* Returns true if the client has named a library that has this habit.  `conn` may be NULL. */
bool sentinel_client_has(const struct conn *conn, enum sentinel_habit habit);
