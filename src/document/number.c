/*
 * number.c — see number.h.
 *
 * The C library takes microseconds to parse and print a double, and a vector has thousands of them.
 * So common numbers are converted to canonical text with integer arithmetic, and the C library
 * handles only the rest.
 */
#include "document/number.h"

#include "base/endian.h"
#include "base/text.h"

#include <float.h>
#include <math.h>
#include <stdckdint.h>

typedef unsigned __int128 wide;
typedef __int128 signed_wide;

enum {
    /* Up to this decimal exponent, positive or negative, a number is far from overflow and from
     * subnormals. */
    SAFE_EXPONENT_MAX = 293,
    /* The largest power of five that fits in 64 bits is 5^27. */
    FIVES_MAX = 27,
    /* Exponents are clamped to this value.  It exceeds the length of any text, so clamping does not
     * change the resulting double. */
    EXPONENT_MAX = 1 << 30,
};
/* A double preserves any decimal of up to 15 digits, that is, any digits below this value. */
static const uint64_t SAFE_DIGITS_END = UINT64_C(1000000000000000);
static const uint64_t KEPT_DIGITS_END = UINT64_C(1000000000000000000);

/* A decimal number with the magnitude digits * 10^exponent. */
struct decimal {
    /* The first 19 significant digits. */
    uint64_t digits;
    int64_t exponent;
    bool is_negative;
    /* True if a non-zero digit followed the 19 digits that are stored. */
    bool is_truncated;
    /* True if the number was written without a fraction or an exponent. */
    bool is_integer;
};

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

static bool is_digit_at(const char *at, const char *end)
{
    return at < end && *at >= '0' && *at <= '9';
}

static bool take(const char **at, const char *end, char byte)
{
    bool is_there = *at < end && **at == byte;
    *at += is_there;
    return is_there;
}

static bool take_digits(const char **from, const char *end, bool is_fraction, struct decimal *out)
{
    struct decimal decimal = *out;
    const char *at = *from;
    for (; is_digit_at(at, end); at++) {
        if (decimal.digits < KEPT_DIGITS_END) {
            decimal.digits = decimal.digits * 10 + (uint64_t)(*at - '0');
            decimal.exponent -= is_fraction;
        } else {
            decimal.is_truncated |= *at != '0';
            decimal.exponent += !is_fraction;
        }
    }
    bool has_any = at > *from;
    *from = at;
    *out = decimal;
    return has_any;
}

static bool take_decimal(const char **at, const char *end, struct decimal *out)
{
    *out = (struct decimal){ .is_negative = take(at, end, '-') };
    if (take(at, end, '0') ? is_digit_at(*at, end) : !take_digits(at, end, false, out)) {
        return false;
    }
    const char *integer_end = *at;
    if (take(at, end, '.') && !take_digits(at, end, /* is_fraction= */ true, out)) {
        return false;
    }
    if (take(at, end, 'e') || take(at, end, 'E')) {
        struct decimal power = { .is_negative = !take(at, end, '+') && take(at, end, '-') };
        if (!take_digits(at, end, /* is_fraction= */ false, &power)) {
            return false;
        }
        int64_t size = power.digits < EXPONENT_MAX ? (int64_t)power.digits : EXPONENT_MAX;
        out->exponent += power.is_negative ? -size : size;
    }
    out->is_integer = *at == integer_end;
    return true;
}

static struct decimal decimal_of(struct slice text)
{
    struct decimal decimal;
    (void)take_decimal(&text.data, text.data + text.size, &decimal);
    return decimal;
}

/* ── the shortest digits ─────────────────────────────────────────────────────────────────────── */

/* Returns the quotient rounded to the nearest integer, with ties to even. */
static uint64_t divide_rounded(wide dividend, wide divisor)
{
    uint64_t quotient = (uint64_t)(dividend / divisor);
    wide twice_rest = 2 * (dividend - quotient * divisor);
    return quotient + (twice_rest > divisor || (twice_rest == divisor && quotient % 2 == 1));
}

/* Replaces the decimal's digits with the shortest digits of the nearest double.  Returns false if
 * that cannot be computed in 128 bits.
 *
 * The value is digits / 5^k / 2^k, and the power of two does not affect rounding.  In units of the
 * last digit, the double is mantissa * 5^k / 2^shift, and every number within half a mantissa step
 * reads back as that double.  Digits are dropped while that interval contains a multiple of ten. */
static bool shorten(struct decimal *decimal)
{
    if (decimal->is_truncated || decimal->exponent > SAFE_EXPONENT_MAX ||
        decimal->exponent < -SAFE_EXPONENT_MAX) {
        return false;
    }
    if (decimal->digits < SAFE_DIGITS_END || decimal->exponent > 0 ||
        decimal->exponent < -FIVES_MAX) {
        return decimal->digits < SAFE_DIGITS_END;
    }
    uint64_t fives = 1;
    for (int64_t i = decimal->exponent; i < 0; i++) {
        fives *= 5;
    }
    int shift = DBL_MANT_DIG + __builtin_clzll(decimal->digits) - __builtin_clzll(fives);
    if (shift < 1) {
        return false;
    }
    shift -= (wide)decimal->digits << shift >= (wide)fives << DBL_MANT_DIG;
    uint64_t mantissa = divide_rounded((wide)decimal->digits << shift, fives);
    if ((mantissa & (mantissa - 1)) == 0) {
        /* The rounding interval of a power of two is asymmetric, since the gap to the next lower
         * double is half as wide. */
        return false;
    }
    /* Both products are odd, so neither end of the interval is an integer. */
    uint64_t low = (uint64_t)((wide)(2 * mantissa - 1) * fives >> (shift + 1)) + 1;
    uint64_t high = (uint64_t)((wide)(2 * mantissa + 1) * fives >> (shift + 1));
    wide unit = (wide)1 << shift;
    for (; (low + 9) / 10 <= high / 10; decimal->exponent++) {
        low = (low + 9) / 10;
        high /= 10;
        unit *= 10;
    }
    decimal->digits = divide_rounded((wide)mantissa * fives, unit);
    return true;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void append(struct doc_number *out, const char *bytes, int64_t size)
{
    memcpy(out->text + out->size, bytes, (size_t)size);
    out->size = (uint8_t)(out->size + size);
}

static void lay_out(struct decimal decimal, struct doc_number *out)
{
    char digits[TEXT_I64_BYTES_MAX];
    int64_t count = (int64_t)text_from_u64(decimal.digits, digits);
    /* `point` is the number of digits before the decimal point. */
    int64_t point = decimal.digits == 0 ? 1 : count + decimal.exponent;
    while (count > 1 && digits[count - 1] == '0') {
        count--;
    }
    out->text[0] = '-';
    out->size = decimal.is_negative;
    if (point > 16 || point < -4) {
        append(out, digits, 1);
        append(out, ".", count > 1);
        append(out, digits + 1, count - 1);
        append(out, "e", 1);
        append(out, digits, (int64_t)text_from_i64(point - 1, digits));
    } else if (point <= 0) {
        append(out, "0.0000", 2 - point);
        append(out, digits, count);
    } else if (point < count) {
        append(out, digits, point);
        append(out, ".", 1);
        append(out, digits + point, count - point);
    } else {
        append(out, digits, count);
        append(out, "0000000000000000", point - count);
        append(out, ".0", 2);
    }
}

bool doc_number_of_double(double value, struct doc_number *out)
{
    char text[TEXT_DOUBLE_BYTES_MAX];
    if (!isfinite(value)) {
        return false;
    }
    lay_out(decimal_of(slice_make(text, text_from_double(value, text))), out);
    return true;
}

const char *doc_number_take(const char **at, const char *end, struct doc_number *out)
{
    const char *begin = *at;
    struct decimal decimal;
    if (!take_decimal(at, end, &decimal)) {
        return "invalid number";
    }
    struct slice text = { begin, (size_t)(*at - begin) };
    int64_t negative = 0;
    uint64_t positive = 0;
    double value = 0;
    if (decimal.is_integer && (text_to_u64(text, &positive) || text_to_i64(text, &negative))) {
        out->size = 0;
        append(out, text.data, (int64_t)text.size);
    } else if (shorten(&decimal)) {
        lay_out(decimal, out);
    } else if (!text_to_double_loose(text, &value) || !doc_number_of_double(value, out)) {
        *at -= 1;
        return "number out of range";
    }
    return NULL;
}

/* ── narrow floats ───────────────────────────────────────────────────────────────────────────── */

static double power_of_two(int exponent)
{
    uint64_t bits = (uint64_t)(exponent + DBL_MAX_EXP - 1) << (DBL_MANT_DIG - 1);
    double value = 0;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

/* Rounds a non-negative value to the nearest float of the given width, with ties to even.  Returns
 * infinity if the value is out of range. */
static double round_to_width(double value, enum doc_width width)
{
    int fraction_bits = width == DOC_FP32 ? 23 : width == DOC_FP16 ? 10 : 7;
    int exponent_max = width == DOC_FP16 ? 15 : 127;
    int exponent = (int)(load_u64(&value) >> (DBL_MANT_DIG - 1)) - (DBL_MAX_EXP - 1);
    if (exponent > exponent_max) {
        return (double)INFINITY;
    }
    exponent = exponent > 1 - exponent_max ? exponent : 1 - exponent_max;
    /* The last bit of `shift` has the weight of the narrow float's last bit, so adding `shift` does
     * the rounding. */
    double shift = power_of_two(exponent - fraction_bits + DBL_MANT_DIG - 1);
    double rounded = value + shift - shift;
    return rounded < power_of_two(exponent_max + 1) ? rounded : (double)INFINITY;
}

/* Converts a decimal to a double.  Its digits must be an integer that a double can hold exactly. */
static double double_of(struct decimal decimal)
{
    enum { EXACT_TENS_MAX = 22 };
    int64_t tens = decimal.exponent < 0 ? -decimal.exponent : decimal.exponent;
    if (tens > EXACT_TENS_MAX) {
        struct doc_number number;
        lay_out(decimal, &number);
        return doc_number_value(doc_number_text(&number));
    }
    double scale = 1;
    while (tens-- > 0) {
        scale *= 10;
    }
    return decimal.exponent < 0 ? (double)decimal.digits / scale : (double)decimal.digits * scale;
}

/* Returns the shortest decimal that rounds to the positive float `value`.  It tries one digit, then
 * two, and so on; nine always suffice. */
static struct decimal fewest_digits(struct decimal all, double value, enum doc_width width)
{
    uint64_t unit = 1;
    int64_t dropped = 0;
    for (; all.digits / unit >= 10; unit *= 10) {
        dropped++;
    }
    for (; unit > 1; unit /= 10, dropped--) {
        struct decimal few = { .digits = width == DOC_FP32 ? divide_rounded(all.digits, unit)
                                                           : (all.digits + unit / 2) / unit,
                               .exponent = all.exponent + dropped };
        double rounded = round_to_width(double_of(few), width);
        if (rounded < value && width == DOC_FP32) {
            /* The rounding interval of a power of two is wider above it than below, so the next
             * higher digits may still fit. */
            few.digits++;
            rounded = round_to_width(double_of(few), width);
        }
        if (rounded == value) {
            return few;
        }
    }
    return all;
}

bool doc_number_narrow(double value, enum doc_width width, struct doc_number *out)
{
    if (width == DOC_ANY_WIDTH || width == DOC_FP64 || value == 0 || !isfinite(value)) {
        return doc_number_of_double(value, out);
    }
    double size = round_to_width(value < 0 ? -value : value, width);
    if (!isfinite(size)) {
        return false;
    }
    char text[TEXT_DOUBLE_BYTES_MAX];
    struct decimal decimal = decimal_of(slice_make(text, text_from_double(size, text)));
    bool is_whole = size >= 0x1p52 || size == (double)(uint64_t)size;
    decimal = is_whole && width != DOC_FP32 ? decimal : fewest_digits(decimal, size, width);
    decimal.is_negative = value < 0;
    lay_out(decimal, out);
    return true;
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

bool doc_is_integer(struct slice number)
{
    return decimal_of(number).is_integer;
}

double doc_number_value(struct slice number)
{
    double value = 0;
    return text_to_double(number, &value) ? value : 0;
}

static int sign_of(const struct decimal *decimal)
{
    return decimal->digits == 0 ? 0 : decimal->is_negative ? -1 : 1;
}

/* Returns the number of digits before the decimal point, or 0 if the number has a sign or an
 * exponent. */
static inline size_t plain_width(struct slice number)
{
    size_t width = number.size;
    for (size_t i = 0; i < number.size; i++) {
        if (number.data[i] == '.') {
            width = i;
        } else if (number.data[i] < '0' || number.data[i] > '9') {
            return 0;
        }
    }
    return width;
}

/* Compares two unsigned numbers that both have `width` digits before the decimal point. */
static int compare_aligned(struct slice one, struct slice other, size_t width)
{
    for (size_t i = 0; i < one.size || i < other.size; i++) {
        int order = (i < one.size ? one.data[i] : '0') - (i < other.size ? other.data[i] : '0');
        if (order != 0 && i != width) {
            return order > 0 ? 1 : -1;
        }
    }
    return 0;
}

/* Compares the texts as decimals without converting them.  That is correct because shortest
 * decimals sort like the doubles that they represent. */
int doc_number_compare(struct slice one, struct slice other)
{
    size_t width = plain_width(one);
    size_t other_width = plain_width(other);
    if (width > 0 && other_width > 0) {
        return width == other_width  ? compare_aligned(one, other, width)
               : width > other_width ? 1
                                     : -1;
    }
    struct decimal a = decimal_of(one);
    struct decimal b = decimal_of(other);
    int sign = sign_of(&a);
    if (sign != sign_of(&b) || sign == 0) {
        return sign - sign_of(&b);
    }
    if (a.is_integer && b.is_integer && one.size == other.size) {
        int order = memcmp(one.data, other.data, one.size);
        return sign * ((order > 0) - (order < 0));
    }
    for (; a.exponent > b.exponent && a.digits < KEPT_DIGITS_END; a.exponent--) {
        a.digits *= 10;
    }
    for (; b.exponent > a.exponent && b.digits < KEPT_DIGITS_END; b.exponent--) {
        b.digits *= 10;
    }
    if (a.exponent != b.exponent) {
        return a.exponent > b.exponent ? sign : -sign;
    }
    return sign * ((a.digits > b.digits) - (a.digits < b.digits));
}

/* ── computing ───────────────────────────────────────────────────────────────────────────────── */

#if LDBL_MANT_DIG == 113
typedef long double quad;
#else
typedef __float128 quad;
#endif

/* Returns the natural logarithm of an x between 1/2 and 2, computed with the series of artanh. */
static quad logarithm_near_one(quad x)
{
    quad z = (x - 1) / (x + 1);
    quad sum = 0;
    for (int n = 61; n > 0; n -= 2) {
        sum = sum * z * z + (quad)2 / n;
    }
    return sum * z;
}

static quad exponential(quad x)
{
    enum { HALVINGS = 16 };
    const quad beyond_doubles = 800;
    x = x > beyond_doubles ? beyond_doubles : x < -beyond_doubles ? -beyond_doubles : x;
    quad result = 1;
    for (int n = 14; n > 0; n--) {
        result = 1 + result * x / (n << HALVINGS);
    }
    for (int i = 0; i < HALVINGS; i++) {
        result *= result;
    }
    return result;
}

/* Computes base^exponent in quadruple precision, which gives the same result everywhere.  The last
 * bit of libm's pow differs between versions. */
static double power(double base, double exponent)
{
    if (base == 0 || exponent == 0) {
        return exponent == 0 ? 1 : exponent > 0 ? 0 : (double)INFINITY;
    }
    bool is_huge = exponent >= 0x1p53 || exponent <= -0x1p53;
    int64_t whole = is_huge ? 0 : (int64_t)exponent;
    if (base < 0 && !is_huge && (double)whole != exponent) {
        return (double)NAN;
    }
    double scaled = base < 0 ? -base : base;
    int twos = 0;
    while (scaled > 1.5 || scaled < 0.75) {
        twos += scaled > 1 ? 1 : -1;
        scaled *= scaled > 1 ? 0.5 : 2;
    }
    quad logarithm = logarithm_near_one(scaled) + twos * logarithm_near_one(2);
    double result = (double)exponential(logarithm * exponent);
    return base < 0 && whole % 2 != 0 ? -result : result;
}

static bool power_overflows(signed_wide base, signed_wide exponent, signed_wide *out)
{
    for (*out = 1; exponent > 0; exponent /= 2) {
        if ((exponent % 2 == 1 && ckd_mul(out, *out, base)) ||
            (exponent > 1 && ckd_mul(&base, base, base))) {
            return true;
        }
    }
    return false;
}

static bool integer_of(struct slice text, signed_wide *out)
{
    int64_t negative = 0;
    uint64_t positive = 0;
    bool is_negative = text.data[0] == '-';
    bool is_integer = is_negative ? text_to_i64(text, &negative) : text_to_u64(text, &positive);
    *out = (signed_wide)negative + positive;
    return is_integer;
}

const char *doc_number_compute(enum doc_operation operation, struct slice left, struct slice right,
                               struct doc_number *out)
{
    signed_wide a = 0;
    signed_wide b = 0;
    if (integer_of(left, &a) && integer_of(right, &b) && (operation != DOC_POWER || b >= 0)) {
        signed_wide result = 0;
        bool overflows = operation == DOC_ADD        ? ckd_add(&result, a, b)
                         : operation == DOC_MULTIPLY ? ckd_mul(&result, a, b)
                                                     : power_overflows(a, b, &result);
        out->size = (uint8_t)(result < 0 ? text_from_i64((int64_t)result, out->text)
                                         : text_from_u64((uint64_t)result, out->text));
        return overflows || result < INT64_MIN || result > UINT64_MAX ? "numeric overflow" : NULL;
    }
    double x = doc_number_value(left);
    double y = doc_number_value(right);
    double result = operation == DOC_ADD ? x + y : operation == DOC_MULTIPLY ? x * y : power(x, y);
    return doc_number_of_double(result, out) ? NULL : "result is not a number";
}
