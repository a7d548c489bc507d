/* SPDX-License-Identifier: Apache-2.0 */
#include "api/task_james.h"

#include <string.h>

/* Where the value of a member comes from. */
enum source {
    ARGUMENT,      /* the argument KEY; omitted if the task does not have it */
    COUNT,         /* the count KEY of the result, or of the progress until there is a result */
    CHANGES,       /* like COUNT, but 0 in a dry run */
    FINDING_COUNT, /* 0 in a dry run */
    REPAIRS,       /* the stored findings that were repaired */
    ERROR_COUNT,   /* 0 or 1, because a task stops at its first error */
    ERRORS,        /* a list with the text of that error */
};

enum { MEMBERS_MAX = 4 };

struct member {
    const char *name;
    enum source source;
    const char *key;
};

/* The first entry that matches a task applies. */
static const struct kind {
    const char *operation;
    const char *argument; /* that the task must have; NULL: none */
    const char *james_type;
    struct member members[MEMBERS_MAX];
} kinds[] = {
    /* clang-format off */
    {"mailbox clear", NULL, "ClearMailboxContentTask", {
        {"username", ARGUMENT, "user"}, {"mailboxName", ARGUMENT, "name"},
        {"messagesSuccessCount", CHANGES, "expired"}, {"messagesFailCount", ERROR_COUNT, NULL}}},
    {"mailbox subscribe-all", NULL, "SubscribeAllTask", {
        {"username", ARGUMENT, "user"}, {"subscribedCount", COUNT, "subscribed"},
        {"unsubscribedCount", COUNT, "unsubscribed"}}},
    {"expire", NULL, "ExpireMailboxTask", {
        {"mailboxesProcessed", COUNT, "users"}, {"mailboxesExpired", FINDING_COUNT, NULL},
        {"messagesDeleted", CHANGES, "expired"}, {"mailboxesFailed", ERROR_COUNT, NULL}}},
    {"account export", NULL, "MailboxesExportTask", {{"username", ARGUMENT, "user"}}},
    {"recompute-quotas", NULL, "recompute-current-quotas", {
        {"processedQuotaRoots", COUNT, "users"}, {"failedQuotaRoots", ERRORS, NULL}}},
    {"recompute-counters", NULL, "recompute-mailbox-counters", {
        {"processedMailboxes", COUNT, "mailboxes"}, {"failedMailboxes", ERRORS, NULL}}},
    {"solve-mailbox-inconsistencies", NULL, "solve-mailbox-inconsistencies", {
        {"processedMailboxEntries", COUNT, "mailboxes"}, {"processedMailboxPathEntries", COUNT, "names"},
        {"fixedInconsistencies", REPAIRS, NULL}, {"errors", ERROR_COUNT, NULL}}},
    {"solve-message-inconsistencies", NULL, "solve-message-inconsistencies", {
        {"processedImapUidEntries", COUNT, "messages"}, {"processedMessageIdEntries", COUNT, "listed"},
        {"fixedInconsistencies", REPAIRS, NULL}, {"errors", ERRORS, NULL}}},
    {"fix-pop3-inconsistencies", NULL, "Pop3MetaDataFixInconsistenciesTask", {
        {"processedImapUidEntries", COUNT, "message_rows"}, {"processedPop3MetaDataStoreEntries", COUNT, "maildrop_rows"},
        {"fixedInconsistencies", REPAIRS, NULL}, {"errors", ERRORS, NULL}}},
    {"remove-orphaned-content", NULL, "BlobGCTask", {
        {"referenceSourceCount", COUNT, "message_rows"}, {"blobCount", COUNT, "blobs"},
        {"gcedBlobCount", CHANGES, "repaired"}, {"errorCount", ERROR_COUNT, NULL}}},
    /* The index counts the messages of all users, so there is no count for one user. */
    {"index rebuild", "user", "user-reindexing", {
        {"username", ARGUMENT, "user"}, {"failedReprocessedMailCount", ERROR_COUNT, NULL}}},
    {"index rebuild", NULL, "full-reindexing", {
        {"successfullyReprocessedMailCount", COUNT, "messages"}, {"failedReprocessedMailCount", ERROR_COUNT, NULL}}},
    {"deleted restore", NULL, "deleted-messages-restore", {
        {"username", ARGUMENT, "user"}, {"successfulRestoreCount", COUNT, "restored"},
        {"errorRestoreCount", ERROR_COUNT, NULL}}},
    {"deleted purge", "id", "deleted-messages-delete", {{"username", ARGUMENT, "user"}}},
    /* clang-format on */
};

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *found = json_string_value(json_object_get(object, key));
    return found != NULL && strcmp(found, text) == 0;
}

static const struct kind *find_kind(const json_t *task)
{
    const json_t *arguments = json_object_get(json_object_get(task, "additionalInformation"), "arguments");
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (has_text(task, "type", kinds[i].operation) &&
            (kinds[i].argument == NULL || json_object_get(arguments, kinds[i].argument) != NULL)) {
            return &kinds[i];
        }
    }
    return NULL;
}

static json_int_t count_of(const json_t *information, const char *key)
{
    const json_t *count = json_object_get(json_object_get(information, "result"), key);
    return json_integer_value(count != NULL ? count
                                            : json_object_get(json_object_get(information, "progress"), key));
}

static json_t *repairs_of(const json_t *information)
{
    const json_t *findings = json_object_get(information, "findings");
    json_t *repairs = json_array();
    for (size_t i = 0; i < json_array_size(findings); i++) {
        if (has_text(json_array_get(findings, i), "state", "repaired")) {
            json_array_append(repairs, json_array_get(findings, i));
        }
    }
    return repairs;
}

/* Returns a new reference, or NULL to omit the member. */
static json_t *value_of(const json_t *information, const struct member *member)
{
    const json_t *arguments = json_object_get(information, "arguments");
    const bool is_dry_run = json_is_true(json_object_get(arguments, "dry-run"));
    json_t *error = json_object_get(json_object_get(information, "error"), "text");
    switch (member->source) {
    case ARGUMENT: return json_incref(json_object_get(arguments, member->key));
    case COUNT: return json_integer(count_of(information, member->key));
    case CHANGES: return json_integer(is_dry_run ? 0 : count_of(information, member->key));
    case FINDING_COUNT:
        return json_integer(is_dry_run ? 0
                                       : json_integer_value(json_object_get(information, "findingCount")));
    case REPAIRS: return repairs_of(information);
    case ERROR_COUNT: return json_integer(error != NULL);
    case ERRORS: return json_pack("[O*]", error);
    }
    return NULL;
}

static void add_missing(json_t *object, const char *name, json_t *value)
{
    if (value != NULL && json_object_get(object, name) == NULL) {
        json_object_set(object, name, value);
    }
    json_decref(value);
}

json_t *ph_api_task_add_james_members(json_t *task)
{
    const struct kind *kind = find_kind(task);
    json_t *information = json_object_get(task, "additionalInformation");
    add_missing(task, "executedOn", json_null());
    add_missing(task, "cancelledFrom", json_null());
    for (size_t i = 0; kind != NULL && i < MEMBERS_MAX && kind->members[i].name != NULL; i++) {
        add_missing(information, kind->members[i].name, value_of(information, &kind->members[i]));
    }
    return task;
}

bool ph_api_task_has_type(const json_t *task, const char *type)
{
    const struct kind *kind = find_kind(task);
    return has_text(task, "type", type) || (kind != NULL && strcmp(kind->james_type, type) == 0);
}
