/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compiled Sieve scripts (RFC 5228 and the extensions of ph_sieve_capabilities).
 *
 * A compiled script is immutable and does not refer to its source. Any number of threads may run it, and may take and drop
 * references. Compiling does no I/O: an included script is looked up when the including script runs.
 */
#ifndef PH_SIEVE_SCRIPT_H
#define PH_SIEVE_SCRIPT_H

#include "base/bytes.h"
#include "base/error.h"

enum {
    PH_SIEVE_SCRIPT_BYTES_MAX = 1 << 20,
    PH_SIEVE_NAME_CHARACTERS_MAX = 128, /* of a script's name, RFC 5804 section 1.6 */
    PH_SIEVE_REDIRECTS_DEFAULT = 4,
};

#define PH_SIEVE_NOTIFY_METHODS "mailto"

/* The first error of a compilation or of a run. */
struct ph_sieve_diagnostic {
    unsigned line;   /* from 1 */
    unsigned column; /* from 1, in characters */
    char text[240];  /* the cause, without the position: one line of valid UTF-8 */
};

struct ph_sieve_script;

/* Compiles SOURCE, whose lines end in CRLF or LF. Fails with PH_EINVALID, or with PH_ELIMIT if the script exceeds a budget; both
 * fill *OUT_DIAGNOSTIC. */
int ph_sieve_compile(struct ph_bytes source, struct ph_sieve_script **out_script,
                     struct ph_sieve_diagnostic *out_diagnostic) PH_MUST_USE;
/* Like ph_sieve_compile, but subtracts its steps from *WORK_LEFT, unless that is NULL. If it fails and *WORK_LEFT is negative, the
 * script may be valid. */
int ph_sieve_compile_within(struct ph_bytes source, int64_t *work_left, struct ph_sieve_script **out_script,
                            struct ph_sieve_diagnostic *out_diagnostic) PH_MUST_USE;

struct ph_sieve_script *ph_sieve_script_ref(struct ph_sieve_script *script);
/* Drops a reference and clears *SCRIPT, which may be NULL. */
void ph_sieve_script_unref(struct ph_sieve_script **script);

/* Returns the approximate memory that SCRIPT holds, for caches. */
size_t ph_sieve_script_bytes(const struct ph_sieve_script *script);
/* Tests whether SCRIPT names CAPABILITY ("vacation") in a require command or an ihave test. */
bool ph_sieve_script_uses(const struct ph_sieve_script *script, const char *capability);

/* Returns the name of capability INDEX, or NULL after the last. */
const char *ph_sieve_capability(size_t index);

/* Calls EACH with the address of every redirect and the method of every notify, with variables not expanded. */
void ph_sieve_script_destinations(const struct ph_sieve_script *script,
                                  void (*each)(struct ph_bytes destination, void *ctx), void *ctx);

struct ph_sieve_mailbox_name {
    struct ph_bytes text; /* with variables not expanded; it lives as long as the script */
    size_t start;         /* the offsets of the string in the source, with its quotes */
    size_t end;
    unsigned line;
    bool has_variables;
    bool is_target; /* of a fileinto; otherwise of a test */
    bool creates;
};

/* Calls EACH with every mailbox name in fileinto, mailboxexists and specialuse_exists, in the order of the source. */
void ph_sieve_script_mailboxes(const struct ph_sieve_script *script,
                               void (*each)(const struct ph_sieve_mailbox_name *name, void *ctx), void *ctx);

#endif
