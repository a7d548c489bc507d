/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_export.h"

#include <stdio.h>

#include "base/json.h"
#include "base/text/spelling.h"
#include "migrate/scripts.h"

struct export
{
    const struct ph_account_export_options *options;
    struct ph_account_export_counts *counts;
    struct ph_exporter *exporter;
    json_t *mailboxes; /* those to export, as the store names them */
    bool is_in_message;
    bool has_uids;     /* else its messages are counted from 1 */
    uint64_t messages; /* of the mailbox */
    uint64_t octets;
};

static void say_problem(const struct export *export, const char *where, const char *text)
{
    export->options->problem(export->options->ctx, where, text);
}

/* ---- Answers of the store ---- */

const char *ph_account_export_shown_name(const json_t *mailbox)
{
    return json_string_value(json_object_get(mailbox, "shown"));
}

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    struct export *export = ctx;
    const char *wanted = export->options->mailbox;
    const char *name = ph_account_export_shown_name(item);
    if (wanted == NULL || (name != NULL && ph_unicode_eq(ph_bytes_str(name), ph_bytes_str(wanted)))) {
        json_array_append(export->mailboxes, item);
        export->counts->expected += (uint64_t)json_integer_value(json_object_get(item, "messages"));
    }
    return PH_OK;
}

int ph_account_export_message(const json_t *item, struct ph_export_message *out_message, struct ph_error *err)
{
    *out_message = (struct ph_export_message){
        .uid = (uint64_t)ph_json_number(item, "uid"),
        .octets = (uint64_t)ph_json_number(item, "bytes"),
        .kept = {.flags = (unsigned)ph_json_number(item, "flags"),
                 .keywords = ph_json_bytes(item, "keywords"),
                 .uidl = ph_json_bytes(item, "uidl")},
        .internal_date_ms = ph_json_number(item, "date"),
        .save_date_ms = ph_json_number(item, "saved"),
    };
    return ph_uuid_parse(ph_json_bytes(item, "id"), &out_message->id) == PH_OK
               ? PH_OK
               : ph_fail(err, PH_EBUG, "the export response has no message id");
}

static int end_message(struct export *export, bool is_whole, struct ph_error *err)
{
    if (!export->is_in_message) {
        return PH_OK;
    }
    export->is_in_message = false;
    int result = ph_export_message_end(export->exporter, is_whole, err);
    export->messages += is_whole ? 1 : 0;
    export->counts->messages++;
    export->options->went_on(export->options->ctx, export->counts);
    return result;
}

static int take_message(void *ctx, json_t *item, struct ph_error *err)
{
    struct export *export = ctx;
    const char *error = json_string_value(json_object_get(item, "error"));
    if (json_is_true(json_object_get(item, "is_taken_back"))) {
        return end_message(export, false, err);
    }
    int result = end_message(export, true, err);
    if (result != PH_OK) {
        return result;
    }
    if (error != NULL) {
        char where[48];
        (void)snprintf(where, sizeof where, "message with UID %lld", ph_json_number(item, "uid"));
        say_problem(export, where, error);
        return PH_OK;
    }
    struct ph_export_message message;
    result = ph_account_export_message(item, &message, err);
    if (result != PH_OK) {
        return result;
    }
    message.uid = export->has_uids ? message.uid : export->messages + 1;
    result = ph_export_message(export->exporter, &message, err);
    export->is_in_message = result == PH_OK;
    return result;
}

/* To the store PH_ENOTFOUND says that the message is gone, not that a folder here is. */
static int failure_here(int result, struct ph_error *err)
{
    if (result == PH_ENOTFOUND) {
        err->code = PH_EUNAVAILABLE;
        return PH_EUNAVAILABLE;
    }
    return result;
}

static int take_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    struct export *export = ctx;
    export->octets += octets.len;
    export->counts->octets += octets.len;
    return export->is_in_message ? failure_here(ph_export_octets(export->exporter, octets, err), err)
                                 : ph_fail(err, PH_EBUG, "received message content outside a message");
}

static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    return failure_here(take_message(ctx, item, err), err);
}

/* ---- One mailbox ---- */

static int ask(const struct export *export, const char *operation, json_t *arguments,
               const struct ph_admin_sink *sink, json_t **out_answer, struct ph_error *err)
{
    return export->options->ask(export->options->ask_ctx, operation, arguments, NULL, sink, out_answer, err);
}

/* Like ask, but repeats a request that met damage with `salvage`. */
static int ask_or_salvage(struct export *export, const char *operation, json_t *arguments,
                          const struct ph_admin_sink *sink, json_t **out_answer, struct ph_error *err)
{
    json_auto_t *again = json_copy(arguments);
    const int result = ask(export, operation, arguments, sink, out_answer, err);
    if (result != PH_ECORRUPT || export->is_in_message) {
        return result;
    }
    if (export->exporter == NULL) { /* the list of mailboxes starts again */
        json_array_clear(export->mailboxes);
        export->counts->expected = 0;
    }
    json_decref(*out_answer);
    *out_answer = NULL;
    *err = (struct ph_error){0};
    json_object_set_new(again, "salvage", json_true());
    return ask(export, operation, json_incref(again), sink, out_answer, err);
}

static int export_messages(struct export *export, const json_t *mailbox, struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_item, take_octets};
    int64_t after = 0;
    bool has_more = true;
    bool is_damaged = false;
    int result = PH_OK;
    while (result == PH_OK && has_more) {
        json_t *answer = NULL;
        json_t *arguments = json_pack("{s:s, s:O, s:I}", "user", export->options->user, "mailbox",
                                      json_object_get(mailbox, "name"), "after", (json_int_t)after);
        result = ask_or_salvage(export, "export messages", arguments, &sink, &answer, err);
        if (result == PH_OK) {
            result = end_message(export, true, err);
        }
        if (!is_damaged && ph_json_text(answer, "damage") != NULL) {
            is_damaged = true;
            say_problem(export, ph_account_export_shown_name(mailbox), ph_json_text(answer, "damage"));
        }
        int64_t last = ph_json_number(answer, "last");
        has_more = json_is_true(json_object_get(answer, "more")) && last > after;
        after = last;
        json_decref(answer);
    }
    return result;
}

static int export_mailbox(struct export *export, const json_t *mailbox, struct ph_error *err)
{
    struct ph_bytes name = ph_json_bytes(mailbox, "name");
    const char *text = ph_account_export_shown_name(mailbox);
    struct ph_error trouble = {0};
    export->messages = 0;
    export->octets = 0;
    export->has_uids = json_is_true(json_object_get(mailbox, "has_uids"));
    /* Clients may know the mailbox from under another profile: other UIDs want another UIDVALIDITY. */
    const uint32_t known = (uint32_t)ph_json_number(mailbox, "uid_validity");
    const uint32_t uid_validity = export->has_uids ? known : known % UINT32_MAX + 1;
    const int64_t uid_next =
        export->has_uids ? ph_json_number(mailbox, "uid_next") : ph_json_number(mailbox, "messages") + 1;
    int result = ph_export_mailbox(export->exporter, name, uid_validity, (uint64_t)uid_next, &trouble);
    if (result == PH_EINVALID) {
        say_problem(export, text, trouble.text);
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = trouble;
        return result;
    }
    if (export->options->warning != NULL && export->options->format == PH_EXPORT_MAILDIR && name.len > 0 &&
        (name.ptr[0] == '~' || ph_bytes_find(name, '/') < name.len)) {
        export->options->warning(
            export->options->ctx, text,
            "exported, but Dovecot cannot open a folder whose name starts with \"~\" or contains a slash: "
            "rename the mailbox and export again");
    }
    if (json_is_true(json_object_get(mailbox, "subscribed"))) {
        ph_export_subscribe(export->exporter, name);
    }
    result = export_messages(export, mailbox, err);
    if (result == PH_ECORRUPT && !export->is_in_message) {
        say_problem(export, text, err->text);
        result = PH_OK;
    }
    if (result == PH_OK) {
        result = ph_export_mailbox_end(export->exporter, err);
    }
    export->options->mailbox_done(export->options->ctx, text, export->messages, export->octets);
    return result;
}

/* ---- Sieve scripts ---- */

static int take_script(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

static int take_script_text(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    struct ph_buf *text = ctx;
    ph_buf_bytes(text, piece);
    return text->has_overflowed ? ph_fail(err, PH_ELIMIT, "the script is too large") : PH_OK;
}

static int export_script(struct export *export, const json_t *script, struct ph_error *err)
{
    const char *name = json_string_value(json_object_get(script, "name"));
    struct ph_buf text = PH_BUF(PH_SOURCE_SCRIPT_BYTES_MAX);
    const struct ph_admin_sink sink = {&text, NULL, take_script_text};
    json_t *answer = NULL;
    int result =
        ask(export, "sieve get", json_pack("{s:s, s:s}", "user", export->options->user, "name", name), &sink,
            &answer, err);
    if (result == PH_OK) {
        result = ph_export_script(export->exporter, name, ph_buf_view(&text),
                                  json_is_true(json_object_get(script, "active")), err);
    } else if (result == PH_ENOTFOUND) {
        say_problem(export, "Sieve scripts", err->text); /* renamed or deleted since the listing */
        result = PH_OK;
    }
    json_decref(answer);
    ph_buf_fini(&text);
    return result;
}

static int export_scripts(struct export *export, struct ph_error *err)
{
    json_t *scripts = json_array();
    const struct ph_admin_sink sink = {scripts, take_script, NULL};
    json_t *answer = NULL;
    int result =
        ask(export, "sieve list", json_pack("{s:s}", "user", export->options->user), &sink, &answer, err);
    result = result == PH_ENOTFOUND ? PH_OK : result; /* the mail of a name without an account */
    for (size_t i = 0; result == PH_OK && i < json_array_size(scripts); i++) {
        result = export_script(export, json_array_get(scripts, i), err);
    }
    json_decref(answer);
    json_decref(scripts);
    return result;
}

/* ---- All of them ---- */

static int list_mailboxes(struct export *export, struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_mailbox, NULL};
    json_t *answer = NULL;
    json_t *arguments = json_pack("{s:s}", "user", export->options->user);
    if (arguments == NULL) {
        return ph_fail(err, PH_EINVALID, "the user name is not valid UTF-8");
    }
    int result = ask_or_salvage(export, "export mailboxes", arguments, &sink, &answer, err);
    if (ph_json_text(answer, "damage") != NULL) {
        say_problem(export, "mailboxes", ph_json_text(answer, "damage"));
        if (json_array_size(export->mailboxes) == 0) {
            result = ph_fail(err, PH_ECORRUPT, "cannot read the mailboxes of %.120s", export->options->user);
        }
    }
    json_decref(answer);
    if (result == PH_OK && json_array_size(export->mailboxes) == 0) {
        result =
            ph_fail(err, PH_ENOTFOUND, "no mailbox %.60s for user %.120s",
                    export->options->mailbox == NULL ? "" : export->options->mailbox, export->options->user);
    }
    return result;
}

int ph_account_export(const struct ph_account_export_options *options,
                      struct ph_account_export_counts *out_counts, struct ph_error *err)
{
    *out_counts = (struct ph_account_export_counts){0};
    struct export export = {.options = options, .counts = out_counts, .mailboxes = json_array()};
    int result = list_mailboxes(&export, err);
    if (result == PH_OK) {
        options->went_on(options->ctx, out_counts);
        result = ph_export_begin(options->format, options->path, &export.exporter, err);
    }
    size_t index;
    json_t *mailbox;
    json_array_foreach(export.mailboxes, index, mailbox)
    {
        if (result == PH_OK) {
            result = export_mailbox(&export, mailbox, err);
        }
    }
    if (result == PH_OK && options->format == PH_EXPORT_MAILDIR && options->mailbox == NULL) {
        result = export_scripts(&export, err);
        if (result == PH_ECORRUPT) {
            say_problem(&export, "Sieve scripts", err->text);
            result = PH_OK;
        }
    }
    if (result == PH_OK && ph_export_keywords_lost(export.exporter) > 0) {
        say_problem(&export, "keywords",
                    "a folder has more than 26 keywords, the most that a Maildir can store");
    }
    struct ph_error ignored = {0};
    int ended = ph_export_end(&export.exporter, result != PH_OK, result == PH_OK ? err : &ignored);
    json_decref(export.mailboxes);
    return result == PH_OK ? ended : result;
}
