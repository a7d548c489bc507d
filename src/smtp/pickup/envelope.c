/* SPDX-License-Identifier: Apache-2.0 */
#include "smtp/pickup/envelope.h"

static const char FORMAT[] = "posthouse-1";

static void put_line(struct ph_buf *out, const char *key, const char *value)
{
    ph_buf_printf(out, "%s ", key);
    for (const char *at = value; *at != '\0'; at++) {
        ph_buf_byte(out, *at == '\r' || *at == '\n' ? ' ' : (uint8_t)*at);
    }
    ph_buf_byte(out, '\n');
}

void ph_pickup_envelope_put(struct ph_buf *out, const char *name, const struct ph_local_envelope *envelope)
{
    put_line(out, FORMAT, name);
    if (envelope->is_rewritten) {
        ph_buf_printf(out, "caller %llu %llu\n", (unsigned long long)envelope->caller_uid,
                      (unsigned long long)envelope->submitted_us);
    }
    put_line(out, "from", envelope->sender);
    put_line(out, "name", envelope->full_name);
    put_line(out, "mail", envelope->mail_parameters);
    put_line(out, "rcpt", envelope->rcpt_parameters);
    for (size_t i = 0; i < envelope->recipients.list.count; i++) {
        const struct ph_local_address *recipient = &envelope->recipients.list.items[i];
        put_line(out, recipient->is_account ? "account" : "to", recipient->text);
    }
    ph_buf_byte(out, '\n');
}

/* Takes the next line off *REST if it has KEY, and no CR or NUL. */
static bool take_line(struct ph_bytes *rest, const char *key, struct ph_arena *arena, const char **out_value)
{
    const size_t key_len = strlen(key);
    if (!ph_bytes_starts(*rest, ph_bytes_str(key)) ||
        !ph_bytes_starts(ph_bytes_from(*rest, key_len), PH_BYTES(" "))) {
        return false;
    }
    const size_t len = ph_bytes_find(*rest, '\n');
    const struct ph_bytes value = ph_bytes_from(ph_bytes_first(*rest, len), key_len + 1);
    if (len == rest->len || ph_bytes_find(value, '\r') < value.len ||
        ph_bytes_find(value, '\0') < value.len) {
        return false;
    }
    *out_value = ph_arena_strdup(arena, value);
    *rest = ph_bytes_from(*rest, len + 1);
    return true;
}

/* Accepts only the spelling that is written. */
static bool take_caller(struct ph_bytes *rest, struct ph_arena *arena, struct ph_local_envelope *envelope)
{
    const char *text = NULL;
    envelope->is_rewritten = take_line(rest, "caller", arena, &text);
    if (!envelope->is_rewritten) {
        return true;
    }
    struct ph_bytes words = ph_bytes_str(text);
    return ph_bytes_to_u64(ph_bytes_next_word(&words), &envelope->caller_uid) &&
           envelope->caller_uid <= UINT32_MAX &&
           ph_bytes_to_u64(ph_bytes_next_word(&words), &envelope->submitted_us) &&
           strcmp(text, ph_arena_printf(arena, "%llu %llu", (unsigned long long)envelope->caller_uid,
                                        (unsigned long long)envelope->submitted_us)) == 0;
}

static bool take_recipients(struct ph_bytes *rest, struct ph_arena *arena,
                            struct ph_local_addresses *recipients)
{
    while (!ph_bytes_starts(*rest, PH_BYTES("\n"))) {
        struct ph_local_address recipient = {0};
        recipient.is_account = take_line(rest, "account", arena, &recipient.text);
        if (!recipient.is_account && !take_line(rest, "to", arena, &recipient.text)) {
            return false;
        }
        ph_array_push(&recipients->list, recipient);
    }
    *rest = ph_bytes_from(*rest, 1);
    return recipients->list.count > 0;
}

int ph_pickup_envelope_parse(struct ph_bytes *rest, const char *name, struct ph_arena *arena,
                             struct ph_local_envelope *out_envelope, struct ph_error *err)
{
    const struct ph_bytes start = ph_bytes_first(*rest, PH_PICKUP_ENVELOPE_BYTES_MAX);
    struct ph_bytes text = start;
    const char *own_name = NULL;
    *out_envelope = (struct ph_local_envelope){0};
    if (!take_line(&text, FORMAT, arena, &own_name)) {
        return ph_fail(err, PH_EINVALID, "the file was not written by sendmail");
    }
    if (strcmp(own_name, name) != 0) {
        return ph_fail(err, PH_EINVALID, "the file was written under another name");
    }
    if (!take_caller(&text, arena, out_envelope) || !take_line(&text, "from", arena, &out_envelope->sender) ||
        !take_line(&text, "name", arena, &out_envelope->full_name) ||
        !take_line(&text, "mail", arena, &out_envelope->mail_parameters) ||
        !take_line(&text, "rcpt", arena, &out_envelope->rcpt_parameters) ||
        !take_recipients(&text, arena, &out_envelope->recipients)) {
        return ph_fail(err, PH_EINVALID, "the envelope is malformed or too large at byte %zu",
                       start.len - text.len);
    }
    *rest = ph_bytes_from(*rest, start.len - text.len);
    return PH_OK;
}
