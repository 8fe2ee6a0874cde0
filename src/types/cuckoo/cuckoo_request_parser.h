/*
 * cuckoo_request_parser.h — parses the commands that may create a cuckoo filter, and the header
 * that CF.SCANDUMP and CF.LOADCHUNK exchange.
 *
 *   header   u64 each items, buckets, deletions, layers; u16 each bucket size, evictions, expansion
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "storage/values/cuckoo.h"

struct cuckoo_request {
    /* The header of the filter that the command creates if its key is missing. */
    struct cuckoo header;
    bool may_create;
    /* The index of the first item among the arguments, or their number if there is none. */
    uint32_t first_item;
};

/* This error stands for the one about a wrong number of arguments. */
extern const char cuckoo_wrong_arity[];

/* Parses CF.RESERVE, CF.ADD, CF.ADDNX, CF.INSERT or CF.INSERTNX.  Returns NULL, or the error
 * message that Redis would give. */
const char *cuckoo_request_read(const struct call *call, struct cuckoo_request *out);

/* Returns false if the chunk has the wrong size.  Its fields are not checked. */
[[nodiscard]] bool cuckoo_header_read(struct slice chunk, struct cuckoo *out);
void cuckoo_header_write(const struct cuckoo *cuckoo, struct buffer *out);
