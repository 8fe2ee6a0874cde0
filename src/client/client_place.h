/*
 * client_place.h — which reads of a lost connection must not be sent again.
 *
 * A write that is sent again finds its first answer, but a read would run anew, behind the later
 * writes of its pipeline.  The library does not know which arguments are keys.  So a read has lost
 * its place if it has an argument in common with a later write, or if either may use any key.
 * FT.CURSOR always has, since it would skip a page.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct client_sent {
    struct slice wire;   /* the words of its command, each as a bulk string */
    bool is_read;        /* whatever its name */
    bool has_lost_place; /* the result */
};

/* The requests are in the order in which they were sent. */
void client_places_review(struct client_sent *requests, size_t count);
/* The command may run as a read, and then its number counts for nothing. */
bool client_may_be_read(struct slice name);
