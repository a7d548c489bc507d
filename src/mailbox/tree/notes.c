/* SPDX-License-Identifier: Apache-2.0 */
/* A key is "!", the kind, and the mailbox's id. */
#include "mailbox/tree/notes.h"

#include "account/records.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/tree/uses.h"

static struct ph_bytes key_of(enum ph_note_kind kind, const struct ph_uuid *mailbox, struct ph_arena *arena)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, id);
    return ph_bytes_str(ph_arena_printf(arena, "!%c%s", (char)kind, id));
}

void ph_note_put(struct ph_id user, const struct ph_note *note, struct ph_plan *plan)
{
    const struct ph_record_entry entry = {key_of(note->kind, &note->mailbox, plan->arena), note->value};
    ph_record_put(plan, PH_RECORD_USES, user, entry.key, entry.value);
}

void ph_note_moved(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *mailbox,
                   struct ph_plan *plan)
{
    const char *now_ms =
        ph_arena_printf(plan->arena, "%llu", (unsigned long long)(ph_real_us(mailboxes->clock) / 1000));
    ph_note_put(user, &(struct ph_note){PH_NOTE_MOVED, *mailbox, ph_bytes_str(now_ms)}, plan);
}

void ph_notes_remove(struct ph_id user, const struct ph_uuid *mailbox, struct ph_plan *plan)
{
    ph_record_remove(plan, PH_RECORD_USES, user, key_of(PH_NOTE_FORMER_RULE, mailbox, plan->arena));
    ph_record_remove(plan, PH_RECORD_USES, user, key_of(PH_NOTE_HORIZON, mailbox, plan->arena));
    ph_record_remove(plan, PH_RECORD_USES, user, key_of(PH_NOTE_MOVED, mailbox, plan->arena));
}

struct listing {
    void (*each)(const struct ph_note *note, void *ctx);
    void *ctx;
};

static int take(const struct ph_record_entry *entry, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_note note = {.value = entry->value};
    if (entry->key.len > 2 && ph_uuid_parse(ph_bytes_from(entry->key, 2), &note.mailbox) == PH_OK) {
        note.kind = entry->key.ptr[1];
        listing->each(&note, listing->ctx);
    }
    return 0;
}

int ph_notes_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                  void (*each)(const struct ph_note *note, void *ctx), void *ctx, struct ph_error *err)
{
    struct listing listing = {each, ctx};
    return ph_records_list(mailboxes->db, PH_RECORD_USES, user, PH_BYTES("!"), take, &listing, err);
}
