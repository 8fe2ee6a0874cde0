/*
 * rdb_file_test.c — records of files: values that nobody here understands are passed over to their
 * last byte, and a file that was cut anywhere is never taken for a whole one.
 */
#include "base/crc64.h"
#include "rdb/rdb_file.h"
#include "rdb/rdb_value.h"
#include "test.h"

static struct rdb_file file_of(struct slice bytes)
{
    struct rdb_file file;
    CHECK(rdb_file_begin(&file, bytes));
    return file;
}

/* A value of this form under the key "k", then the string "next". */
static struct buffer file_with(unsigned char form, struct slice value)
{
    struct buffer out = { 0 };
    rdb_put_head(&out, &rdb_own_dialect);
    rdb_put_database(&out, 3);
    rdb_put_expiry(&out, 4102444800000);
    buffer_append_byte(&out, (char)form);
    rdb_put_string(&out, slice_from("k"));
    buffer_append_slice(&out, value);
    buffer_append_byte(&out, KV_STRING);
    rdb_put_string(&out, slice_from("next"));
    rdb_put_string(&out, slice_from("v"));
    rdb_put_end(&out, crc64(0, out.data, out.size));
    return out;
}

static void check_passed(unsigned char form, const char *value, size_t size)
{
    struct buffer bytes = file_with(form, slice_make(value, size));
    struct rdb_file file = file_of(buffer_slice(&bytes));
    struct rdb_record record;
    CHECK(rdb_file_next(&file, &record) == RDB_FILE_RECORD);
    CHECK(record.form == form && record.value.size == size);
    CHECK(record.database == 3 && record.expire_ms == 4102444800000);
    CHECK(slice_equal(record.key, slice_from("k")));
    CHECK(rdb_file_next(&file, &record) == RDB_FILE_RECORD);
    CHECK(slice_equal(record.key, slice_from("next")) && record.expire_ms == 0);
    CHECK(rdb_file_next(&file, &record) == RDB_FILE_END);
    CHECK(rdb_file_is_whole(&file));
    rdb_file_free(&file);
    for (size_t cut = 9; cut < bytes.size - 8; cut++) {
        file = file_of(slice_make(bytes.data, cut));
        enum rdb_file_result result = RDB_FILE_RECORD;
        while (result == RDB_FILE_RECORD) {
            result = rdb_file_next(&file, &record);
        }
        CHECK(result == RDB_FILE_DAMAGED);
        rdb_file_free(&file);
    }
    buffer_free(&bytes);
}

#define PASSED(form, value) check_passed(form, value, sizeof(value) - 1)

TEST(values_are_passed_over)
{
    PASSED(0, "\xc1\x01\x02"); /* an integer of two bytes */
    PASSED(0, "\xc3\x03\x05\x00"
              "a "); /* compressed */
    PASSED(1, "\x02\x01"
              "a\xc0\x07"); /* a list */
    PASSED(3, "\x02\x01"
              "a\x03"
              "1.5\x01"
              "b\xfe"); /* scores as text, one infinite */
    PASSED(5, "\x01\x01"
              "a12345678");
    PASSED(18, "\x02\x02\x01"
               "x\x01\x01"
               "y"); /* nodes of a list */
    PASSED(7, "\x81"
              "12345678\x02\x05\x05\x01"
              "s\x04"
              "12345678\x03"
              "1234\x01\x07\x00"); /* module */
    PASSED(24, "12345678\x02\x00\x01"
               "f\x01"
               "v\x05\x01"
               "g\x01"
               "w"); /* fields that expire */
}

TEST(streams_are_passed_over)
{
    /* One node; last id; no groups. */
    PASSED(15, "\x01\x01n\x01p\x01\x02\x03\x00");
    /* One group with an entry pending, and a consumer that has it. */
    PASSED(15, "\x00\x01\x02\x03\x01\x01g\x01\x02"
               "\x01"
               "0123456789abcdef"
               "12345678\x01"
               "\x01\x01"
               "c12345678\x01"
               "0123456789abcdef");
    PASSED(21, "\x00\x01\x02\x03\x04\x05\x06\x07\x08\x01\x01g\x01\x02\x03"
               "\x00"
               "\x01\x01"
               "c1234567812345678\x00");
}

TEST(what_is_no_file)
{
    struct rdb_file file;
    CHECK(!rdb_file_begin(&file, slice_from("")));
    CHECK(!rdb_file_begin(&file, slice_from("REDIS000")));
    CHECK(!rdb_file_begin(&file, slice_from("REDIS00x1")));
    CHECK(!rdb_file_begin(&file, slice_from("REDIS0000")));
    CHECK(!rdb_file_begin(&file, slice_from("VALKEY079")));
    CHECK(!rdb_file_begin(&file, slice_from("*3\r\n$3\r\nSET")));
}

TEST(a_changed_byte_shows)
{
    struct buffer bytes = file_with(0, slice_make("\x01v", 2));
    bytes.data[bytes.size - 10] ^= 1; /* of the last value */
    struct rdb_file file = file_of(buffer_slice(&bytes));
    struct rdb_record record;
    while (rdb_file_next(&file, &record) == RDB_FILE_RECORD) {
    }
    CHECK(!rdb_file_is_whole(&file));
    memset(bytes.data + bytes.size - 8, 0, 8); /* the server was told to write none */
    CHECK(rdb_file_is_whole(&file));
    rdb_file_free(&file);
    buffer_free(&bytes);
}

TEST(crc_of_much_is_that_of_its_parts)
{
    enum { BYTES = 200001 };
    struct buffer bytes = { 0 };
    for (size_t i = 0; i < BYTES; i++) {
        buffer_append_byte(&bytes, (char)(i * 31 >> 3));
    }
    uint64_t crc = 0;
    for (size_t at = 0; at < BYTES; at += 1001) {
        size_t size = BYTES - at < 1001 ? BYTES - at : 1001;
        crc = crc64(crc, bytes.data + at, size);
    }
    CHECK(crc == crc64(0, bytes.data, BYTES));
    CHECK(crc64(0, "123456789", 9) == 0xe9c6d914c4b8d9ca); /* as Redis's own test has it */
    buffer_free(&bytes);
}

TEST_MAIN
