/*
 * fingerprint.h — what tells the repetition of a numbered request from another request.
 *
 * A partition keeps 16 bits of a hash of the request (storage/sessions/clients.h).  The client's
 * node adds two things to the call of a script, and both may differ when the request is repeated:
 * the script's code, if its keys lie in another group than the catalog, and who calls it.  Before
 * FEATURE_PLAIN_FINGERPRINTS the hash included both.  So such a request has one hash for each form,
 * and a record with any of them is its own.
 *
 * A fingerprint holds these hashes in 64 bits, and is never 0.  Nodes of 0.3 send one hash, with
 * the highest bit set, and read only the lowest 16 bits.
 */
#pragma once

#include "command/command.h"

enum fingerprint_form {
    FINGERPRINT_AS_ROUTED,
    FINGERPRINT_WITHOUT_CODE,
    FINGERPRINT_PLAIN, /* without the code and the caller */
    FINGERPRINT_FORMS,
};

/* Of a request that is not prepared yet.  That of an EXEC leaves out known replies (TIME), and the
 * conditions, which a connection adds. */
uint64_t fingerprint_of(const struct command *command, uint32_t argc, const struct slice *argv);

/* False: the request has the same hash in all forms. */
static inline bool fingerprint_has_forms(uint64_t fingerprint)
{
    return fingerprint >> 62 == 1;
}

static inline uint16_t fingerprint_hash(uint64_t fingerprint, enum fingerprint_form form)
{
    return (uint16_t)(fingerprint_has_forms(fingerprint) ? fingerprint >> 16 * form : fingerprint);
}
