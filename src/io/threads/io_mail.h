/*
 * io_mail.h — what the loop and a thread that serves connections tell each other.
 *
 * Each side writes letters into a buffer of its own, and posts that once a turn.  The other side
 * takes all that was posted at once.  Nothing else is shared, and letters keep their order.
 */
#pragma once

#include "base/buffer.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum io_letter_kind {
    /* To the thread. */
    LETTER_ATTACH, /* the bytes are a struct io_wire; it begins to receive */
    LETTER_RESUME, /* the last RECV was taken */
    LETTER_SEND,   /* these bytes */
    LETTER_DRAIN,  /* say DRAINED when the kernel has all */
    LETTER_SHUT,   /* io_socket_shut_down */
    LETTER_CLOSE,  /* the last one */
    LETTER_STOP,   /* about no connection: the thread ends */
    /* To the loop; each says in `sent` how much the kernel has. */
    LETTER_RECV,    /* the bytes; none: the end, and `error` says which */
    LETTER_DRAINED, /* or sending has failed with `error` */
    LETTER_CLOSED,  /* the last one */
};

struct io_letter {
    void *about;
    uint32_t sent; /* a count of bytes that wraps around */
    uint32_t size; /* of the bytes behind it */
    int32_t error; /* -errno, or 0 */
    enum io_letter_kind kind;
};

/* One direction. */
struct io_mailbox {
    pthread_mutex_t mutex;
    struct buffer posted;  /* under the mutex */
    atomic_size_t bytes;   /* its size, for a look without the mutex */
    struct buffer written; /* the sender's */
    struct buffer taken;   /* the receiver's, as is ... */
    size_t taken_at;       /* ... how much of it is read */
};

void io_mailbox_init(struct io_mailbox *box);
void io_mailbox_deinit(struct io_mailbox *box);

/* The sender's.  `bytes` are letter->size. */
void io_mail_write(struct io_mailbox *box, const struct io_letter *letter, const void *bytes);
/* False: nothing was written since the last time. */
bool io_mail_post(struct io_mailbox *box);

/* The receiver's.  Takes what was posted, unless letters of before are unread; true: there are some
 * to read.  The bytes of those that were read are not valid any more. */
bool io_mail_take(struct io_mailbox *box);
bool io_mail_read(struct io_mailbox *box, struct io_letter *out_letter, struct slice *out_bytes);
