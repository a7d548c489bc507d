/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve/script.h"
#include "sieve/syntax-private.h"

#define EXT(name) PH_SIEVE_EXT(name)
#define TAG(name) PH_SIEVE_TAG(name)
#define MATCHING (TAG(COMPARATOR) | PH_SIEVE_MATCH_TYPES)
#define INDEXING (TAG(INDEX) | TAG(LAST))
#define PARTS (TAG(MIME) | TAG(ANYCHILD))
#define TRANSFORMS (TAG(RAW) | TAG(CONTENT) | TAG(TEXT))
#define MODIFIERS                                                                                         \
    (TAG(LOWER) | TAG(UPPER) | TAG(LOWERFIRST) | TAG(UPPERFIRST) | TAG(QUOTEWILDCARD) | TAG(QUOTEREGEX) | \
     TAG(ENCODEURL) | TAG(LENGTH))

static const char *const EXTENSIONS[] = {
#define EXTENSION_NAME(id, name) name,
    PH_SIEVE_EXTENSIONS(EXTENSION_NAME)
#undef EXTENSION_NAME
};

static const struct ph_sieve_tag_syntax TAGS[PH_SIEVE_TAGS] = {
    [PH_SIEVE_TAG_COMPARATOR] = {"comparator", 's'},
    [PH_SIEVE_TAG_IS] = {"is", 0, 0, PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_CONTAINS] = {"contains", 0, 0, PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_MATCHES] = {"matches", 0, 0, PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_REGEX] = {"regex", 0, EXT(REGEX), PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_VALUE] = {"value", 's', EXT(RELATIONAL), PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_COUNT] = {"count", 's', EXT(RELATIONAL), PH_SIEVE_MATCH_TYPES},
    [PH_SIEVE_TAG_ALL] = {"all", 0, 0, PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_TAG_LOCALPART] = {"localpart", 0, 0, PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_TAG_DOMAIN] = {"domain", 0, 0, PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_TAG_USER] = {"user", 0, EXT(SUBADDRESS), PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_TAG_DETAIL] = {"detail", 0, EXT(SUBADDRESS), PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_TAG_OVER] = {"over", 0, 0, TAG(UNDER)},
    [PH_SIEVE_TAG_UNDER] = {"under", 0, 0, TAG(OVER)},
    [PH_SIEVE_TAG_COPY] = {"copy", 0, EXT(COPY)},
    [PH_SIEVE_TAG_CREATE] = {"create", 0, EXT(MAILBOX)},
    [PH_SIEVE_TAG_FLAGS] = {"flags", 'l', EXT(FLAGS)},
    [PH_SIEVE_TAG_SPECIALUSE] = {"specialuse", 's', EXT(SPECIALUSE), TAG(MAILBOXID)},
    [PH_SIEVE_TAG_MAILBOXID] = {"mailboxid", 's', EXT(MAILBOXID), TAG(SPECIALUSE)},
    [PH_SIEVE_TAG_INDEX] = {"index", 'n', EXT(INDEX)},
    [PH_SIEVE_TAG_LAST] = {"last", 0, EXT(INDEX)},
    [PH_SIEVE_TAG_MIME] = {"mime", 0, EXT(MIME)},
    [PH_SIEVE_TAG_ANYCHILD] = {"anychild", 0, EXT(MIME)},
    [PH_SIEVE_TAG_TYPE] = {"type", 0, EXT(MIME), PH_SIEVE_MIME_OPTIONS},
    [PH_SIEVE_TAG_SUBTYPE] = {"subtype", 0, EXT(MIME), PH_SIEVE_MIME_OPTIONS},
    [PH_SIEVE_TAG_CONTENTTYPE] = {"contenttype", 0, EXT(MIME), PH_SIEVE_MIME_OPTIONS},
    [PH_SIEVE_TAG_PARAM] = {"param", 'l', EXT(MIME), PH_SIEVE_MIME_OPTIONS},
    [PH_SIEVE_TAG_RAW] = {"raw", 0, 0, TRANSFORMS},
    [PH_SIEVE_TAG_CONTENT] = {"content", 'l', 0, TRANSFORMS},
    [PH_SIEVE_TAG_TEXT] = {"text", 0, 0, TRANSFORMS},
    [PH_SIEVE_TAG_ZONE] = {"zone", 's', 0, TAG(ORIGINALZONE)},
    [PH_SIEVE_TAG_ORIGINALZONE] = {"originalzone", 0, 0, TAG(ZONE)},
    [PH_SIEVE_TAG_HANDLE] = {"handle", 's'},
    [PH_SIEVE_TAG_HEADER] = {"header", 's', 0, TAG(UNIQUEID)},
    [PH_SIEVE_TAG_UNIQUEID] = {"uniqueid", 's', 0, TAG(HEADER)},
    [PH_SIEVE_TAG_SECONDS] = {"seconds", 'n', EXT(SECONDS), TAG(DAYS)},
    [PH_SIEVE_TAG_DAYS] = {"days", 'n', 0, TAG(SECONDS)},
    [PH_SIEVE_TAG_SUBJECT] = {"subject", 's'},
    [PH_SIEVE_TAG_FROM] = {"from", 's'},
    [PH_SIEVE_TAG_ADDRESSES] = {"addresses", 'l'},
    [PH_SIEVE_TAG_IMPORTANCE] = {"importance", 's'},
    [PH_SIEVE_TAG_OPTIONS] = {"options", 'l'},
    [PH_SIEVE_TAG_MESSAGE] = {"message", 's'},
    [PH_SIEVE_TAG_PERSONAL] = {"personal", 0, 0, TAG(GLOBAL)},
    [PH_SIEVE_TAG_GLOBAL] = {"global", 0, 0, TAG(PERSONAL)},
    [PH_SIEVE_TAG_ONCE] = {"once"},
    [PH_SIEVE_TAG_OPTIONAL] = {"optional"},
    [PH_SIEVE_TAG_NAME] = {"name", 's'},
    [PH_SIEVE_TAG_FIRST] = {"first", 'n'},
    [PH_SIEVE_TAG_PERCENT] = {"percent", 0, EXT(SPAMTESTPLUS)},
    [PH_SIEVE_TAG_LOWER] = {"lower", 0, 0, TAG(UPPER)},
    [PH_SIEVE_TAG_UPPER] = {"upper", 0, 0, TAG(LOWER)},
    [PH_SIEVE_TAG_LOWERFIRST] = {"lowerfirst", 0, 0, TAG(UPPERFIRST)},
    [PH_SIEVE_TAG_UPPERFIRST] = {"upperfirst", 0, 0, TAG(LOWERFIRST)},
    [PH_SIEVE_TAG_QUOTEWILDCARD] = {"quotewildcard", 0, 0, TAG(QUOTEREGEX)},
    [PH_SIEVE_TAG_QUOTEREGEX] = {"quoteregex", 0, EXT(REGEX), TAG(QUOTEWILDCARD)},
    [PH_SIEVE_TAG_ENCODEURL] = {"encodeurl", 0, EXT(ENOTIFY)},
    [PH_SIEVE_TAG_LENGTH] = {"length"},
};

static const struct ph_sieve_op_syntax OPS[PH_SIEVE_OPS] = {
    [PH_SIEVE_OP_UNKNOWN] = {"", ""},
    [PH_SIEVE_OP_REQUIRE] = {"require", "l"},
    [PH_SIEVE_OP_IF] = {"if", "", 0, 0, PH_SIEVE_ONE_TEST | PH_SIEVE_BLOCK},
    [PH_SIEVE_OP_ELSIF] = {"elsif", "", 0, 0, PH_SIEVE_ONE_TEST | PH_SIEVE_BLOCK},
    [PH_SIEVE_OP_ELSE] = {"else", "", 0, 0, PH_SIEVE_BLOCK},
    [PH_SIEVE_OP_STOP] = {"stop", ""},
    [PH_SIEVE_OP_KEEP] = {"keep", "", 0, TAG(FLAGS)},
    [PH_SIEVE_OP_DISCARD] = {"discard", ""},
    [PH_SIEVE_OP_REDIRECT] = {"redirect", "s", 0, TAG(COPY)},
    [PH_SIEVE_OP_FILEINTO] = {"fileinto", "s", EXT(FILEINTO),
                              TAG(COPY) | TAG(CREATE) | TAG(FLAGS) | TAG(SPECIALUSE) | TAG(MAILBOXID)},
    [PH_SIEVE_OP_REJECT] = {"reject", "s", EXT(REJECT)},
    [PH_SIEVE_OP_EREJECT] = {"ereject", "s", EXT(EREJECT)},
    [PH_SIEVE_OP_VACATION] = {"vacation", "s", EXT(VACATION),
                              TAG(DAYS) | TAG(SECONDS) | TAG(SUBJECT) | TAG(FROM) | TAG(ADDRESSES) |
                                  TAG(MIME) | TAG(HANDLE),
                              0, TAG(MIME)},
    [PH_SIEVE_OP_NOTIFY] = {"notify", "s", EXT(ENOTIFY),
                            TAG(FROM) | TAG(IMPORTANCE) | TAG(OPTIONS) | TAG(MESSAGE)},
    [PH_SIEVE_OP_SET] = {"set", "ss", EXT(VARIABLES), MODIFIERS},
    [PH_SIEVE_OP_SETFLAG] = {"setflag", "sl", EXT(FLAGS), 0, PH_SIEVE_FIRST_OPTIONAL},
    [PH_SIEVE_OP_ADDFLAG] = {"addflag", "sl", EXT(FLAGS), 0, PH_SIEVE_FIRST_OPTIONAL},
    [PH_SIEVE_OP_REMOVEFLAG] = {"removeflag", "sl", EXT(FLAGS), 0, PH_SIEVE_FIRST_OPTIONAL},
    [PH_SIEVE_OP_ADDHEADER] = {"addheader", "ss", EXT(EDITHEADER), TAG(LAST), 0, TAG(LAST)},
    [PH_SIEVE_OP_DELETEHEADER] = {"deleteheader", "sl", EXT(EDITHEADER), MATCHING | INDEXING,
                                  PH_SIEVE_LAST_OPTIONAL, INDEXING},
    [PH_SIEVE_OP_INCLUDE] = {"include", "s", EXT(INCLUDE),
                             TAG(PERSONAL) | TAG(GLOBAL) | TAG(ONCE) | TAG(OPTIONAL)},
    [PH_SIEVE_OP_RETURN] = {"return", "", EXT(INCLUDE)},
    [PH_SIEVE_OP_GLOBAL] = {"global", "l", EXT(INCLUDE) | EXT(VARIABLES)},
    [PH_SIEVE_OP_FOREVERYPART] = {"foreverypart", "", EXT(FOREVERYPART), TAG(NAME), PH_SIEVE_BLOCK},
    [PH_SIEVE_OP_BREAK] = {"break", "", EXT(FOREVERYPART), TAG(NAME)},
    [PH_SIEVE_OP_EXTRACTTEXT] = {"extracttext", "s", EXT(EXTRACTTEXT) | EXT(VARIABLES) | EXT(FOREVERYPART),
                                 MODIFIERS | TAG(FIRST)},
    [PH_SIEVE_OP_ERROR] = {"error", "s", EXT(IHAVE)},
    [PH_SIEVE_OP_TRUE] = {"true", ""},
    [PH_SIEVE_OP_FALSE] = {"false", ""},
    [PH_SIEVE_OP_NOT] = {"not", "", 0, 0, PH_SIEVE_ONE_TEST},
    [PH_SIEVE_OP_ALLOF] = {"allof", "", 0, 0, PH_SIEVE_TEST_LIST},
    [PH_SIEVE_OP_ANYOF] = {"anyof", "", 0, 0, PH_SIEVE_TEST_LIST},
    [PH_SIEVE_OP_ADDRESS] = {"address", "ll", 0, MATCHING | PH_SIEVE_ADDRESS_PARTS | INDEXING | PARTS},
    [PH_SIEVE_OP_HEADER] = {"header", "ll", 0, MATCHING | INDEXING | PARTS | PH_SIEVE_MIME_OPTIONS},
    [PH_SIEVE_OP_EXISTS] = {"exists", "l", 0, PARTS},
    [PH_SIEVE_OP_SIZE] = {"size", "n", 0, TAG(OVER) | TAG(UNDER)},
    [PH_SIEVE_OP_ENVELOPE] = {"envelope", "ll", EXT(ENVELOPE), MATCHING | PH_SIEVE_ADDRESS_PARTS},
    [PH_SIEVE_OP_BODY] = {"body", "l", EXT(BODY), MATCHING | TRANSFORMS},
    [PH_SIEVE_OP_DATE] = {"date", "ssl", EXT(DATE), MATCHING | INDEXING | TAG(ZONE) | TAG(ORIGINALZONE)},
    [PH_SIEVE_OP_CURRENTDATE] = {"currentdate", "sl", EXT(DATE), MATCHING | TAG(ZONE)},
    [PH_SIEVE_OP_DUPLICATE] = {"duplicate", "", EXT(DUPLICATE),
                               TAG(HANDLE) | TAG(HEADER) | TAG(UNIQUEID) | TAG(SECONDS) | TAG(LAST), 0,
                               TAG(SECONDS) | TAG(LAST)},
    [PH_SIEVE_OP_ENVIRONMENT] = {"environment", "sl", EXT(ENVIRONMENT), MATCHING},
    [PH_SIEVE_OP_HASFLAG] = {"hasflag", "ll", EXT(FLAGS), MATCHING, PH_SIEVE_FIRST_OPTIONAL},
    [PH_SIEVE_OP_IHAVE] = {"ihave", "l", EXT(IHAVE)},
    [PH_SIEVE_OP_STRING] = {"string", "ll", EXT(VARIABLES), MATCHING},
    [PH_SIEVE_OP_SPAMTEST] = {"spamtest", "s", EXT(SPAMTEST), MATCHING | TAG(PERCENT)},
    [PH_SIEVE_OP_MAILBOXEXISTS] = {"mailboxexists", "l", EXT(MAILBOX)},
    [PH_SIEVE_OP_MAILBOXIDEXISTS] = {"mailboxidexists", "l", EXT(MAILBOXID)},
    [PH_SIEVE_OP_SPECIALUSE_EXISTS] = {"specialuse_exists", "sl", EXT(SPECIALUSE), 0,
                                       PH_SIEVE_FIRST_OPTIONAL},
    [PH_SIEVE_OP_VALID_NOTIFY_METHOD] = {"valid_notify_method", "l", EXT(ENOTIFY)},
    [PH_SIEVE_OP_NOTIFY_METHOD_CAPABILITY] = {"notify_method_capability", "ssl", EXT(ENOTIFY), MATCHING},
};

const struct ph_sieve_tag_syntax *ph_sieve_tag_syntax(enum ph_sieve_tag tag)
{
    return &TAGS[tag];
}

const struct ph_sieve_op_syntax *ph_sieve_op_syntax(enum ph_sieve_op op)
{
    return &OPS[op];
}

enum ph_sieve_op ph_sieve_op_find(struct ph_bytes name)
{
    for (unsigned op = PH_SIEVE_OP_REQUIRE; op < PH_SIEVE_OPS; op++) {
        if (ph_bytes_ieq(name, ph_bytes_str(OPS[op].name))) {
            return (enum ph_sieve_op)op;
        }
    }
    return PH_SIEVE_OP_UNKNOWN;
}

enum ph_sieve_tag ph_sieve_tag_find(struct ph_bytes name)
{
    unsigned tag = 0;
    while (tag < PH_SIEVE_TAGS && !ph_bytes_ieq(name, ph_bytes_str(TAGS[tag].name))) {
        tag++;
    }
    return (enum ph_sieve_tag)tag;
}

uint64_t ph_sieve_extension_find(struct ph_bytes name)
{
    for (unsigned i = 0; i < PH_SIEVE_EXTENSION_COUNT; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(EXTENSIONS[i]))) {
            return PH_SIEVE_BIT(i) | (i == PH_SIEVE_EXT_SECONDS ? EXT(VACATION) : 0) |
                   (i == PH_SIEVE_EXT_SPAMTESTPLUS ? EXT(SPAMTEST) : 0);
        }
    }
    return 0;
}

const char *ph_sieve_extension_name(uint64_t extensions)
{
    return EXTENSIONS[__builtin_ctzll(extensions)];
}

const char *ph_sieve_capability(size_t index)
{
    return index < PH_SIEVE_EXTENSION_COUNT ? EXTENSIONS[index] : NULL;
}
