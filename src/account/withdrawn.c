/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each note is a partition of its own, so that none grows on Cassandra. Its value has three lines: the time, and the user and the domain
 * of its cause. A value with only the time is that of a note which was stored under names, and has no cause.
 * In a note from another store, the first line also has the time of its recovery.
 *
 * The first id of an address has the text of that address. Any other id is listed under each address at which it had a note or a rename.
 */
#include "account/withdrawn.h"

#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/mapping/holders.h"
#include "account/mapping/planned.h"
#include "account/records.h"
#include "base/array.h"
#include "base/local.h"

#include <inttypes.h>
#include <xxhash.h>

#define KEY PH_BYTES("/time")
#define HOLDER_PREFIX "/holder/"

enum { DOMAINS_MAX = 16 }; /* the names that one domain has had */

static _Thread_local struct ph_withdrawal_cause thread_cause;

int ph_kind_of_mapping(enum ph_mapping_type type)
{
    static const int kinds[] = {[PH_MAPPING_ALIAS] = PH_RECORD_ALIASES,
                                [PH_MAPPING_GROUP] = PH_RECORD_GROUPS,
                                [PH_MAPPING_FORWARD] = PH_RECORD_FORWARDS};
    return kinds[type];
}

static struct ph_id owner_of(const struct ph_granted *granted, struct ph_arena *arena)
{
    const char *text =
        ph_arena_printf(arena, "%s\n%s\n%s%s%s", ph_record_kind(granted->kind)->name,
                        ph_arena_strdup(arena, granted->subject), ph_arena_strdup(arena, granted->key),
                        granted->value.len > 0 ? "\n" : "", ph_arena_strdup(arena, granted->value));
    return ph_id_stored(
        ph_bytes_str(ph_arena_printf(arena, "%016" PRIx64, (uint64_t)XXH3_64bits(text, strlen(text)))));
}

static struct ph_id holders_of(struct ph_bytes address, struct ph_arena *arena)
{
    return owner_of(&(struct ph_granted){PH_ACCOUNT_ADDRESS, address}, arena);
}

/* Returns the length of the local part of an address or an id, or 0 if TEXT is none. */
static size_t local_length(struct ph_bytes text)
{
    const size_t rest = ph_domain_of(text).len;
    return rest == 0 ? 0 : text.len - rest - 1;
}

/* Returns the subaddress of NAME with its separator, or nothing. */
static struct ph_bytes split(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                             struct ph_bytes *out_base)
{
    *out_base = ph_address_base(name, ph_accounts_options(accounts)->subaddress_separator, arena);
    return ph_bytes_from(ph_bytes_first(name, local_length(name)), local_length(*out_base));
}

static struct ph_bytes with_subaddress(struct ph_id id, struct ph_bytes subaddress, struct ph_arena *arena)
{
    const int length = (int)local_length(id.text);
    const char *text = ph_arena_strdup(arena, id.text);
    return ph_bytes_str(
        ph_arena_printf(arena, "%.*s%s%s", length, text, ph_arena_strdup(arena, subaddress), text + length));
}

/* ---- Writing ---- */

static void plan_holder(struct ph_accounts *accounts, struct ph_id id, struct ph_plan *plan,
                        struct ph_arena *arena)
{
    const struct ph_bytes address = ph_user_name(accounts, id);
    if (!ph_bytes_eq(address, id.text)) {
        const char *key = ph_arena_printf(arena, HOLDER_PREFIX "%s", ph_arena_strdup(arena, id.text));
        ph_record_put(plan, PH_RECORD_WITHDRAWN, holders_of(address, arena), ph_bytes_str(key),
                      PH_BYTES("1"));
    }
}

int ph_withdrawn_note_holder(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    plan_holder(accounts, id, &plan, &arena);
    return plan.count == 0 ? PH_OK : ph_db_apply(ph_accounts_db(accounts), &plan, err);
}

/* Replaces the address *NAME by its id. A subaddress follows its user, unless it has been renamed itself. */
static void resolve(struct ph_accounts *accounts, struct ph_bytes *name, struct ph_plan *plan,
                    struct ph_arena *arena)
{
    if (local_length(*name) == 0) {
        return;
    }
    struct ph_bytes base = *name;
    const bool is_renamed = ph_id_is_renamed(ph_accounts_states(accounts), ph_user_id(accounts, *name));
    const struct ph_bytes subaddress = is_renamed ? PH_BYTES("") : split(accounts, *name, arena, &base);
    const struct ph_id id = ph_user_id(accounts, base);
    plan_holder(accounts, id, plan, arena);
    *name = with_subaddress(id, subaddress, arena);
}

int ph_withdrawn_note(struct ph_accounts *accounts, const struct ph_granted *granted, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const uint64_t at_us = granted->withdrawn_us != 0
                               ? granted->withdrawn_us
                               : ph_account_states_now_us(ph_accounts_states(accounts));
    struct ph_granted stored = *granted;
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    if (granted->kind != PH_RECORD_ALIASES || granted->key.len > 0) {
        resolve(accounts, &stored.subject, &plan, &arena);
        resolve(accounts, &stored.key, &plan, &arena);
        resolve(accounts, &stored.value, &plan, &arena);
    }
    /* One note stands for the shares of all folders, so a cause must not excuse an earlier revocation. */
    uint64_t earlier_us = 0;
    if (granted->kind == PH_RECORD_SHARES &&
        (ph_id_is_set(thread_cause.user) || thread_cause.domain.len > 0)) {
        PH_TRY(ph_withdrawn_get(accounts, &stored, &earlier_us, err));
    }
    const char *value =
        ph_arena_printf(&arena, "%" PRIu64 "\n%s\n%s", at_us, ph_arena_strdup(&arena, thread_cause.user.text),
                        ph_arena_strdup(&arena, thread_cause.domain));
    ph_record_put(&plan, PH_RECORD_WITHDRAWN, owner_of(&stored, &arena), KEY, ph_bytes_str(value));
    return earlier_us > 0 ? PH_OK : ph_db_apply(ph_accounts_db(accounts), &plan, err);
}

int ph_withdrawn_note_mapping(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                              struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mapping canonical;
    if (ph_mapping_canonical(mapping, &arena, &canonical, NULL) != PH_OK) {
        return PH_OK; /* no file can name it */
    }
    const struct ph_granted granted = {ph_kind_of_mapping(mapping->type), canonical.source, canonical.target};
    return ph_withdrawn_note(accounts, &granted, err);
}

struct ph_bytes ph_withdrawn_recovered(struct ph_accounts *accounts, struct ph_bytes key,
                                       struct ph_bytes value, struct ph_arena *arena)
{
    const size_t end = ph_bytes_find(value, '\n');
    struct ph_bytes times = ph_bytes_first(value, end);
    return !ph_bytes_eq(key, KEY)
               ? value
               : ph_bytes_str(ph_arena_printf(arena, "%s %" PRIu64 "%s",
                                              ph_arena_strdup(arena, ph_bytes_next_word(&times)),
                                              ph_account_states_now_us(ph_accounts_states(accounts)),
                                              ph_arena_strdup(arena, ph_bytes_from(value, end))));
}

struct ph_withdrawal_cause ph_withdrawn_begin_cause(struct ph_withdrawal_cause cause)
{
    const struct ph_withdrawal_cause outer = thread_cause;
    thread_cause.user = ph_id_is_set(cause.user) ? cause.user : outer.user;
    thread_cause.domain = cause.domain.len > 0 ? cause.domain : outer.domain;
    return outer;
}

void ph_withdrawn_end_cause(const struct ph_withdrawal_cause *outer)
{
    thread_cause = *outer;
}

/* ---- What a name may mean ---- */

struct meaning {
    struct ph_bytes text;
    uint64_t until_us; /* the rename after which its domain was no longer that of the name */
    bool is_other;     /* it was renamed, and the address has another holder */
};

struct meanings {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    PH_ARRAY(struct meaning) list;
    /* These describe the address whose holders are being added: */
    struct ph_bytes address;
    struct ph_bytes subaddress;
    uint64_t until_us;
};

static void meanings_fini(struct meanings *meanings)
{
    ph_array_fini(&meanings->list);
}

static bool has_meaning(const struct meaning *list, size_t count, struct ph_bytes text)
{
    while (count > 0 && !ph_bytes_eq(list[count - 1].text, text)) {
        count--;
    }
    return count > 0;
}

static void add_holder(struct meanings *m, struct ph_id id, bool may_be_other)
{
    const struct meaning one = {with_subaddress(id, m->subaddress, m->arena), m->until_us,
                                may_be_other && !ph_bytes_eq(ph_user_name(m->accounts, id), m->address)};
    if (!has_meaning(m->list.items, m->list.count, one.text)) {
        ph_array_push(&m->list, one);
    }
}

static int add_listed(const struct ph_record_entry *entry, void *ctx)
{
    add_holder(ctx, ph_id_stored(ph_bytes_from(entry->key, strlen(HOLDER_PREFIX))), true);
    return PH_OK;
}

static int add_holders(struct meanings *m, struct ph_error *err)
{
    const struct ph_address_row row = ph_address_row(ph_accounts_states(m->accounts), m->address);
    add_holder(m, row.id, false);
    if (ph_id_is_set(row.previous)) {
        add_holder(m, row.previous, false);
    }
    add_holder(m, ph_id_stored(m->address), true);
    return row.since_us == 0 ? PH_OK
                             : ph_records_list(ph_accounts_db(m->accounts), PH_RECORD_WITHDRAWN,
                                               holders_of(m->address, m->arena), PH_BYTES(HOLDER_PREFIX),
                                               add_listed, m, err);
}

/* Lists DOMAIN, the names that it has got by renames in this tenure, and the names that all those had before. */
static size_t list_domains(const struct meanings *m, struct ph_bytes domain, struct meaning *out)
{
    struct ph_account_states *states = ph_accounts_states(m->accounts);
    size_t count = 0;
    while (count < DOMAINS_MAX && !has_meaning(out, count, domain)) {
        const struct ph_domain_rename *last = ph_domain_last_rename(states, domain, m->arena);
        out[count++] = (struct meaning){domain, UINT64_MAX};
        domain = last != NULL ? last->to : domain;
    }
    const struct ph_domain_rename *first = ph_domain_renames(states, m->arena);
    for (size_t i = 0; i < count; i++) {
        for (const struct ph_domain_rename *one = first; one != NULL && count < DOMAINS_MAX;
             one = one->next) {
            if (ph_bytes_eq(one->to, out[i].text) && one->at_us <= out[i].until_us &&
                !has_meaning(out, count, one->from)) {
                out[count++] = (struct meaning){one->from, one->at_us};
            }
        }
    }
    return count;
}

static int find_meanings(struct meanings *m, struct ph_bytes name, struct ph_error *err)
{
    const struct ph_bytes domain = ph_domain_of(name).len > 0 ? ph_domain_of(name) : name;
    const char *local = ph_arena_strdup(m->arena, ph_bytes_first(name, name.len - domain.len));
    struct meaning domains[DOMAINS_MAX];
    const size_t count = list_domains(m, domain, domains);
    for (size_t i = 0; i < count; i++) {
        m->address = ph_bytes_str(
            ph_arena_printf(m->arena, "%s%s", local, ph_arena_strdup(m->arena, domains[i].text)));
        m->subaddress = PH_BYTES("");
        m->until_us = domains[i].until_us;
        PH_TRY(add_holders(m, err));
        m->subaddress = split(m->accounts, m->address, m->arena, &m->address);
        PH_TRY(m->subaddress.len > 0 ? add_holders(m, err) : PH_OK);
    }
    return PH_OK;
}

int ph_withdrawn_list_renamed(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                              const char ***out_addresses, struct ph_error *err)
{
    PH_LOCAL(meanings_fini) struct meanings m = {accounts, arena};
    PH_TRY(find_meanings(&m, name, err));
    const char **next = ph_arena_zalloc(arena, (m.list.count + 1) * sizeof *next);
    *out_addresses = next;
    for (size_t i = 0; i < m.list.count; i++) {
        const struct ph_id id = ph_id_stored(m.list.items[i].text);
        const struct ph_bytes address = ph_user_name(accounts, id);
        const bool has_moved =
            !ph_bytes_eq(address, name) &&
            (m.list.items[i].until_us == UINT64_MAX || ph_id_is_renamed(ph_accounts_states(accounts), id));
        const int result = has_moved ? ph_user_check(accounts, id, err) : PH_ENOTFOUND;
        if (result != PH_ENOTFOUND) {
            PH_TRY(result);
            *next++ = ph_arena_strdup(arena, address);
        }
    }
    return PH_OK;
}

/* ---- Reading ---- */

struct note {
    uint64_t at_us; /* 0: there is none */
    bool is_by_id;
    struct ph_bytes user;
    struct ph_bytes domain;
    uint64_t recovered_us;
};

static int read_note(struct ph_accounts *accounts, const struct ph_granted *stored, struct ph_arena *arena,
                     struct note *out, struct ph_error *err)
{
    struct ph_bytes value = {0};
    PH_TRY(ph_record_get(ph_accounts_db(accounts), PH_RECORD_WITHDRAWN, owner_of(stored, arena), KEY, arena,
                         &value, err));
    const size_t end = ph_bytes_find(value, '\n');
    const struct ph_bytes cause = ph_bytes_from(value, end + 1);
    *out = (struct note){0, end < value.len, ph_bytes_first(cause, ph_bytes_find(cause, '\n')),
                         ph_bytes_from(cause, ph_bytes_find(cause, '\n') + 1)};
    struct ph_bytes times = ph_bytes_first(value, end);
    (void)ph_bytes_to_u64(ph_bytes_next_word(&times), &out->at_us);
    (void)ph_bytes_to_u64(ph_bytes_next_word(&times), &out->recovered_us);
    return PH_OK;
}

int ph_withdrawn_get(struct ph_accounts *accounts, const struct ph_granted *granted, uint64_t *out_us,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct note note = {0};
    const int result = read_note(accounts, granted, &arena, &note, err);
    *out_us = note.at_us;
    return result;
}

/* A source with a time knows who had each address, so the notes of a renamed holder are not its own. */
static bool is_about(const struct note *note, const struct meaning *meaning, uint64_t as_of_us)
{
    return (note->at_us > as_of_us || note->recovered_us > as_of_us) && note->at_us <= meaning->until_us &&
           !(as_of_us > 0 && note->is_by_id && meaning->is_other);
}

int ph_withdrawn_find(struct ph_accounts *accounts, const struct ph_granted *granted,
                      struct ph_bytes returning, bool *out_is_found, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(meanings_fini) struct meanings subjects = {accounts, &arena};
    PH_LOCAL(meanings_fini) struct meanings keys = {accounts, &arena};
    PH_LOCAL(meanings_fini) struct meanings values = {accounts, &arena};
    PH_LOCAL(meanings_fini) struct meanings causes = {accounts, &arena};
    PH_TRY(find_meanings(&subjects, granted->subject, err));
    PH_TRY(find_meanings(&keys, granted->key, err));
    PH_TRY(find_meanings(&values, granted->value, err));
    PH_TRY(returning.len > 0 ? find_meanings(&causes, returning, err) : PH_OK);
    *out_is_found = false;
    for (size_t i = 0; !*out_is_found && i < subjects.list.count * keys.list.count * values.list.count; i++) {
        const struct meaning *subject = &subjects.list.items[i % subjects.list.count];
        const struct meaning *key = &keys.list.items[i / subjects.list.count % keys.list.count];
        const struct meaning *value = &values.list.items[i / subjects.list.count / keys.list.count];
        const uint64_t as_of_us = granted->withdrawn_us;
        struct note note;
        PH_TRY(read_note(accounts,
                         &(struct ph_granted){granted->kind, subject->text, key->text, 0, value->text},
                         &arena, &note, err));
        *out_is_found = is_about(&note, subject, as_of_us) && is_about(&note, key, as_of_us) &&
                        is_about(&note, value, as_of_us) &&
                        !has_meaning(causes.list.items, causes.list.count, note.user) &&
                        !has_meaning(causes.list.items, causes.list.count, note.domain);
    }
    return PH_OK;
}
