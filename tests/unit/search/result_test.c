/*
 * result_test.c — the replies of FT.SEARCH and FT.AGGREGATE, from one partial and from several.
 */
#include "request_check.h"

#include "base/prng.h"

static void check_answer(struct rig *rig, enum search_command command, enum protocol protocol,
                         uint32_t nodes, const char *line, const char *expected)
{
    CLEANUP(buffer_free) struct buffer kept = { 0 };
    CLEANUP(buffer_free) struct buffer out = { 0 };
    struct search_request *request = rig_parse(rig, command, slice_from(line));
    struct reply reply;
    reply_begin_kept(&reply, &kept);
    rig_answer(rig, request, nodes, &reply);
    reply_begin(&reply, protocol, &out, slice_from(""));
    reply_replay(&reply, buffer_slice(&kept));
    check_resp(line, &out, expected);
    search_request_free(request);
}

static void search(struct rig *rig, const char *line, const char *expected)
{
    for (uint32_t nodes = 1; nodes <= 3; nodes++) {
        check_answer(rig, SEARCH_COMMAND_SEARCH, PROTOCOL_RESP2, nodes, line, expected);
    }
}

static void aggregate(struct rig *rig, const char *line, const char *expected)
{
    for (uint32_t nodes = 1; nodes <= 3; nodes++) {
        check_answer(rig, SEARCH_COMMAND_AGGREGATE, PROTOCOL_RESP2, nodes, line, expected);
    }
}

TEST(searches_of_hashes)
{
    struct rig *rig = rig_of_fruit(false);
    search(rig, "* LIMIT 0 0", "[4]");
    search(rig, "* LIMIT 9 1 NOCONTENT", "[4]");
    search(rig, "* RETURN 0 LIMIT 1 2", "[4 b c]");
    search(rig, "red NOCONTENT", "[2 c a]");
    search(rig, "* NOCONTENT SORTBY n DESC WITHSORTKEYS", "[4 b #10 a #3 c #-8 d nil]");
    search(rig, "* NOCONTENT SORTBY t", "[4 b d c a]");
    CHECK_EQ(rig->finds, 0);
    search(rig, "* NOCONTENT SORTBY u WITHSORTKEYS", "[4 b $C c $a a $b d nil]");
    search(rig, "plum", "[1 d [t plum g x other 7]]");
    search(rig, "plum SORTBY g", "[1 d [g x t plum other 7]]");
    search(rig, "@g:{x} RETURN 5 n other AS o none", "[3 a [n 3] b [n 10.0] d [o 7]]");
    search(rig, "`*=>[KNN 2 @v $v]` PARAMS 2 v aaaAaaa? DIALECT 2 NOCONTENT", "[2 c b]");
    search(rig, "`*=>[KNN 2 @v $v]` PARAMS 2 v aaa?aaa? DIALECT 2 NOCONTENT SORTBY n", "[2 a b]");
    search(rig,
           "`*=>[KNN 9 @v $v AS d]` PARAMS 2 v aaa?aaa? DIALECT 2 RETURN 2 n d SORTBY d "
           "DESC LIMIT 2 5",
           "[3 a [d 0 n 3]]");
    search(rig, "`*=>[KNN 0 @v $v]` PARAMS 2 v aaa?aaa? DIALECT 2", "[0]");
    check_answer(rig, SEARCH_COMMAND_SEARCH, PROTOCOL_RESP3, 2, "* WITHSCORES RETURN 1 n LIMIT 0 1",
                 "{attributes [] format STRING total_results 4 results [{id a score 0 "
                 "extra_attributes {n 3} values []}] warning []}");
    rig_free(rig);
}

TEST(searches_of_documents)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    struct rig *rig = rig_of_fruit(true);
    search(rig, "`@n:[3 3]` SORTBY n", "[1 c [n 3 $ {\"u\":\"\",\"n\":3,\"v\":[3,4]}]]");
    search(rig, "red RETURN 7 t $.a[*] AS x $.a[1] v a",
           "[1 a [t red \"x\" x 1 $.a[1] nil v [0,0]]]");
    search(rig, "pear RETURN 1 n", "[1 b [n 9007199254740993]]");
    search(rig, "* RETURN 1 $[", "!Invalid JSONPath");
    aggregate(rig, "* LOAD 3 $.n AS x SORTBY 1 @x MAX 2", "[3 [x 1.5] [x 3]]");
    rig_put(rig, "d", repeated(&text, "{\"t\":\"big\",\"a\":[\"", "a\\\"", 20000, "\"]}"));
    search(rig, "big RETURN 1 $.a", repeated(&text, "[1 d [$.a [\"", "a\\\"", 20000, "\"]]]"));
    search(rig, "big RETURN 1 $.a[0]", repeated(&text, "[1 d [$.a[0] ", "a\"", 20000, "]]"));
    rig_free(rig);
}

TEST(aggregates)
{
    struct rig *rig = rig_of_fruit(false);
    aggregate(rig, "red", "[2 [] []]");
    aggregate(rig, "red LOAD 2 @__key t", "[2 [__key a t Red apple] [__key c t red]]");
    aggregate(rig, "apple GROUPBY 1 @t", "[1 [t red apple]]");
    aggregate(rig, "plum LOAD * APPLY @other*2 AS g", "[1 [t plum other 7 g 14]]");
    aggregate(rig, "none GROUPBY 0 REDUCE COUNT 0", "[0]");
    aggregate(rig, "plum GROUPBY 1 @n REDUCE SUM 1 @n", "[1 [n nil __generated_aliassumn 0]]");
    aggregate(rig, "* GROUPBY 0 REDUCE STDDEV 1 @n AS s REDUCE AVG 1 n AS a",
              "[1 [s 9.07377172588 a 1.66666666667]]");
    aggregate(rig, "* APPLY split(@g) AS g GROUPBY 1 @g REDUCE COUNT 0 AS c SORTBY 2 @c ASC",
              "[2 [g y c 2] [g x c 3]]");
    aggregate(rig,
              "pear|plum GROUPBY 0 REDUCE TOLIST 1 @g AS l REDUCE RANDOM_SAMPLE 2 @g 1 AS r "
              "REDUCE RANDOM_SAMPLE 2 @g 5 AS s",
              "[1 [l [x] r [x] s [x x]]]");
    aggregate(rig,
              "* GROUPBY 0 REDUCE FIRST_VALUE 4 @u BY @n DESC AS f REDUCE FIRST_VALUE 1 @u AS"
              " g",
              "[1 [f C g b]]");
    aggregate(rig, "* SORTBY 1 @n GROUPBY 0 REDUCE FIRST_VALUE 1 @u AS f", "[1 [f a]]");
    aggregate(rig,
              "* GROUPBY 1 @g REDUCE COUNT 0 AS c FILTER @c<2 GROUPBY 1 @c REDUCE COUNT 0 AS "
              "d",
              "[1 [c 1 d 2]]");
    aggregate(rig, "* SORTBY 5 @g @n DESC MAX 3", "[4 [g x n 10] [g x] [g x,y n 3]]");
    aggregate(rig, "* SORTBY 1 @n APPLY -@n AS n LIMIT 1 2", "[2 [n -3] [n -10]]");
    aggregate(rig, "* LIMIT 0 1 SORTBY 1 @n", "[4 [n -8]]");
    aggregate(rig, "* FILTER exists(@n)&&@n>$m PARAMS 2 m 4", "[1 [n 10]]");
    aggregate(rig, "* FILTER @n>0", "!no value for @n");
    aggregate(rig, "red ADDSCORES SORTBY 1 @__score GROUPBY 0 REDUCE FIRST_VALUE 1 @n AS f",
              "[1 [f 3]]");
    aggregate(rig,
              "`*=>[KNN 2 @v $v]` GROUPBY 0 REDUCE SUM 1 @n AS s PARAMS 2 v aaa?aaa? DIALECT "
              "2",
              "[1 [s 13]]");
    rig_free(rig);
}

static void apply(struct rig *rig, const char *expression, const char *value)
{
    char line[256];
    char expected[256];
    (void)snprintf(line, sizeof(line), "plum APPLY `%s` AS x", expression);
    (void)snprintf(expected, sizeof(expected), "[1 [x %s]]", value);
    aggregate(rig, line, *value == '!' ? value : expected);
}

TEST(expressions)
{
    struct rig *rig = rig_of_fruit(false);
    apply(rig, " 10-2 - 3*(1+1)/4 ", "6.5");
    apply(rig, "-2^2 + 2^3^2 + 7%4", "519");
    apply(rig, "format('%s %s %s %s%%', 1/0, 1%0, 1e30, null)", "inf nan 1e+30 (null)%");
    apply(rig, "1 || 0 && 0", "1");
    apply(rig, "!1 == 2 && 2 <= 2 && 3 >= 2 && '10' < '9' && '10' > 9 && 'a' != 0 && null < -1",
          "1");
    apply(rig, "case('', 'a'+1, to_number('2.50'))", "2.5");
    apply(rig, "1 + 'a'", "!operand 2 of + is not a number");
    apply(rig, "abs(-1) + ceil(1.2) + floor(-1.2) + log2(8) + sqrt(16) + log(exp(2))", "10");
    apply(rig, "format('%s%s', upper('a\\'z'), lower(\"QR\"))", "A'Zqr");
    apply(rig, "format('%s')", "!needs an operand for each %s");
    apply(rig,
          "format('%s,%s,%s', substr('abcd',1,2), substr('abcd',-3,-2), "
          "substr('a',inf,1))",
          "bc,b,");
    apply(rig, "contains('aaa','aa') * 10 + contains('ab','')", "23");
    apply(rig, "startswith('ab','a') - startswith('a','ab') + strlen(to_str(1.5))", "4");
    apply(rig, "split(' a b ,, c')", "[a b c]");
    apply(rig, "timefmt(1709213825)", "2024-02-29T13:37:05Z");
    apply(rig, "timefmt(minute(1709213825), '%T')", "13:37:00");
    apply(rig, "hour(1709213825) - day(1709213825)", "46800");
    apply(rig, "timefmt(month(1709213825))", "2024-02-01T00:00:00Z");
    apply(rig,
          "format('%s %s %s %s %s', year(3e6), monthofyear(3e6), dayofmonth(3e6), "
          "dayofyear(3e6), dayofweek(3e6))",
          "1970 1 4 34 3");
    apply(rig, "parsetime('2024-02-29 14:37:05 +0100', '%F %T %z')", "1709213825");
    apply(rig, "day(1e300)", "nil");
    apply(rig, "geodistance('1,2', 1, 3)", "111226.3");
    rig_free(rig);
}

/* ── against a model ─────────────────────────────────────────────────────────────────────────── */

enum { KEYS = 150, GROUPS = 4, NUMBERS = 21 };

struct model {
    int numbers[KEYS]; /* from -10 to 10 */
    int groups[KEYS];
};

/* `t` and `u` sort as `n` does: one in the index, and one from the keys' values. */
static struct rig *rig_of_model(struct prng *prng, struct model *model)
{
    struct rig *rig = rig_new(RIG_HASHES);
    for (int i = 0; i < KEYS; i++) {
        int at = i * 7 % KEYS;
        int number = model->numbers[at] = (int)prng_below(prng, NUMBERS) - 10;
        char key[16];
        char value[64];
        model->groups[at] = (int)prng_below(prng, GROUPS);
        (void)snprintf(key, sizeof(key), "%03d", at);
        (void)snprintf(value, sizeof(value), "n %d t %d u %d g %d", number, number + 50,
                       number + 50, model->groups[at]);
        rig_put(rig, key, value);
    }
    return rig;
}

TEST(pages_agree_with_a_model)
{
    struct prng prng;
    struct model model;
    prng_init(&prng, 1);
    struct rig *rig = rig_of_model(&prng, &model);
    for (unsigned round = 0; round < 120; round++) {
        CLEANUP(buffer_free) struct buffer expected = { 0 };
        int offset = (int)prng_below(&prng, round % 5 == 0 ? KEYS + 5 : 10);
        int limit = (int)prng_below(&prng, 40);
        bool is_descending = round % 2 == 0;
        buffer_printf(&expected, "[%d", KEYS);
        for (int i = 0, rank = 0; i < NUMBERS * KEYS && rank < offset + limit; i++) {
            int place = is_descending ? NUMBERS * KEYS - 1 - i : i;
            int key = place % KEYS;
            if (model.numbers[key] == place / KEYS - 10 && rank++ >= offset) {
                buffer_printf(&expected, " %03d [g %d]", key, model.groups[key]);
            }
        }
        buffer_append(&expected, "]", 2);
        char line[96];
        (void)snprintf(line, sizeof(line), "* RETURN 1 g SORTBY %c %s LIMIT %d %d",
                       "ntu"[round % 3], is_descending ? "DESC" : "ASC", offset, limit);
        search(rig, line, expected.data);
    }
    rig_free(rig);
}

static void expect_group(const struct model *model, int group, struct buffer *out)
{
    int sorted[KEYS] = { 0 };
    int count = 0;
    int sum = 0;
    int distinct = 0;
    for (int i = 0; i < NUMBERS * KEYS; i++) {
        int number = i / KEYS - 10;
        if (model->groups[i % KEYS] == group && model->numbers[i % KEYS] == number) {
            distinct += count == 0 || sorted[count - 1] != number;
            sum += sorted[count++] = number;
        }
    }
    ASSERT(count > 0);
    buffer_printf(out, " [g %d c %d s %d d %d min %d max %d q %d]", group, count, sum, distinct,
                  sorted[0], sorted[count - 1], sorted[(count - 1) / 4]);
}

TEST(groups_agree_with_a_model)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (unsigned round = 0; round < 10; round++) {
        CLEANUP(buffer_free) struct buffer expected = { 0 };
        struct model model;
        struct rig *rig = rig_of_model(&prng, &model);
        buffer_printf(&expected, "[%d", GROUPS);
        for (int group = 0; group < GROUPS; group++) {
            expect_group(&model, group, &expected);
        }
        buffer_append(&expected, "]", 2);
        aggregate(rig,
                  "* GROUPBY 1 @g REDUCE COUNT 0 AS c REDUCE SUM 1 @n AS s "
                  "REDUCE COUNT_DISTINCT 1 @u AS d REDUCE MIN 1 @n AS min REDUCE MAX 1 @n AS max "
                  "REDUCE QUANTILE 2 @n 0.25 AS q",
                  expected.data);
        rig_free(rig);
    }
}

/* ── limits and failures ─────────────────────────────────────────────────────────────────────── */

TEST(the_deepest_query_is_answered)
{
    CLEANUP(buffer_free) struct buffer line = { 0 };
    struct rig *rig = rig_of_fruit(false);
    for (uint32_t dialect = 1; dialect <= 2; dialect++) {
        repeated(&line, "`", "(", SEARCH_QUERY_DEPTH_MAX, "plum");
        line.size--;
        for (uint32_t i = 0; i < SEARCH_QUERY_DEPTH_MAX; i++) {
            buffer_append_text(&line, i % 2 == 0 ? " @g:{x})" : "|@n:[10 10])");
        }
        buffer_printf(&line, "` NOCONTENT DIALECT %u%c", dialect, '\0');
        search(rig, line.data, "[2 d b]");
    }
    rig_free(rig);
}

TEST(all_matches_in_a_paged_document)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    CLEANUP(buffer_free) struct buffer expected = { 0 };
    struct rig *rig = rig_new(RIG_DOCUMENTS);
    rig_put(rig, "a", repeated(&text, "{\"a\":[", "{\"b\":[1,\"x\"]},", 3000, "7]}"));
    search(rig, "* RETURN 1 $.a[*].b DIALECT 3",
           repeated(&expected, "[1 a [$.a[*].b [", "[1,\"x\"],", 2999, "[1,\"x\"]]]]"));
    search(rig, "* DIALECT 3",
           repeated(&expected, "[1 a [$ [{\"a\":[", "{\"b\":[1,\"x\"]},", 3000, "7]}]]]"));
    rig_free(rig);
}

static void cancel(struct pace *pace)
{
    pace->is_cancelled = true;
}

/* Raises the budget until the request succeeds.  Until then each reply is nothing but the error. */
static void check_starved(enum search_command command, const char *line, bool lacks_time,
                          const char *expected)
{
    struct rig *rig = rig_of_fruit(strstr(line, "DIALECT 3") != NULL);
    struct search_request *request = rig_parse(rig, command, slice_from(line));
    struct reply reply = { .is_error = true };
    for (size_t allowed = 0; reply.is_error; allowed += 16) {
        CLEANUP(buffer_free) struct buffer out = { 0 };
        struct pace pace = { cancel, .spent_bytes = PACE_SLICE_BYTES - allowed };
        rig->budget.pace = lacks_time ? &pace : NULL;
        rig->budget.bytes_max = lacks_time ? UINT64_MAX : allowed;
        reply_begin(&reply, PROTOCOL_RESP3, &out, slice_from(""));
        rig_answer(rig, request, 2, &reply);
        rig->budget.pace = NULL;
        const char *error = lacks_time ? "!cancelled" : "!needs more than";
        check_resp(line, &out, reply.is_error || allowed == 0 ? error : expected);
    }
    search_request_free(request);
    rig_free(rig);
}

TEST(an_answer_is_whole_or_an_error)
{
    for (int lacks_time = 0; lacks_time < 2; lacks_time++) {
        check_starved(SEARCH_COMMAND_TAGVALS, "g", lacks_time, "[x y]");
        check_starved(SEARCH_COMMAND_SEARCH, "red RETURN 1 $.a[*] DIALECT 3", lacks_time,
                      "!{$.a[*] [true,null]}");
        check_starved(SEARCH_COMMAND_AGGREGATE, "* LOAD * SORTBY 1 @t LIMIT 2 1", lacks_time,
                      "!4 results [{extra_attributes {g x other 7 t plum} values []}]");
        check_starved(SEARCH_COMMAND_AGGREGATE,
                      "* APPLY split(@g) AS s GROUPBY 1 @s REDUCE TOLIST 1 @s AS l "
                      "REDUCE QUANTILE 2 @n 1 AS q REDUCE FIRST_VALUE 1 @s AS f",
                      lacks_time, "!q 3 f [x y]} values []}] warning []}");
    }
}

TEST(a_few_rows_cannot_make_unbounded_work)
{
    CLEANUP(buffer_free) struct buffer line = { 0 };
    struct rig *rig = rig_of_fruit(false);
    aggregate(rig, repeated(&line, "plum", " APPLY format('%s%s',@t,@t) AS t", 40, ""),
              "!result of format has more than");
    repeated(&line, "plum APPLY split('", "x,", 100,
             "') AS a APPLY @a AS b APPLY @a AS c GROUPBY 3 @a @b @c");
    aggregate(rig, line.data, "!GROUPBY puts one row into more than");
    rig_free(rig);
}

TEST(a_value_beyond_the_budget_is_not_copied)
{
    CLEANUP(buffer_free) struct buffer text = { 0 };
    CLEANUP(buffer_free) struct buffer partial = { 0 };
    struct rig *rig = rig_new(RIG_HASHES);
    rig_put(rig, "a", repeated(&text, "g ", "x", SEARCH_TERM_BYTES_MAX, ""));
    search(rig, "@g:{*xx} NOCONTENT", "[1 a]");
    rig->budget.bytes_max = SEARCH_TERM_BYTES_MAX / 2;
    struct search_request *request =
        rig_parse(rig, SEARCH_COMMAND_SEARCH, slice_from("* RETURN 1 g"));
    CHECK(!rig_partial(rig, request, 0, 1, &partial));
    CHECK(partial.capacity < rig->budget.bytes_max);
    search_request_free(request);
    rig_free(rig);
}

TEST(damaged_partials_are_refused)
{
    CLEANUP(buffer_free) struct buffer partial = { 0 };
    struct rig *rig = rig_of_fruit(false);
    struct search_request *request = rig_parse(rig, SEARCH_COMMAND_SEARCH, slice_from("plum"));
    CHECK(rig_partial(rig, request, 0, 1, &partial));
    for (size_t size = 0; size < partial.size; size++) {
        CLEANUP(buffer_free) struct buffer out = { 0 };
        struct reply reply;
        reply_begin(&reply, PROTOCOL_RESP2, &out, slice_from(""));
        rig_merge(rig, request, &(struct slice){ partial.data, size }, 1, &reply);
        check_resp("a part of a partial", &out, size == 9 ? "[1]" : "!damaged"); /* 9: no rows */
    }
    search_request_free(request);
    rig_free(rig);
}

TEST_MAIN
