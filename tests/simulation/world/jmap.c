/* SPDX-License-Identifier: Apache-2.0 */
/* A JMAP client. It knows messages by their subjects, and uses only the folders at the top. */
#include <stdlib.h>

#include "base/json.h"
#include "simulation/world/clients.h"
#include "simulation/world/tokens.h"

enum { CHANGES_MAX = 8 }; /* in one response */

static const char *text_of(const json_t *value)
{
    return value != NULL ? json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY) : "no reply";
}

json_t *sim_jmap_call(struct sim_client *client, const char *method, const char *arguments)
{
    char *body = sim_printf(
        "{'using':['urn:ietf:params:jmap:core','urn:ietf:params:jmap:mail','urn:ietf:params:jmap:submission',"
        "'urn:ietf:params:jmap:vacationresponse'],'methodCalls':[['%s',{'accountId':'%s',%s},'0']]}",
        method, client->account, arguments);
    for (char *quote = body; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    json_t *answer;
    const unsigned status =
        sim_http(client->login->server, "POST", "/jmap/api", client->authorization, body, &answer);
    const json_t *response = json_array_get(json_object_get(answer, "methodResponses"), 0);
    const bool is_error =
        status != 200 || !sim_starts(json_string_value(json_array_get(response, 0)), method);
    client->reply = is_error ? text_of(answer) : "";
    if ((status == 400 && strstr(client->reply, "maxConcurrentRequests") == NULL) ||
        strstr(client->reply, "invalidArguments") != NULL) {
        sim_violation("request-misunderstood", 0, "JMAP %s: %s", method, client->reply);
    }
    return is_error ? NULL : json_array_get(response, 1);
}

static enum sim_outcome log_in(struct sim_client *client)
{
    const struct sim_event *login = client->login;
    json_t *session;
    client->authorization = sim_printf(
        "Basic %s",
        sim_base64(ph_bytes_str(sim_printf("%s:%s", sim_address(login->name), login->source->secret))));
    if (sim_is_token(login->source)) {
        client->authorization = sim_printf("Bearer %s", login->source->secret);
    }
    const unsigned status =
        sim_http(login->server, "GET", "/jmap/session", client->authorization, NULL, &session);
    if (status == 200 && sim_is_token(login->source)) {
        client->login->name = sim_name_in(session, "username"); /* the server chooses the account */
    }
    client->account = ph_json_text(json_object_get(session, "primaryAccounts"), "urn:ietf:params:jmap:mail");
    client->reply = status == 200 ? "" : text_of(session);
    return status == 200 && client->account != NULL ? SIM_DONE : status == 401 ? SIM_REFUSED : SIM_UNKNOWN;
}

static enum sim_outcome list_folders(struct sim_client *client)
{
    const json_t *found = json_object_get(
        sim_jmap_call(client, "Mailbox/get", "'properties':['name','role','parentId','totalEmails']"),
        "list");
    for (size_t i = 0; i < json_array_size(found); i++) {
        const json_t *one = json_array_get(found, i);
        const char *name =
            sim_starts(ph_json_text(one, "role"), "inbox") ? "INBOX" : ph_json_text(one, "name");
        ph_array_push(&client->folders,
                      (struct sim_folder){name, ph_json_text(one, "id"), ph_json_number(one, "totalEmails")});
    }
    return found != NULL ? SIM_DONE : SIM_UNKNOWN;
}

static unsigned flags_of(const json_t *email)
{
    unsigned flags = 0;
    for (unsigned i = 0; i < SIM_FLAG_COUNT; i++) {
        flags |= ph_json_flag(json_object_get(email, "keywords"), sim_flags[i].jmap) ? 1U << i : 0;
    }
    return flags;
}

static enum sim_outcome list(struct sim_client *client, struct sim_event *listing)
{
    const struct sim_folder *folder = sim_client_folder(client, listing->folder);
    if (folder == NULL) {
        client->reply = "no such folder";
        return SIM_REFUSED;
    }
    const json_t *ids = json_object_get(
        sim_jmap_call(client, "Email/query", sim_printf("'filter':{'inMailbox':'%s'}", folder->id)), "ids");
    const json_t *found =
        json_array_size(ids) == 0
            ? ids
            : json_object_get(
                  sim_jmap_call(
                      client, "Email/get",
                      sim_printf("'properties':['subject','keywords','inReplyTo'],'ids':%s", text_of(ids))),
                  "list");
    for (size_t i = 0; i < json_array_size(found); i++) {
        const json_t *email = json_array_get(found, i);
        struct sim_item item = sim_identify_subject(ph_json_text(email, "subject"));
        const char *answered = json_string_value(json_array_get(json_object_get(email, "inReplyTo"), 0));
        if (item.is_notice && sim_starts(answered, "m")) {
            item.message = (unsigned)strtoul(answered + 1, NULL, 10);
        }
        item.id = ph_json_text(email, "id");
        item.flags = flags_of(email);
        ph_array_push(&listing->items, item);
    }
    return found != NULL ? SIM_DONE : SIM_UNKNOWN;
}

enum sim_outcome sim_jmap_set(struct sim_client *client, const char *method, const char *arguments)
{
    static const char *const failures[] = {"notCreated", "notUpdated", "notDestroyed"};
    json_t *response = sim_jmap_call(client, method, arguments);
    client->created = ph_json_text(json_object_get(json_object_get(response, "created"), "new"), "id");
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        json_t *errors = json_object_get(response, failures[i]);
        if (json_object_size(errors) > 0) {
            client->reply = text_of(errors);
            const bool is_partial = json_object_size(json_object_get(response, "updated")) > 0 ||
                                    json_array_size(json_object_get(response, "destroyed")) > 0;
            return is_partial || strstr(client->reply, "\"type\":\"server") != NULL ? SIM_UNKNOWN
                                                                                    : SIM_REFUSED;
        }
    }
    return response != NULL ? SIM_DONE : SIM_UNKNOWN;
}

static enum sim_outcome update(struct sim_client *client, const char *method, const char *id,
                               const char *patch)
{
    return sim_jmap_set(client, method, sim_printf("'update':{'%s':{%s}}", id, patch));
}

/* Applies PATCH to each message of WHAT, or destroys them if it is NULL. */
static enum sim_outcome change_each(struct sim_client *client, const struct sim_change *what,
                                    const char *patch)
{
    const char *list = "";
    for (size_t i = 0; i <= what->more; i++) {
        list =
            sim_printf("%s,'%s'%s", list, what->item[i].id, patch != NULL ? sim_printf(":{%s}", patch) : "");
    }
    return sim_jmap_set(client, "Email/set",
                        patch != NULL ? sim_printf("'update':{%s}", list + 1)
                                      : sim_printf("'destroy':[%s]", list + 1));
}

static enum sim_outcome add(struct sim_client *client, const char *folder_id, unsigned message)
{
    struct ph_buf lines = PH_BUF(SIZE_MAX);
    for (const char *at = strstr(sim_message_text(message), "\r\n\r\n") + 4; *at != '\0';
         at = strchr(at, '\n') + 1) {
        ph_buf_printf(&lines, "%.*s\\n", (int)strcspn(at, "\r"), at);
    }
    const char *arguments = sim_printf(
        "'create':{'new':{'mailboxIds':{'%s':true},'subject':'mail %u','messageId':['m%u@" SIM_OUTSIDE_DOMAIN
        "'],"
        "'from':[{'email':'%s'}],'textBody':[{'partId':'1','type':'text/plain'}],"
        "'bodyValues':{'1':{'value':'%s'}}}}",
        folder_id, message, message, sim_address(client->login->name), ph_buf_cstr(&lines));
    ph_buf_fini(&lines);
    return sim_jmap_set(client, "Email/set", arguments);
}

static enum sim_outcome change(struct sim_client *client, const struct sim_change *what)
{
    const struct sim_folder *folder = sim_client_folder(client, what->folder);
    const struct sim_folder *target = what->kind == SIM_MOVE || what->kind == SIM_DUPLICATE
                                          ? sim_client_folder(client, what->target)
                                          : folder;
    if (what->kind == SIM_CREATE) {
        return sim_jmap_set(client, "Mailbox/set",
                            sim_printf("'create':{'new':{'name':'%s'}}", what->folder));
    }
    if (folder == NULL || target == NULL) {
        client->reply = "no such folder";
        return SIM_REFUSED;
    }
    switch (what->kind) {
    case SIM_RENAME:
        return update(client, "Mailbox/set", folder->id, sim_printf("'name':'%s'", what->target));
    case SIM_DESTROY:
        return sim_jmap_set(client, "Mailbox/set",
                            sim_printf("'onDestroyRemoveEmails':true,'destroy':['%s']", folder->id));
    case SIM_ADD: return add(client, folder->id, what->item->message);
    case SIM_EXPUNGE: return change_each(client, what, NULL);
    case SIM_MOVE:
        return change_each(client, what,
                           sim_printf("'mailboxIds/%s':null,'mailboxIds/%s':true", folder->id, target->id));
    case SIM_DUPLICATE: return change_each(client, what, sim_printf("'mailboxIds/%s':true", target->id));
    default:
        return change_each(client, what,
                           sim_printf("'keywords/%s':%s", sim_flags[what->flag].jmap,
                                      what->kind == SIM_FLAG ? "true" : "null"));
    }
}

/* IDS is a JSON array. */
static json_t *fetch_into(struct sim_client *client, struct sim_cache *cache, const char *ids)
{
    json_t *response = sim_jmap_call(client, "Email/get",
                                     sim_printf("'properties':['keywords','mailboxIds'],'ids':%s", ids));
    const json_t *found = json_object_get(response, "list");
    const json_t *missing = json_object_get(response, "notFound");
    for (size_t i = 0; i < json_array_size(found); i++) {
        const json_t *email = json_array_get(found, i);
        json_object_set_new(cache->messages, ph_json_text(email, "id"),
                            json_string(json_dumps(email, JSON_COMPACT | JSON_SORT_KEYS)));
    }
    for (size_t i = 0; i < json_array_size(missing); i++) {
        json_object_del(cache->messages, json_string_value(json_array_get(missing, i)));
    }
    return response;
}

/* Returns SIM_REFUSED if the cache must be filled anew. */
static enum sim_outcome follow_changes(struct sim_client *client, struct sim_cache *cache)
{
    while (cache->state != NULL) {
        json_t *changes =
            sim_jmap_call(client, "Email/changes",
                          sim_printf("'sinceState':'%s','maxChanges':%d", cache->state, CHANGES_MAX));
        if (changes == NULL && strstr(client->reply, "cannotCalculateChanges") != NULL) {
            break;
        }
        json_t *ids = json_object_get(changes, "created");
        const json_t *destroyed = json_object_get(changes, "destroyed");
        for (size_t i = 0; i < json_array_size(destroyed); i++) {
            json_object_del(cache->messages, json_string_value(json_array_get(destroyed, i)));
        }
        if (changes == NULL || json_array_extend(ids, json_object_get(changes, "updated")) != 0 ||
            (json_array_size(ids) > 0 && fetch_into(client, cache, text_of(ids)) == NULL)) {
            return SIM_UNKNOWN;
        }
        cache->state = ph_json_text(changes, "newState");
        if (!ph_json_flag(changes, "hasMoreChanges")) {
            sim_reach("jmap-changes");
            return SIM_DONE;
        }
    }
    return SIM_REFUSED;
}

static enum sim_outcome synchronize(struct sim_client *client, struct sim_cache *cache)
{
    const enum sim_outcome outcome = follow_changes(client, cache);
    if (outcome != SIM_REFUSED) {
        return outcome;
    }
    json_object_clear(cache->messages);
    cache->state = ph_json_text(fetch_into(client, cache, "[]"), "state");
    const json_t *ids = cache->state != NULL
                            ? json_object_get(sim_jmap_call(client, "Email/query", "'filter':null"), "ids")
                            : NULL;
    const char *state = ids != NULL ? ph_json_text(fetch_into(client, cache, text_of(ids)), "state") : NULL;
    /* Email/changes omits a message that came and went (RFC 8620, 5.2), so the cache must not stay ahead of its state. */
    return state != NULL && (strcmp(state, cache->state) == 0 || follow_changes(client, cache) != SIM_UNKNOWN)
               ? SIM_DONE
               : SIM_UNKNOWN;
}

static void forget(struct sim_client *client)
{
    client->authorization = NULL;
}

const struct sim_protocol sim_jmap = {"jmap", log_in, list_folders, list, change, forget, synchronize};
