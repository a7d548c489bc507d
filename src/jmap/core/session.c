/* SPDX-License-Identifier: Apache-2.0 */
/* The session resource (RFC 8620 section 2): what there is, and where. It is the same for every request but for who asks. */
#include <xxhash.h>

#include "delivery/outgoing/sending.h"
#include "jmap/account/sieve.h"
#include "jmap/account/submission_log.h"
#include "jmap/core/accounts.h"
#include "jmap/push/vapid.h"
#include "mailbox/name.h"

static const struct {
    const char *uri;
    enum ph_jmap_capability capability;
} capabilities[] = {
    {"urn:ietf:params:jmap:core", PH_JMAP_CORE},
    {"urn:ietf:params:jmap:mail", PH_JMAP_MAIL},
    {"urn:ietf:params:jmap:submission", PH_JMAP_SUBMISSION},
    {"urn:ietf:params:jmap:quota", PH_JMAP_QUOTA},
    {"urn:ietf:params:jmap:vacationresponse", PH_JMAP_VACATION},
    {"urn:ietf:params:jmap:blob", PH_JMAP_BLOB},
    {"urn:ietf:params:jmap:sieve", PH_JMAP_SIEVE},
};
enum { CAPABILITY_COUNT = sizeof capabilities / sizeof capabilities[0] };

unsigned ph_jmap_find_capability(const char *uri)
{
    if (strcmp(uri, "urn:ietf:params:jmap:websocket") == 0 || strcmp(uri, PH_JMAP_VAPID_CAPABILITY) == 0) {
        return PH_JMAP_CORE; /* they have no methods */
    }
    for (size_t i = 0; i < CAPABILITY_COUNT; i++) {
        if (strcmp(capabilities[i].uri, uri) == 0) {
            return capabilities[i].capability;
        }
    }
    return 0;
}

struct digest {
    struct ph_accounts *accounts;
    uint64_t hash;
};

static void mix(void *ctx, struct ph_id owner, bool is_read_only)
{
    struct digest *digest = ctx;
    const struct ph_bytes name = ph_user_name(digest->accounts, owner);
    const uint64_t seed = XXH3_64bits_withSeed(owner.text.ptr, owner.text.len, digest->hash + is_read_only);
    digest->hash = XXH3_64bits_withSeed(name.ptr, name.len, seed);
}

/* Only the addresses and what others share change while the server runs. */
const char *ph_jmap_session_state(const struct ph_jmap *jmap, struct ph_id user, struct ph_arena *arena)
{
    struct digest digest = {jmap->accounts};
    struct ph_error ignored = {0};
    if (ph_id_is_set(user) && ph_id_is_renamed(ph_accounts_states(jmap->accounts), user)) {
        mix(&digest, user, false);
    }
    return ph_jmap_list_accounts(jmap, user, mix, &digest, &ignored) == PH_OK && digest.hash != 0
               ? ph_arena_printf(arena, "%s-%016llx", PH_VERSION, (unsigned long long)digest.hash)
               : PH_VERSION;
}

static json_t *core(const struct ph_jmap *jmap)
{
    return json_pack("{s:I, s:i, s:i, s:i, s:i, s:i, s:i, s:[s, s]}", "maxSizeUpload",
                     (json_int_t)jmap->message_max_bytes, "maxConcurrentUpload", PH_JMAP_UPLOADS_MAX,
                     "maxSizeRequest", PH_JMAP_REQUEST_BYTES_MAX, "maxConcurrentRequests",
                     PH_JMAP_REQUESTS_MAX, "maxCallsInRequest", PH_JMAP_CALLS_MAX, "maxObjectsInGet",
                     PH_JMAP_GET_MAX, "maxObjectsInSet", PH_JMAP_SET_MAX, "collationAlgorithms",
                     "i;unicode-casemap", "i;ascii-casemap");
}

static json_t *server_capability(const struct ph_jmap *jmap, enum ph_jmap_capability capability)
{
    if (capability == PH_JMAP_SIEVE) {
        return json_pack("{s:s}", "implementation", "Posthouse");
    }
    return capability == PH_JMAP_CORE ? core(jmap) : json_object();
}

static json_t *submission(const struct ph_jmap *jmap)
{
    if (!ph_deliveries_can_send(jmap->deliveries)) {
        return json_pack("{s:i, s:{}}", "maxDelayedSend", 0, "submissionExtensions");
    }
    int64_t latest_ms =
        (int64_t)(ph_real_us(jmap->clock) / 1000) + INT64_C(1000) * PH_SUBMISSION_DELAY_SECONDS_MAX;
    return json_pack("{s:i, s:{s:[o, o], s:[]}}", "maxDelayedSend", PH_SUBMISSION_DELAY_SECONDS_MAX,
                     "submissionExtensions", "FUTURERELEASE",
                     json_sprintf("%d", PH_SUBMISSION_DELAY_SECONDS_MAX), ph_jmap_date(latest_ms), "DSN");
}

static json_t *account_capability(const struct ph_jmap *jmap, enum ph_jmap_capability capability, bool is_own)
{
    switch (capability) {
    case PH_JMAP_MAIL:
        return json_pack("{s:n, s:n, s:i, s:I, s:[s, s, s, s, s, s, s, s, s], s:b}", "maxMailboxesPerEmail",
                         "maxMailboxDepth", "maxSizeMailboxName", PH_MAILBOX_NAME_MAX,
                         "maxSizeAttachmentsPerEmail", (json_int_t)(jmap->message_max_bytes / 4 * 3),
                         "emailQuerySortOptions", "receivedAt", "size", "from", "to", "subject", "sentAt",
                         "hasKeyword", "allInThreadHaveKeyword", "someInThreadHaveKeyword",
                         "mayCreateTopLevelMailbox", is_own);
    case PH_JMAP_SUBMISSION: return submission(jmap);
    case PH_JMAP_BLOB:
        return json_pack("{s:I, s:i, s:[s, s, s, s], s:[s, s]}", "maxSizeBlobSet",
                         (json_int_t)jmap->message_max_bytes, "maxDataSources", PH_JMAP_SOURCES_MAX,
                         "supportedTypeNames", "Email", "Mailbox", "Thread", "SieveScript",
                         "supportedDigestAlgorithms", "sha-256", "sha-512");
    case PH_JMAP_SIEVE: return ph_jmap_sieve_capability(jmap);
    case PH_JMAP_CORE:
    case PH_JMAP_QUOTA:
    case PH_JMAP_VACATION: break;
    }
    return json_object();
}

/* As the client reached us, unless the configuration says how it does. */
static const char *base_url(const struct ph_jmap *jmap, const struct ph_http_request *request,
                            struct ph_arena *arena)
{
    const char *host = ph_http_header(request, "Host");
    size_t len = strlen(jmap->url);
    if (len > 0) {
        return ph_arena_strdup(arena, ph_bytes_of(jmap->url, jmap->url[len - 1] == '/' ? len - 1 : len));
    }
    return ph_arena_printf(arena, "%s://%.255s", request->has_tls ? "https" : "http",
                           host == NULL ? "localhost" : host);
}

static json_t *url(const char *base, const char *path)
{
    return json_sprintf("%s%s", base, path);
}

/* "http..." is "ws..." there. */
static json_t *socket_url(const char *base)
{
    return json_sprintf("ws%s/jmap/ws", base + (strncmp(base, "http", 4) == 0 ? 4 : 0));
}

struct others {
    const struct ph_jmap *jmap;
    struct ph_arena *arena;
    json_t *accounts;
};

static void add_other(void *ctx, struct ph_id owner, bool is_read_only)
{
    const struct others *others = ctx;
    json_t *capabilities_there = json_object();
    for (size_t i = 0; i < CAPABILITY_COUNT; i++) {
        if ((capabilities[i].capability & PH_JMAP_SHARED) != 0) {
            json_object_set_new(capabilities_there, capabilities[i].uri,
                                account_capability(others->jmap, capabilities[i].capability, false));
        }
    }
    json_object_set_new(others->accounts, ph_jmap_account_id(others->jmap, owner, others->arena),
                        json_pack("{s:o, s:b, s:b, s:o}", "name",
                                  ph_jmap_text(ph_user_name(others->jmap->accounts, owner)), "isPersonal",
                                  false, "isReadOnly", is_read_only, "accountCapabilities",
                                  capabilities_there));
}

/* Adds the capability of RFC 9749. If the key cannot be read, the session is served without it. */
static void add_vapid(const struct ph_jmap *jmap, json_t *general)
{
    struct ph_buf key = PH_BUF(SIZE_MAX);
    struct ph_error err = {0};
    if (ph_vapid_put_public_key(jmap, &key, &err) == PH_OK) {
        json_object_set_new(general, PH_JMAP_VAPID_CAPABILITY,
                            json_pack("{s:s}", "applicationServerKey", ph_buf_cstr(&key)));
    } else {
        ph_log_event(jmap->log, PH_LOG_WARNING, "push-failed", "cannot read the VAPID key: %s", err.text);
    }
    ph_buf_fini(&key);
}

json_t *ph_jmap_session(const struct ph_jmap *jmap, const struct ph_http_request *request, struct ph_id user,
                        struct ph_arena *arena)
{
    const char *base = base_url(jmap, request, arena);
    const char *account = ph_jmap_account_id(jmap, user, arena);
    const struct ph_bytes name = ph_user_name(jmap->accounts, user);
    json_t *general = json_object();
    json_t *own = json_object();
    json_t *primary = json_object();
    for (size_t i = 0; i < CAPABILITY_COUNT; i++) {
        bool is_core = capabilities[i].capability == PH_JMAP_CORE;
        json_object_set_new(general, capabilities[i].uri,
                            server_capability(jmap, capabilities[i].capability));
        json_object_set_new(own, capabilities[i].uri,
                            account_capability(jmap, capabilities[i].capability, true));
        if (!is_core) {
            json_object_set_new(primary, capabilities[i].uri, json_string(account));
        }
    }
    json_object_set_new(general, "urn:ietf:params:jmap:websocket",
                        json_pack("{s:o, s:b}", "url", socket_url(base), "supportsPush", true));
    if (jmap->pusher != NULL) {
        add_vapid(jmap, general);
    }
    json_t *accounts = json_pack("{s:{s:o, s:b, s:b, s:o}}", account, "name", ph_jmap_text(name),
                                 "isPersonal", true, "isReadOnly", false, "accountCapabilities", own);
    struct others others = {jmap, arena, accounts};
    struct ph_error err = {0};
    if (ph_jmap_list_accounts(jmap, user, add_other, &others, &err) != PH_OK) {
        ph_log_event(jmap->log, PH_LOG_WARNING, "shares-unread", "cannot list shared JMAP accounts: %s",
                     err.text);
        json_decref(accounts);
        json_decref(general);
        json_decref(primary);
        return NULL;
    }
    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s}", "capabilities", general, "accounts",
                     accounts, "primaryAccounts", primary, "username", ph_jmap_text(name), "apiUrl",
                     url(base, "/jmap/api"), "downloadUrl",
                     url(base, "/jmap/download/{accountId}/{blobId}/{name}?accept={type}"), "uploadUrl",
                     url(base, "/jmap/upload/{accountId}/"), "eventSourceUrl",
                     url(base, "/jmap/events?types={types}&closeafter={closeafter}&ping={ping}"), "state",
                     ph_jmap_session_state(jmap, user, arena));
}
