/*
 * duration.c — see duration.h.
 */
#include "base/duration.h"

#include <stdckdint.h>

#include "base/compiler.h"
#include "base/text.h"

enum { DECIMALS_MAX = 6 };

static size_t digits_end(struct slice text, size_t at)
{
    while (at < text.size && text.data[at] >= '0' && text.data[at] <= '9') {
        at++;
    }
    return at;
}

/* Returns the length of the named unit in microseconds, or 0 if there is no such unit. */
static uint64_t unit_us(struct slice name)
{
    static const struct {
        const char *name;
        uint64_t us;
    } units[] = {
        { "us", 1 },       { "ms", 1000 },      { "s", 1000000 },
        { "m", 60000000 }, { "h", 3600000000 }, { "d", 86400000000 },
    };
    for (size_t i = 0; i < ARRAY_COUNT(units); i++) {
        if (slice_equal_nocase(name, units[i].name)) {
            return units[i].us;
        }
    }
    return 0;
}

bool duration_parse(struct slice text, enum duration_unit bare, enum duration_unit wanted,
                    uint64_t *out)
{
    size_t point = digits_end(text, 0);
    uint64_t whole = 0;
    if (point == 0 || !text_to_u64(slice_make(text.data, point), &whole)) {
        return false;
    }
    bool has_point = point < text.size && text.data[point] == '.';
    size_t end = has_point ? digits_end(text, point + 1) : point;
    if (has_point && (end == point + 1 || end - point - 1 > DECIMALS_MAX)) {
        return false;
    }
    uint64_t fraction = 0;
    uint64_t scale = 1;
    for (size_t at = point + 1; at < end; at++) {
        fraction = fraction * 10 + (uint64_t)(text.data[at] - '0');
        scale *= 10;
    }
    uint64_t unit = end == text.size ? bare : unit_us(slice_make(text.data + end, text.size - end));
    uint64_t us = 0;
    if (unit == 0 || fraction * unit % scale != 0 || ckd_mul(&us, whole, unit) ||
        ckd_add(&us, us, fraction * unit / scale) || us > INT64_MAX || us % wanted != 0) {
        return false;
    }
    *out = us / wanted;
    return true;
}
