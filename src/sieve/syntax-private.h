/* SPDX-License-Identifier: Apache-2.0 */
/* The extensions, tags, commands and tests of the language. */
#ifndef PH_SIEVE_SYNTAX_PRIVATE_H
#define PH_SIEVE_SYNTAX_PRIVATE_H

#include "base/bytes.h"

#define PH_SIEVE_BIT(number) (UINT64_C(1) << (number))
#define PH_SIEVE_EXT(name) PH_SIEVE_BIT(PH_SIEVE_EXT_##name)
#define PH_SIEVE_TAG(name) PH_SIEVE_BIT(PH_SIEVE_TAG_##name)

#define PH_SIEVE_EXTENSIONS(X)               \
    X(BODY, "body")                          \
    X(CASEMAP, "comparator-i;ascii-casemap") \
    X(NUMERIC, "comparator-i;ascii-numeric") \
    X(OCTET, "comparator-i;octet")           \
    X(COPY, "copy")                          \
    X(DATE, "date")                          \
    X(DUPLICATE, "duplicate")                \
    X(EDITHEADER, "editheader")              \
    X(ENCODED, "encoded-character")          \
    X(ENOTIFY, "enotify")                    \
    X(ENVELOPE, "envelope")                  \
    X(ENVIRONMENT, "environment")            \
    X(EREJECT, "ereject")                    \
    X(EXTRACTTEXT, "extracttext")            \
    X(FILEINTO, "fileinto")                  \
    X(FOREVERYPART, "foreverypart")          \
    X(IHAVE, "ihave")                        \
    X(FLAGS, "imap4flags")                   \
    X(INCLUDE, "include")                    \
    X(INDEX, "index")                        \
    X(MAILBOX, "mailbox")                    \
    X(MAILBOXID, "mailboxid")                \
    X(MIME, "mime")                          \
    X(REGEX, "regex")                        \
    X(REJECT, "reject")                      \
    X(RELATIONAL, "relational")              \
    X(SPAMTEST, "spamtest")                  \
    X(SPAMTESTPLUS, "spamtestplus")          \
    X(SPECIALUSE, "special-use")             \
    X(SUBADDRESS, "subaddress")              \
    X(VACATION, "vacation")                  \
    X(SECONDS, "vacation-seconds")           \
    X(VARIABLES, "variables")

enum ph_sieve_extension {
#define PH_SIEVE_ENUM(id, name) PH_SIEVE_EXT_##id,
    PH_SIEVE_EXTENSIONS(PH_SIEVE_ENUM)
#undef PH_SIEVE_ENUM
        PH_SIEVE_EXTENSION_COUNT
};

enum ph_sieve_tag {
    PH_SIEVE_TAG_COMPARATOR,
    PH_SIEVE_TAG_IS,
    PH_SIEVE_TAG_CONTAINS,
    PH_SIEVE_TAG_MATCHES,
    PH_SIEVE_TAG_REGEX,
    PH_SIEVE_TAG_VALUE,
    PH_SIEVE_TAG_COUNT,
    PH_SIEVE_TAG_ALL,
    PH_SIEVE_TAG_LOCALPART,
    PH_SIEVE_TAG_DOMAIN,
    PH_SIEVE_TAG_USER,
    PH_SIEVE_TAG_DETAIL,
    PH_SIEVE_TAG_OVER,
    PH_SIEVE_TAG_UNDER,
    PH_SIEVE_TAG_COPY,
    PH_SIEVE_TAG_CREATE,
    PH_SIEVE_TAG_FLAGS,
    PH_SIEVE_TAG_SPECIALUSE,
    PH_SIEVE_TAG_MAILBOXID,
    PH_SIEVE_TAG_INDEX,
    PH_SIEVE_TAG_LAST,
    PH_SIEVE_TAG_MIME,
    PH_SIEVE_TAG_ANYCHILD,
    PH_SIEVE_TAG_TYPE,
    PH_SIEVE_TAG_SUBTYPE,
    PH_SIEVE_TAG_CONTENTTYPE,
    PH_SIEVE_TAG_PARAM,
    PH_SIEVE_TAG_RAW,
    PH_SIEVE_TAG_CONTENT,
    PH_SIEVE_TAG_TEXT,
    PH_SIEVE_TAG_ZONE,
    PH_SIEVE_TAG_ORIGINALZONE,
    PH_SIEVE_TAG_HANDLE,
    PH_SIEVE_TAG_HEADER,
    PH_SIEVE_TAG_UNIQUEID,
    PH_SIEVE_TAG_SECONDS,
    PH_SIEVE_TAG_DAYS,
    PH_SIEVE_TAG_SUBJECT,
    PH_SIEVE_TAG_FROM,
    PH_SIEVE_TAG_ADDRESSES,
    PH_SIEVE_TAG_IMPORTANCE,
    PH_SIEVE_TAG_OPTIONS,
    PH_SIEVE_TAG_MESSAGE,
    PH_SIEVE_TAG_PERSONAL,
    PH_SIEVE_TAG_GLOBAL,
    PH_SIEVE_TAG_ONCE,
    PH_SIEVE_TAG_OPTIONAL,
    PH_SIEVE_TAG_NAME,
    PH_SIEVE_TAG_FIRST,
    PH_SIEVE_TAG_PERCENT,
    PH_SIEVE_TAG_LOWER,
    PH_SIEVE_TAG_UPPER,
    PH_SIEVE_TAG_LOWERFIRST,
    PH_SIEVE_TAG_UPPERFIRST,
    PH_SIEVE_TAG_QUOTEWILDCARD,
    PH_SIEVE_TAG_QUOTEREGEX,
    PH_SIEVE_TAG_ENCODEURL,
    PH_SIEVE_TAG_LENGTH,
    PH_SIEVE_TAGS /* at most 64 */
};

enum ph_sieve_op {
    PH_SIEVE_OP_UNKNOWN,
    PH_SIEVE_OP_REQUIRE,
    PH_SIEVE_OP_IF,
    PH_SIEVE_OP_ELSIF,
    PH_SIEVE_OP_ELSE,
    PH_SIEVE_OP_STOP,
    PH_SIEVE_OP_KEEP,
    PH_SIEVE_OP_DISCARD,
    PH_SIEVE_OP_REDIRECT,
    PH_SIEVE_OP_FILEINTO,
    PH_SIEVE_OP_REJECT,
    PH_SIEVE_OP_EREJECT,
    PH_SIEVE_OP_VACATION,
    PH_SIEVE_OP_NOTIFY,
    PH_SIEVE_OP_SET,
    PH_SIEVE_OP_SETFLAG,
    PH_SIEVE_OP_ADDFLAG,
    PH_SIEVE_OP_REMOVEFLAG,
    PH_SIEVE_OP_ADDHEADER,
    PH_SIEVE_OP_DELETEHEADER,
    PH_SIEVE_OP_INCLUDE,
    PH_SIEVE_OP_RETURN,
    PH_SIEVE_OP_GLOBAL,
    PH_SIEVE_OP_FOREVERYPART,
    PH_SIEVE_OP_BREAK,
    PH_SIEVE_OP_EXTRACTTEXT,
    PH_SIEVE_OP_ERROR,
    PH_SIEVE_OP_TRUE,
    PH_SIEVE_OP_FALSE,
    PH_SIEVE_OP_NOT,
    PH_SIEVE_OP_ALLOF,
    PH_SIEVE_OP_ANYOF,
    PH_SIEVE_OP_ADDRESS,
    PH_SIEVE_OP_HEADER,
    PH_SIEVE_OP_EXISTS,
    PH_SIEVE_OP_SIZE,
    PH_SIEVE_OP_ENVELOPE,
    PH_SIEVE_OP_BODY,
    PH_SIEVE_OP_DATE,
    PH_SIEVE_OP_CURRENTDATE,
    PH_SIEVE_OP_DUPLICATE,
    PH_SIEVE_OP_ENVIRONMENT,
    PH_SIEVE_OP_HASFLAG,
    PH_SIEVE_OP_IHAVE,
    PH_SIEVE_OP_STRING,
    PH_SIEVE_OP_SPAMTEST,
    PH_SIEVE_OP_MAILBOXEXISTS,
    PH_SIEVE_OP_MAILBOXIDEXISTS,
    PH_SIEVE_OP_SPECIALUSE_EXISTS,
    PH_SIEVE_OP_VALID_NOTIFY_METHOD,
    PH_SIEVE_OP_NOTIFY_METHOD_CAPABILITY,
    PH_SIEVE_OPS
};

#define PH_SIEVE_MATCH_TYPES                                                                   \
    (PH_SIEVE_TAG(IS) | PH_SIEVE_TAG(CONTAINS) | PH_SIEVE_TAG(MATCHES) | PH_SIEVE_TAG(REGEX) | \
     PH_SIEVE_TAG(VALUE) | PH_SIEVE_TAG(COUNT))
#define PH_SIEVE_ADDRESS_PARTS                                                                 \
    (PH_SIEVE_TAG(ALL) | PH_SIEVE_TAG(LOCALPART) | PH_SIEVE_TAG(DOMAIN) | PH_SIEVE_TAG(USER) | \
     PH_SIEVE_TAG(DETAIL))
#define PH_SIEVE_MIME_OPTIONS \
    (PH_SIEVE_TAG(TYPE) | PH_SIEVE_TAG(SUBTYPE) | PH_SIEVE_TAG(CONTENTTYPE) | PH_SIEVE_TAG(PARAM))

/* The type of an argument is a letter: s for a string, l for a string list, n for a number. */
struct ph_sieve_tag_syntax {
    const char *name;
    char value; /* 0: the tag takes none */
    uint64_t needs;
    uint64_t excludes;
};

enum ph_sieve_shape {
    PH_SIEVE_ONE_TEST = 1,
    PH_SIEVE_TEST_LIST = 2,
    PH_SIEVE_BLOCK = 4,
    PH_SIEVE_FIRST_OPTIONAL = 8,
    PH_SIEVE_LAST_OPTIONAL = 16,
};

struct ph_sieve_op_syntax {
    const char *name;
    const char *positionals;
    uint64_t needs;
    uint64_t tags;
    unsigned shape;
    uint64_t own_tags; /* need no extension here, unlike elsewhere */
};

const struct ph_sieve_tag_syntax *ph_sieve_tag_syntax(enum ph_sieve_tag tag);
const struct ph_sieve_op_syntax *ph_sieve_op_syntax(enum ph_sieve_op op);

static inline bool ph_sieve_op_is_test(enum ph_sieve_op op)
{
    return op >= PH_SIEVE_OP_TRUE;
}

enum ph_sieve_op ph_sieve_op_find(struct ph_bytes name);
/* Returns PH_SIEVE_TAGS for an unknown name. */
enum ph_sieve_tag ph_sieve_tag_find(struct ph_bytes name);
/* Returns the bits of the extension NAME and of those that it implies, or 0. */
uint64_t ph_sieve_extension_find(struct ph_bytes name);
/* Returns the name of the first of EXTENSIONS, which is not 0. */
const char *ph_sieve_extension_name(uint64_t extensions);

#endif
