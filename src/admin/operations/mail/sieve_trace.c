/* SPDX-License-Identifier: Apache-2.0 */
/* `sieve test`: runs a script on one message and reports its steps and actions. */
#include "admin/operations/mail/sieve-private.h"
#include "base/local.h"
#include "delivery/trace.h"
#include "mime/address.h"

enum { MEMORY_BYTES = 1 << 20, STEPS_MAX = 20000 };

/* ---- The message ---- */

void ph_op_message_init(struct ph_operation *op, struct ph_op_message *message)
{
    *message = (struct ph_op_message){0};
    ph_spool_init(&message->spool, ph_arena_printf(&op->arena, "%s/spool", op->admin->data_dir), MEMORY_BYTES,
                  UINT64_C(1) << 32);
}

int ph_op_message_write(void *ctx, struct ph_bytes lines, struct ph_error *err)
{
    struct ph_op_message *message = ctx;
    ph_header_end_feed(&message->header_end, lines);
    return ph_spool_write(&message->spool, lines, err);
}

/* Finds the first address of the field NAME. It is empty for "<>". */
static bool find_address(struct ph_bytes header, const char *name, struct ph_arena *arena,
                         struct ph_bytes *out_address)
{
    struct ph_bytes value;
    struct ph_mime_address address;
    if (!ph_header_find(header, ph_bytes_str(name), &value)) {
        return false;
    }
    struct ph_mime_address_reader reader = ph_mime_addresses(value);
    *out_address = PH_BYTES("");
    if (ph_mime_address_next(&reader, arena, &address) && address.kind == PH_MIME_ADDRESS_MAILBOX) {
        *out_address = ph_bytes_str(ph_arena_printf(arena, "%s%s%s", ph_arena_strdup(arena, address.mailbox),
                                                    address.host.len > 0 ? "@" : "",
                                                    ph_arena_strdup(arena, address.host)));
    }
    return true;
}

/* Takes the recipients from the X-Original-To fields of the last delivery, which are above its Received field. */
static void find_original_recipients(struct ph_bytes header, struct ph_arena *arena,
                                     struct ph_filter_message *message)
{
    struct ph_bytes found[PH_ORIGINAL_TO_MAX];
    struct ph_header_field field;
    size_t count = 0;
    const struct ph_bytes names[] = {PH_BYTES("X-Original-To"), PH_BYTES("Received")};
    while (count < PH_ORIGINAL_TO_MAX && ph_header_next_of(&header, names, 2, &field) &&
           ph_header_is(&field, names[0])) {
        found[count++] = ph_trace_read_delivered_to(field.value);
    }
    if (count > 0) {
        const struct ph_bytes *kept = ph_arena_copy(arena, found, count * sizeof *found);
        message->recipient = kept[0];
        message->other_recipients = (struct ph_sieve_strings){kept + 1, count - 1};
    }
}

int ph_op_message_describe(struct ph_op_message *message, struct ph_arena *arena,
                           struct ph_filter_message *out_message, struct ph_error *err)
{
    const size_t len =
        (size_t)(message->header_end.is_found ? message->header_end.offset : message->spool.size);
    uint8_t *copy = ph_arena_alloc(arena, len + 1);
    const struct ph_bytes header = ph_bytes_of(copy, len);
    *out_message = (struct ph_filter_message){
        .spool = &message->spool, .header_bytes = len, .header = header, .sender = PH_BYTES("")};
    PH_TRY(len == 0 ? PH_OK : ph_spool_read(&message->spool, 0, copy, len, err));
    (void)(find_address(header, "Return-Path", arena, &out_message->sender) ||
           find_address(header, "Sender", arena, &out_message->sender) ||
           find_address(header, "From", arena, &out_message->sender));
    (void)find_address(header, "Delivered-To", arena, &out_message->recipient);
    find_original_recipients(header, arena, out_message);
    return PH_OK;
}

/* Replaces *ADDRESS with the argument KEY, without angle brackets, if there is one. */
static int take_address(struct ph_operation *op, const char *key, struct ph_bytes *address)
{
    PH_TRY(ph_op_text_or(op, key, *address, address));
    if (address->len >= 2 && address->ptr[0] == '<' && address->ptr[address->len - 1] == '>') {
        *address = ph_bytes_of(address->ptr + 1, address->len - 2);
    }
    return PH_OK;
}

/* ---- The report ---- */

struct steps {
    json_t *list;
    json_int_t omitted;
};

static json_t *text_of(const char *text)
{
    return ph_op_string(ph_bytes_str(text));
}

static void add_step(void *context, const char *script_name, unsigned line, unsigned depth, const char *text)
{
    struct steps *steps = context;
    if (json_array_size(steps->list) == STEPS_MAX) {
        steps->omitted++;
        return;
    }
    json_array_append_new(steps->list,
                          json_pack("{s:o, s:I, s:I, s:o}", "script", text_of(script_name), "line",
                                    (json_int_t)line, "depth", (json_int_t)depth, "text", text_of(text)));
}

static json_t *list_of(struct ph_sieve_strings strings)
{
    json_t *list = json_array();
    for (size_t i = 0; i < strings.count; i++) {
        json_array_append_new(list, ph_op_string(strings.items[i]));
    }
    return list;
}

static json_t *optional(struct ph_bytes text)
{
    return text.ptr == NULL ? json_null() : ph_op_string(text);
}

static json_t *describe_arguments(const struct ph_sieve_action *action)
{
    switch (action->kind) {
    case PH_SIEVE_KEEP:
    case PH_SIEVE_FILEINTO:
        return json_pack("{s:s, s:o, s:o, s:b}", "action",
                         action->kind == PH_SIEVE_KEEP ? "keep" : "fileinto", "mailbox",
                         ph_op_string(action->store.mailbox), "flags", list_of(action->store.flags),
                         "implicit", action->store.is_implicit);
    case PH_SIEVE_REDIRECT:
        return json_pack("{s:s, s:o}", "action", "redirect", "address",
                         ph_op_string(action->redirect.address));
    case PH_SIEVE_REJECT:
        return json_pack("{s:s, s:o}", "action", action->reject.is_ereject ? "ereject" : "reject", "reason",
                         ph_op_string(action->reject.reason));
    case PH_SIEVE_VACATION:
        return json_pack("{s:s, s:o, s:o, s:o, s:I}", "action", "vacation", "reason",
                         ph_op_string(action->vacation.reason), "subject", optional(action->vacation.subject),
                         "from", optional(action->vacation.from), "seconds",
                         (json_int_t)action->vacation.seconds);
    case PH_SIEVE_NOTIFY:
        return json_pack("{s:s, s:o, s:o}", "action", "notify", "to", list_of(action->notify.to), "subject",
                         optional(action->notify.subject));
    case PH_SIEVE_TRACK_DUPLICATE: break;
    }
    return json_pack("{s:s}", "action", "track-duplicate");
}

static int add_action(struct ph_operation *op, struct ph_filter *filter, const struct ph_sieve_action *action,
                      json_t *list)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    json_t *item = describe_arguments(action);
    ph_sieve_action_describe(action, &text);
    json_object_set_new(item, "line", json_integer(action->line));
    json_object_set_new(item, "text", ph_op_string(ph_buf_view(&text)));
    ph_buf_fini(&text);
    if (action->header.ptr != NULL) {
        json_object_set_new(item, "header", ph_op_string(action->header));
    }
    json_array_append_new(list, item);
    if (action->kind != PH_SIEVE_FILEINTO) {
        return PH_OK;
    }
    struct ph_folder_place place;
    struct ph_error err = {0};
    const int result = ph_filter_find_mailbox(filter, action, &op->arena, &place, &err);
    if (result == PH_ENOTFOUND) {
        json_object_set_new(item, "warning",
                            text_of(ph_arena_printf(&op->arena, "%s; a delivery would use INBOX", err.text)));
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(op->err, result, "%s", err.text);
}

bool ph_op_is_discarded(const struct ph_filter_result *result)
{
    for (size_t i = 0; i < result->count; i++) {
        const enum ph_sieve_action_kind kind = result->actions[i].kind;
        if (kind == PH_SIEVE_KEEP || kind == PH_SIEVE_FILEINTO || kind == PH_SIEVE_REDIRECT ||
            kind == PH_SIEVE_REJECT) {
            return false;
        }
    }
    return result->error == NULL;
}

static int trace(struct ph_operation *op, struct ph_id user, const struct ph_op_script *script,
                 struct ph_filter_message *message)
{
    const json_t *arguments = op->request->arguments;
    const bool is_delivery =
        json_object_get(arguments, "name") == NULL && json_object_get(arguments, "script_bytes") == NULL;
    struct ph_filter *filter = ph_filter_new(op->admin->deliveries, user);
    struct ph_filter_result outcome = {0};
    struct steps steps = {.list = json_array()};
    json_t *actions = json_array();
    message->is_dry_run = true;
    message->trace = add_step;
    message->trace_context = &steps;
    const struct ph_op_script active = {.name = script->name};
    int result = ph_op_run_script(op, user, filter, is_delivery ? &active : script, message, &outcome);
    message->trace_context = NULL;
    for (size_t i = 0; result == PH_OK && i < outcome.count; i++) {
        result = add_action(op, filter, &outcome.actions[i], actions);
    }
    if (ph_op_is_discarded(&outcome)) {
        json_array_append_new(actions, json_pack("{s:s, s:s}", "action", "discard", "text", "discard"));
    }
    json_object_update_new(op->result,
                           json_pack("{s:o, s:o, s:I, s:o, s:o}", "script", text_of(script->name), "trace",
                                     steps.list, "omitted_steps", steps.omitted, "actions", actions, "error",
                                     outcome.error == NULL ? json_null() : text_of(outcome.error)));
    ph_filter_free(&filter);
    return result;
}

int ph_op_sieve_test(struct ph_operation *op)
{
    struct ph_op_script script = {0};
    struct ph_op_message file;
    struct ph_filter_message message = {0};
    struct ph_id user = {0};
    ph_op_message_init(op, &file);
    int result = ph_op_user(op, &user);
    result = result == PH_OK ? ph_op_script_load(op, user, &script) : result;
    result =
        result == PH_OK ? ph_op_read_message(op, script.content_bytes, ph_op_message_write, &file) : result;
    if (result == PH_OK && file.spool.size == 0) {
        result = ph_fail(op->err, PH_EINVALID, "expected a message, found nothing");
    }
    result = result == PH_OK ? ph_op_message_describe(&file, &op->arena, &message, op->err) : result;
    result = result == PH_OK ? take_address(op, "sender", &message.sender) : result;
    result = result == PH_OK ? take_address(op, "recipient", &message.recipient) : result;
    if (json_object_get(op->request->arguments, "recipient") != NULL) {
        message.other_recipients.count = 0;
    }
    result = result == PH_OK ? trace(op, user, &script, &message) : result;
    ph_spool_fini(&file.spool);
    ph_sieve_script_unref(&script.compiled);
    return result;
}
