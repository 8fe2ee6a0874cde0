/*
 * user.h — one user: passwords, and what may be done, as the rules of ACL SETUSER say.
 *
 * The rules and their errors are those of Redis 7.2, and Valkey 9.1's for databases.  A user has
 * selectors, the first of which is made of the rules outside parentheses.  A request is allowed
 * when one selector allows the command, its databases and all its keys.
 *
 * Read next: users.h (all users), check.h (a request).
 */
#pragma once

#include "base/buffer.h"
#include "base/database.h"
#include "base/endian.h"
#include "base/sha256.h"
#include "services/table.h"

enum { ACL_ROWS = COMMANDS_COUNT + SUBCOMMANDS_COUNT, ACL_HASH_DIGITS = 2 * SHA256_BYTES };
enum { ACL_ROW_WORDS = (ACL_ROWS + 63) / 64, ACL_CATEGORIES_MAX = 32 };
enum { ACL_ALL_DATABASES = (1 << DATABASES) - 1 };
enum { ACL_KEY_READ = 1, ACL_KEY_WRITE = 2, ACL_KEY_BOTH = ACL_KEY_READ | ACL_KEY_WRITE };
enum { ACL_PASSWORD_BY_RULE = 1 }; /* the number of a password's word (passwords.h) */

/* What rules need to know of the command table, by the id of a row; made once. */
struct acl_table {
    uint64_t categories[ACL_CATEGORIES_MAX][ACL_ROW_WORDS]; /* a bit for each row in it */
    bool is_about_data[ACL_ROWS];                      /* it is in @keyspace, @read or @write */
    uint8_t first_key[ACL_ROWS], other_keys[ACL_ROWS]; /* ACL_KEY_READ, ACL_KEY_WRITE */
    bool is_plain[ACL_ROWS]; /* it has one key, the first argument, and looks at no other */
};
void acl_table_init(struct acl_table *table);

/* A pattern of keys or channels; a rule for commands; an argument that allows a command. */
struct acl_word {
    char *text; /* owned */
    uint32_t size;
    uint32_t number;  /* of a pattern of keys: ACL_KEY_READ, _WRITE; of an argument: the command */
    uint32_t literal; /* of a pattern: so many bytes at its beginning stand for themselves */
    uint32_t hash;    /* of the text */
    uint64_t head, head_mask; /* up to eight of them, as acl_head_of has them */
};
struct acl_words {
    struct acl_word *items; /* owned */
    uint32_t count;
};

struct acl_selector {
    uint64_t allowed[ACL_ROW_WORDS]; /* a bit for each row of the command table */
    bool from_all;                   /* `rules` follow +@all, else -@all */
    bool all_keys, all_channels;
    uint32_t databases; /* a bit for each that is allowed */
    struct acl_words rules, first_args, keys, channels;
};

struct acl_user {
    char *name; /* owned */
    bool is_on, needs_no_password, skips_sanitizing;
    struct acl_words passwords;     /* SHA-256 of each, in hexadecimal digits */
    struct acl_selector *selectors; /* owned; at least one */
    uint32_t selectors_count;
    uint32_t references; /* sets of users that share it (users.h) */
    struct buffer line;  /* the stored line that it was read from; empty: it is not shared */
};

/* How rules are read. */
struct acl_reading {
    const struct acl_table *table;
    bool has_all_channels; /* acl-pubsub-default */
    bool is_stored;        /* they were checked before: a command may be unknown to this program */
};

/* One who is off, and may do nothing. */
struct acl_user *acl_user_new(struct slice name, const struct acl_reading *reading);
void acl_user_release(struct acl_user *user);
/* Whether some selector lacks a database. */
bool acl_user_limits_databases(const struct acl_user *user);
bool acl_user_names_category(const struct acl_user *user, const char *name);
bool acl_name_is_good(struct slice name);

/* Applies the words in order; those from "(" to ")" are one selector.  False: `error` says which is
 * wrong and why, without its password, and the user is half changed. */
MUST_USE bool acl_user_apply(struct acl_user *user, const struct acl_reading *reading,
                             const struct slice *words, uint32_t count, struct buffer *error);
/* The rules that make this user of a new one, with a space before each. */
void acl_user_write(const struct acl_user *user, struct buffer *out);
/* Its parts, as ACL GETUSER shows them. */
void acl_commands_write(const struct acl_selector *selector, struct buffer *out);
void acl_keys_write(const struct acl_selector *selector, struct buffer *out);
void acl_channels_write(const struct acl_selector *selector, struct buffer *out);
void acl_databases_write(const struct acl_selector *selector, struct buffer *out);

void acl_password_hash(struct slice password, char out[ACL_HASH_DIGITS]);
bool acl_is_hash(struct slice text);
/* False: it is there already. */
bool acl_words_add(struct acl_words *words, struct slice text, uint32_t number);
/* NULL: it is not there. */
struct acl_word *acl_words_find(const struct acl_words *words, struct slice text);
void acl_words_remove(struct acl_words *words, struct slice text);
void acl_words_clear(struct acl_words *words);

/* The first eight bytes, or all and zeros. */
static inline uint64_t acl_head_of(struct slice text)
{
    if (text.size >= 8) {
        return load_u64(text.data);
    }
    if (text.size >= 4) {
        uint64_t last = load_u32(text.data + text.size - 4);
        return load_u32(text.data) | last << 8 * (text.size - 4);
    }
    uint64_t head = 0;
    for (size_t i = 0; i < text.size; i++) {
        head |= (uint64_t)(uint8_t)text.data[i] << 8 * i;
    }
    return head;
}

static inline struct slice acl_word_text(const struct acl_word *word)
{
    return slice_make(word->text, word->size);
}
static inline bool acl_selector_allows(const struct acl_selector *selector, uint32_t id)
{
    return (selector->allowed[id / 64] >> id % 64 & 1) != 0;
}
/* No request of this user has to be checked. */
static inline bool acl_user_is_almighty(const struct acl_user *user)
{
    const struct acl_selector *root = &user->selectors[0];
    return root->from_all && root->rules.count == 0 && root->all_keys && root->all_channels &&
           root->databases == ACL_ALL_DATABASES;
}
