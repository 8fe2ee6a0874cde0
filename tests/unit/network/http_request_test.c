/*
 * http_request_test.c — heads of HTTP requests: what is understood, what is refused, and that it
 * does not matter how they are cut.
 */
#include "network/http/http_request.h"

#include "base/buffer.h"
#include "base/limits.h"
#include "base/prng.h"
#include "test.h"

/* From memory of exactly that size, so that a sanitizer notices a look behind it. */
static int parse(struct slice input, struct http_request *out)
{
    char *copy = malloc(input.size + 1);
    memcpy(copy + 1, input.data, input.size);
    int size = http_request_parse(slice_make(copy + 1, input.size), out);
    if (size > 0) { /* the same place in what the caller has */
        out->path.data = input.data + (out->path.data - (copy + 1));
    }
    free(copy);
    return size;
}

#define HOST "Host: a\r\n"

/* "GET /path +" for whoever asks more, "-": the connection ends; else the status. */
static const struct {
    const char *input, *meaning;
} heads[] = {
    { "GET / HTTP/1.1\r\n" HOST "\r\n", "GET / +" },
    { "GET / HTTP/1.1\n" HOST "\n", "GET / +" },
    { "\r\n\r\nGET /metrics?a=b?c HTTP/1.1\r\n" HOST "\r\n", "GET /metrics +" },
    { "HEAD /healthz HTTP/1.0\r\n\r\n", "HEAD /healthz -" },
    { "GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", "GET / +" },
    { "GET / HTTP/1.1\r\n" HOST "connection: upgrade , Close\r\n\r\n", "GET / -" },
    { "GET / HTTP/1.1\r\n" HOST "Connection: close-not\r\n\r\n", "GET / +" },
    { "GET http://a:1/x?y HTTP/1.1\r\n" HOST "\r\n", "GET /x +" },
    { "GET HTTP://a HTTP/1.1\r\n" HOST "\r\n", "GET / +" },
    { "GET / HTTP/1.7\r\n" HOST "Empty:\r\nOdd: \t \r\n\r\n", "GET / +" },
    { "get / HTTP/1.1\r\n" HOST "\r\n", "other / +" },
    { "OPTIONS * HTTP/1.1\r\n" HOST "\r\n", "other * +" },
    { "POST / HTTP/1.1\r\n" HOST "Content-Length: 3\r\n\r\nabc", "other / -" },
    { "GET / HTTP/1.1\r\n" HOST "Content-Length: 0\r\n\r\n", "GET / +" },
    { "GET / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n", "GET / -" },

    { "GET / HTTP/2.0\r\n" HOST "\r\n", "505" },
    { "GET /\r\n\r\n", "400" }, /* HTTP/0.9 */
    { "GET / HTTP/1.1\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST HOST "\r\n", "400" },
    { "GET ?x HTTP/1.1\r\n" HOST "\r\n", "400" },
    { "GET / http/1.1\r\n" HOST "\r\n", "400" },
    { "GET / HTTP/1.1 \r\n" HOST "\r\n", "400" },
    { "GET  / HTTP/1.1\r\n" HOST "\r\n", "400" },
    { "GET /a b HTTP/1.1\r\n" HOST "\r\n", "400" },
    { "GET /\t HTTP/1.1\r\n" HOST "\r\n", "400" },
    { "G(T / HTTP/1.1\r\n" HOST "\r\n", "400" },
    { " GET / HTTP/1.1\r\n" HOST "\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST "Folded: a\r\n b\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\nHost : a\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST "no colon\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST ": no name\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST "Lone: a\rb\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST "Content-Length: -1\r\n\r\n", "400" },
    { "GET / HTTP/1.1\r\n" HOST "Content-Length: 1, 1\r\n\r\n", "400" },
    { "*1\r\n$4\r\nPING\r\n\r\n", "400" }, /* a client of the other port */
    { "\x16\x03\x01\x02\n\n", "400" },     /* TLS */

    { "", "more" },
    { "\r\n", "more" },
    { "GET / HTTP/1.1\r\n" HOST, "more" },
    { "GET / HTTP/1.1\r\n" HOST "\r", "more" },
};

static void meaning(struct slice input, struct buffer *out)
{
    static const char *const methods[] = { "GET", "HEAD", "other" };
    struct http_request request;
    int size = parse(input, &request);
    if (size == 0) {
        buffer_append_text(out, "more");
    } else if (size < 0) {
        buffer_printf(out, "%d", -size);
    } else {
        buffer_printf(out, "%s %.*s %s", methods[request.method], (int)request.path.size,
                      request.path.data, request.keeps_alive ? "+" : "-");
    }
}

TEST(heads_are_understood_or_refused)
{
    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        struct buffer seen = { 0 };
        meaning(slice_from(heads[i].input), &seen);
        if (!slice_equal(buffer_slice(&seen), slice_from(heads[i].meaning))) {
            printf("%s\n-> %.*s, not %s\n", heads[i].input, (int)seen.size, seen.data,
                   heads[i].meaning);
            CHECK(false);
        }
        buffer_free(&seen);
    }
}

TEST(a_zero_byte_is_refused)
{
    static const char in_target[] = "GET /\0 HTTP/1.1\r\n" HOST "\r\n";
    static const char in_name[] = "GET / HTTP/1.1\r\n" HOST "a\0b: c\r\n\r\n";
    static const char in_value[] = "GET / HTTP/1.1\r\n" HOST "a: b\0c\r\n\r\n";
    struct http_request request;
    CHECK_EQ(parse(slice_make(in_target, sizeof(in_target) - 1), &request), -400);
    CHECK_EQ(parse(slice_make(in_name, sizeof(in_name) - 1), &request), -400);
    CHECK_EQ(parse(slice_make(in_value, sizeof(in_value) - 1), &request), -400);
}

TEST(a_request_has_a_largest_size)
{
    struct buffer input = { 0 };
    struct http_request request;
    buffer_append_text(&input, "GET / HTTP/1.1\r\n" HOST "Long: ");
    while (input.size < HTTP_REQUEST_BYTES_MAX - 4) {
        buffer_append_byte(&input, 'x');
    }
    CHECK_EQ(parse(buffer_slice(&input), &request), 0);
    buffer_append_text(&input, "\r\n\r\n");
    CHECK_EQ(parse(buffer_slice(&input), &request), HTTP_REQUEST_BYTES_MAX);
    input.size -= 4;
    buffer_append_text(&input, "x\r\n\r\n");
    CHECK_EQ(parse(buffer_slice(&input), &request), -431);
    memset(input.data, '\n', input.size);
    CHECK_EQ(parse(buffer_slice(&input), &request), -431);
    buffer_free(&input);
}

/* Mutants of the heads above: whatever has arrived so far, the answer is "more" or the last one. */
TEST(any_cut_says_the_same)
{
    struct prng prng;
    prng_init(&prng, 20);
    unsigned understood = 0;
    unsigned refused = 0;
    for (unsigned round = 0; round < 20000; round++) {
        struct buffer input = { 0 };
        buffer_append_text(&input, heads[prng_below(&prng, 32)].input);
        for (uint64_t changes = prng_below(&prng, 4); changes > 0; changes--) {
            static const char bytes[] = "\r\n\r\n :,/?\0\t\x7f\xff"
                                        "Aa0H";
            input.data[prng_below(&prng, input.size)] = bytes[prng_below(&prng, sizeof(bytes))];
        }
        struct http_request whole = { .has_body = false };
        struct http_request part;
        int size = parse(buffer_slice(&input), &whole);
        CHECK(size <= (int)input.size);
        understood += size > 0;
        refused += size < 0;
        for (size_t cut = 0; cut < input.size; cut++) {
            int seen = parse(slice_make(input.data, cut), &part);
            CHECK(seen == 0 || seen == size);
            CHECK(size <= 0 || (seen == size) == (cut >= (size_t)size));
            CHECK(seen <= 0 || slice_equal(part.path, whole.path));
        }
        buffer_free(&input);
    }
    CHECK(understood > 1000 && refused > 1000);
}

TEST_MAIN
