/*
 * fuzz_http.c — any bytes as the head of an HTTP request.
 *
 * Whatever part of it has arrived, the answer is "more" or that of the whole.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "network/http/http_request.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Sees a copy of exactly what has arrived, so that the sanitizer notices a look behind it. */
static int parse(const uint8_t *data, size_t size)
{
    struct http_request request;
    char *copy = mem_alloc(size + 1);
    memcpy(copy + 1, data, size);
    int result = http_request_parse(slice_make(copy + 1, size), &request);
    if (result > 0) {
        ASSERT(request.path.data > copy && request.path.size > 0);
        ASSERT(request.path.data + request.path.size < copy + 1 + result);
    }
    mem_free(copy);
    return result;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2 || size > 10000) {
        return 0;
    }
    int whole = parse(data + 1, size - 1);
    int part = parse(data + 1, (size - 1) * data[0] / 255);
    ASSERT(part == 0 || part == whole);
    return 0;
}
