/*
 * join_logins.c — see join_logins.h.
 */
#include "control/membership/join_logins.h"

#include "base/trim_bom_and_newlines.h"
#include "config/config.h"
#include "config/config_tls.h"
#include "control/cluster.h"
#include "io/io.h"
#include "network/peer/peers.h"
#include "services/acl/acl.h"
#include "services/acl/passwords_legacy.h"

/* ── what a member accepts ───────────────────────────────────────────────────────────────────── */

/* The users of a node that has yet to join do not include its requirepass. */
static bool needs_no_password(const struct cluster *cluster)
{
    const struct acl *acl = cluster->acl;
    return acl_is_open(acl) && acl_user_is_unrestricted(acl->default_user) &&
           (acl->users.is_complete || cluster->config->requirepass[0] == '\0');
}

bool join_is_open(const struct cluster *cluster)
{
    return needs_no_password(cluster) && !config_demands_certificates(cluster->config);
}

bool join_is_certified(const struct cluster *cluster, uint64_t link)
{
    return peers_is_encrypted(cluster->peers, link) &&
           (config_cluster_tls(cluster->config) != IO_TLS_NO || needs_no_password(cluster));
}

/* Returns the user if its passwords admit a node, and otherwise NULL. */
static const struct acl_user *admitting_user(const struct acl *acl, struct slice name)
{
    const struct acl_user *user = acl_users_find(&acl->users, name);
    bool admits = user != NULL && user->is_on &&
                  (user == acl->default_user || acl_user_is_unrestricted(user));
    return admits ? user : NULL;
}

uint32_t join_hashes_of(const struct cluster *cluster, struct slice name,
                        char out[JOIN_PASSWORDS_MAX][ACL_HASH_DIGITS])
{
    const struct acl *acl = cluster->acl;
    const struct acl_user *user = admitting_user(acl, name);
    uint32_t count = user == acl->default_user ? acl_option_hashes(acl, out) : 0;
    for (uint32_t i = user != NULL ? user->passwords.count : 0;
         i-- > 0 && count < JOIN_PASSWORDS_MAX;) {
        memcpy(out[count++], user->passwords.items[i].text, ACL_HASH_DIGITS);
    }
    return count;
}

/* ── what this node can show ─────────────────────────────────────────────────────────────────── */

/* Takes the text up to the first of these separators, and that separator, off `rest`. */
static struct slice part_next(struct slice *rest, struct slice separators)
{
    size_t size = 0;
    while (size < rest->size &&
           memchr(separators.data, rest->data[size], separators.size) == NULL) {
        size++;
    }
    struct slice part = slice_make(rest->data, size);
    size += size < rest->size;
    *rest = slice_make(rest->data + size, rest->size - size);
    return part;
}

static struct slice word_next(struct slice *rest)
{
    struct slice word = slice_from("");
    while (word.size == 0 && rest->size > 0) {
        word = part_next(rest, slice_from(" \t\r"));
    }
    return word;
}

static void line_read(struct slice line, struct buffer *out)
{
    if (!slice_equal_nocase(word_next(&line), "user")) {
        return;
    }
    struct slice name = word_next(&line);
    while (line.size > 0) {
        config_user_password_keep(name, word_next(&line), out);
    }
}

void join_logins_read(const struct cluster *cluster, struct buffer *out)
{
    const struct config *config = cluster->config;
    CLEANUP(buffer_free) struct buffer text = { 0 };
    buffer_append_slice(out, buffer_slice(&config->user_passwords));
    if (config->aclfile[0] != '\0' && config_text_read(config->aclfile, &text) == 0) {
        for (struct slice rest = text_without_mark(buffer_slice(&text)); rest.size > 0;) {
            line_read(part_next(&rest, slice_from("\n")), out);
        }
    }
}

static uint32_t login_add(struct join_login logins[JOIN_PASSWORDS_MAX], uint32_t count,
                          struct slice user, struct slice password)
{
    bool is_left_out = password.size == 0 || password.size > JOIN_PASSWORD_BYTES_MAX ||
                       count == JOIN_PASSWORDS_MAX;
    for (uint32_t i = 0; i < count; i++) {
        is_left_out |=
            slice_equal(logins[i].user, user) && slice_equal(logins[i].password, password);
    }
    if (!is_left_out) {
        logins[count++] = (struct join_login){ user, password };
    }
    return count;
}

uint32_t join_logins_list(const struct cluster *cluster, struct slice from_file,
                          struct join_login out[JOIN_PASSWORDS_MAX])
{
    const struct slice name_of_default = slice_from("default");
    const struct slice zero = slice_make("", 1);
    const char *options[] = { cluster->config->requirepass, cluster->config->requirepass_also };
    uint32_t count = 0;
    for (size_t i = 0; i < ARRAY_COUNT(options); i++) {
        count = login_add(out, count, name_of_default, slice_from(options[i]));
        count = login_add(out, count, name_of_default, text_without_mark(slice_from(options[i])));
    }
    while (from_file.size > 0) {
        struct slice name = part_next(&from_file, zero);
        struct slice password = part_next(&from_file, zero);
        if (slice_equal(name, name_of_default) || admitting_user(cluster->acl, name) != NULL) {
            count = login_add(out, count, name, password);
        }
    }
    return count;
}

void join_random(const struct cluster *cluster, uint8_t out[SPAKE2_SCALAR_BYTES])
{
    for (size_t at = 0; at < SPAKE2_SCALAR_BYTES; at += sizeof(uint64_t)) {
        store_u64(out + at, io_random(cluster->io));
    }
}
