/*
 * io_mailbox.h — message queues between the event loop and the I/O threads.
 *
 * Each side writes messages ("letters") into a private buffer, and posts that buffer once per loop
 * iteration.  The other side takes all posted messages at once.  Nothing else is shared, and
 * messages keep their order.
 */
#pragma once

#include "base/buffer.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

enum io_letter_kind {
    /* These messages are sent from the event loop to an I/O thread. */
    /* Tells the I/O thread to take over a connection and begin receiving.  The payload is a struct
     * io_wire. */
    LETTER_ATTACH,
    /* Tells the I/O thread to receive again, since the event loop has consumed the last
     * LETTER_RECV. */
    LETTER_RESUME,
    /* Tells the I/O thread to send the payload on the connection. */
    LETTER_SEND,
    /* Asks the I/O thread for a LETTER_DRAINED once the kernel has accepted all of the connection's
     * output. */
    LETTER_DRAIN,
    /* Tells the I/O thread to call io_socket_shut_down on the connection. */
    LETTER_SHUT,
    /* Tells the I/O thread to close the connection.  The event loop sends no further message about
     * it. */
    LETTER_CLOSE,
    /* Tells the I/O thread to exit.  This message concerns no connection. */
    LETTER_STOP,
    /* The following messages are sent from an I/O thread to the event loop.  Each reports in `sent`
     * how much output the kernel has accepted. */
    /* Carries received bytes.  An empty payload means that the connection has ended, cleanly or
     * with `error`. */
    LETTER_RECV,
    /* Reports that the kernel has accepted all of the connection's output, or that sending has
     * failed with `error`. */
    LETTER_DRAINED,
    /* Confirms that the connection is closed.  The I/O thread sends no further message about it. */
    LETTER_CLOSED,
};

struct io_letter {
    void *about;
    /* The total number of the connection's output bytes that the kernel has accepted, modulo
     * 2^32. */
    uint32_t sent;
    /* The size of the payload that follows this header. */
    uint32_t size;
    /* The -errno of a failed receive or send, or 0. */
    int32_t error;
    enum io_letter_kind kind;
};

/* A one-way message queue between the event loop and an I/O thread. */
struct io_mailbox {
    pthread_mutex_t mutex;
    /* The messages that were posted but not yet taken by the receiver, protected by the mutex. */
    struct buffer posted;
    /* The size of `posted`, which can be read without the mutex. */
    atomic_size_t bytes;
    /* The messages that are written but not yet posted.  Only the sending thread uses this
     * buffer. */
    struct buffer written;
    /* The messages that are being read.  Only the receiving thread uses this buffer. */
    struct buffer taken;
    /* The offset in `taken` of the next message to read. */
    size_t taken_at;
};

void io_mailbox_init(struct io_mailbox *box);
void io_mailbox_deinit(struct io_mailbox *box);

/* Appends a message to the sender's private buffer.  `bytes` is its payload, of letter->size
 * bytes. */
void io_mail_write(struct io_mailbox *box, const struct io_letter *letter, const void *bytes);
/* Makes the written messages visible to the receiving thread.  Returns false if none were written
 * since the last call. */
bool io_mail_post(struct io_mailbox *box);

/* Fetches the posted messages for io_mail_read, unless earlier ones are still unread.  Returns true
 * if there are messages to read.  The payloads of messages that were already read become
 * invalid. */
bool io_mail_take(struct io_mailbox *box);
bool io_mail_read(struct io_mailbox *box, struct io_letter *out_letter, struct slice *out_bytes);
