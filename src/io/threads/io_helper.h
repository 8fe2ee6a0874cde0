/*
 * io_helper.h — one thread that serves connections with an io of its own, as letters tell it to.
 *
 * Read next: io_mail.h, io_threads.h.
 */
#pragma once

#include "io/io.h"
#include "io/threads/io_mail.h"

#include <semaphore.h>

/* The thread's side of a connection: what letters are about.  The loop gives it zeroed, and has it
 * back with LETTER_CLOSED. */
struct io_served {
    struct io_socket *socket; /* NULL: it could not be attached */
    struct buffer backlog;    /* for which the kernel had no room */
    uint32_t sent;
    int32_t error; /* of sending */
    bool owes_drained;
};

struct io_helper {
    struct io_mailbox orders; /* to the thread */
    struct io_mailbox news;   /* to the loop */
    struct io *io;            /* owned */
    struct io *loop;          /* is woken */
    atomic_bool is_held;      /* too much news is not taken: it waits for `room` */
    sem_t room;
    pthread_t id;
};

/* Takes `io` over.  NULL: the machine gives no thread, and `io` is freed. */
struct io_helper *io_helper_start(struct io *io, struct io *loop);
/* Posts the orders that were written. */
void io_helper_post(struct io_helper *thread);
/* io_mail_take of its news. */
bool io_helper_take(struct io_helper *thread);
/* It follows its orders and ends; its news can still be read. */
void io_helper_stop(struct io_helper *thread);
void io_helper_free(struct io_helper *thread);
