/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger is bounded for each kind, so that many problems of one kind cannot hide the first of another. */
#include "admin/problems/mail_ledger.h"

#include "admin/problems/watch.h"
#include "base/future.h"
#include "base/json.h"
#include "base/local.h"
#include "base/utf8.h"

enum {
    SETTLE_CHECKS = 3,
    DAY_SECONDS = 86400,
    KIND_MAX = 100,  /* problems of one kind in a ledger */
    LISTED_MAX = 20, /* problems in each section of a digest */
    LINE_BYTES_MAX = 400,
};

enum change { NEW, WORSE, RESOLVED, UNCHANGED };

json_t *ph_ledger_new(void)
{
    return json_pack("{s:i, s:[], s:{}}", "tried_s", 0, "sent", "problems");
}

bool ph_ledger_is_empty(const json_t *ledger)
{
    return json_object_size(json_object_get(ledger, "problems")) == 0 &&
           json_array_size(json_object_get(ledger, "sent")) == 0;
}

int64_t ph_ledger_settle_seconds(unsigned check_seconds)
{
    return (int64_t)check_seconds * SETTLE_CHECKS;
}

static json_t *entries_of(const struct ph_ledger *ledger)
{
    return json_object_get(ledger->json, "problems");
}

static int64_t now_s(const struct ph_ledger *ledger)
{
    return (int64_t)(ledger->now_us / 1000000);
}

static bool is_recent(const struct ph_ledger *ledger, int64_t then_s, int64_t seconds)
{
    return ph_is_recent(then_s * 1000, now_s(ledger) * 1000, seconds * 1000);
}

static void set_number(json_t *object, const char *name, int64_t value)
{
    json_object_set_new(object, name, json_integer(value));
}

/* Appends TEXT as one line of bounded length. It can have the reply of a remote server, or a user's name. */
static void put_clean(struct ph_buf *out, struct ph_bytes text)
{
    for (struct ph_bytes rest = text; rest.len > 0;) {
        const struct ph_bytes from = rest;
        uint32_t code = 0;
        if (text.len - rest.len >= LINE_BYTES_MAX) {
            ph_buf_str(out, "...");
            return;
        }
        const bool is_plain = ph_utf8_next(&rest, &code) && code >= ' ' && (code < 0x7F || code > 0x9F);
        ph_buf_bytes(out, is_plain ? ph_bytes_first(from, from.len - rest.len) : PH_BYTES(" "));
    }
}

/* ---- Changes ---- */

static bool is_settled(const struct ph_ledger *ledger, const json_t *entry)
{
    return ledger->can_settle && !is_recent(ledger, ph_json_number(entry, "changed_s"),
                                            ph_ledger_settle_seconds(ledger->check_seconds));
}

static void set_severity(const struct ph_ledger *ledger, json_t *entry, const json_t *item)
{
    /* An event that happens again is a new fact. Repetitions may use half of the day's messages. */
    if (ph_json_number(item, "last_us") > ph_json_number(entry, "last_us") &&
        ph_problem_name_is_event(ph_json_bytes(item, "kind")) &&
        json_array_size(json_object_get(ledger->json, "sent")) * 2 < ledger->per_day) {
        set_number(entry, "last_us", ph_json_number(item, "last_us"));
        set_number(entry, "mailed", 0);
    }
    const json_int_t severity = item == NULL ? 0 : ph_problem_item_severity(item);
    if (severity != ph_json_number(entry, "severity")) {
        set_number(entry, "severity", severity);
        set_number(entry, "changed_s", now_s(ledger));
        if (item != NULL) {
            PH_LOCAL_BUF(text, 2 * LINE_BYTES_MAX);
            put_clean(&text, ph_json_bytes(item, "text"));
            json_object_set_new(entry, "text", ph_json_string(ph_buf_view(&text)));
        }
    } else if (severity > 0 && severity < ph_json_number(entry, "mailed") && is_settled(ledger, entry)) {
        set_number(entry, "mailed", severity); /* so that it is mailed if it gets worse again */
    }
}

/* Counts one more problem of the kind of PROBLEM in COUNTS, and returns their number. */
static json_int_t count_kind(json_t *counts, const json_t *problem)
{
    const char *kind = ph_json_text_or_empty(problem, "kind");
    set_number(counts, kind, ph_json_number(counts, kind) + 1);
    return ph_json_number(counts, kind);
}

void ph_ledger_update(const struct ph_ledger *ledger, bool is_partial)
{
    json_t *entries = entries_of(ledger);
    json_t *sent = json_object_get(ledger->json, "sent");
    json_auto_t *counts = json_object();
    for (size_t i = json_array_size(sent); i-- > 0;) {
        if (!is_recent(ledger, json_integer_value(json_array_get(sent, i)), DAY_SECONDS)) {
            json_array_remove(sent, i);
        }
    }
    for (void *at = json_object_iter(entries); at != NULL; at = json_object_iter_next(entries, at)) {
        const json_t *item = json_object_get(ledger->items, json_object_iter_key(at));
        (void)count_kind(counts, json_object_iter_value(at));
        if (item != NULL || !is_partial) {
            set_severity(ledger, json_object_iter_value(at), item);
        }
    }
    for (void *at = json_object_iter(ledger->items); at != NULL;
         at = json_object_iter_next(ledger->items, at)) {
        const json_t *item = json_object_iter_value(at);
        if (json_object_get(entries, json_object_iter_key(at)) == NULL &&
            count_kind(counts, item) <= KIND_MAX) {
            json_t *entry = json_pack(
                "{s:s, s:s, s:s, s:I, s:i}", "kind", ph_json_text_or_empty(item, "kind"), "domain",
                ph_json_text_or_empty(item, "domain"), "since", ph_json_text_or_empty(item, "since"),
                "seen_us", (json_int_t)ledger->now_us, "mailed", 0);
            set_severity(ledger, entry, item);
            json_object_set_new(entries, json_object_iter_key(at), entry);
        }
    }
}

static enum change change_of(const struct ph_ledger *ledger, const char *id)
{
    const json_t *entry = json_object_get(entries_of(ledger), id);
    const json_int_t severity = ph_json_number(entry, "severity");
    const json_int_t mailed = ph_json_number(entry, "mailed");
    if (severity > mailed && json_object_get(ledger->items, id) != NULL) {
        return mailed == 0 ? NEW : WORSE;
    }
    return entry != NULL && severity == 0 && is_settled(ledger, entry) ? RESOLVED : UNCHANGED;
}

static size_t sent_today(const struct ph_ledger *ledger)
{
    return json_array_size(json_object_get(ledger->json, "sent"));
}

/* A critical problem waits for one check only, and has an allowance of its own, so that warnings cannot silence it. */
bool ph_ledger_is_due(const struct ph_ledger *ledger)
{
    json_t *entries = entries_of(ledger);
    bool has_change = false;
    bool is_urgent = false;
    for (void *at = json_object_iter(entries); at != NULL; at = json_object_iter_next(entries, at)) {
        if (change_of(ledger, json_object_iter_key(at)) != UNCHANGED) {
            has_change = true;
            is_urgent |= ph_json_number(json_object_iter_value(at), "severity") == PH_SEVERITY_CRITICAL;
        }
    }
    return has_change && sent_today(ledger) < (size_t)ledger->per_day * (is_urgent ? 2 : 1) &&
           !is_recent(ledger, ph_json_number(ledger->json, "tried_s"),
                      is_urgent ? ledger->check_seconds : ph_ledger_settle_seconds(ledger->check_seconds));
}

void ph_ledger_note_attempt(const struct ph_ledger *ledger, bool is_sent)
{
    json_t *entries = entries_of(ledger);
    set_number(ledger->json, "tried_s", now_s(ledger));
    if (!is_sent) {
        return;
    }
    json_array_append_new(json_object_get(ledger->json, "sent"), json_integer(now_s(ledger)));
    for (void *at = json_object_iter(entries), *next; at != NULL; at = next) {
        json_t *entry = json_object_iter_value(at);
        const enum change change = change_of(ledger, json_object_iter_key(at));
        next = json_object_iter_next(entries, at);
        if (change == RESOLVED) {
            json_object_del(entries, json_object_iter_key(at));
        } else if (change != UNCHANGED) {
            set_number(entry, "mailed", ph_json_number(entry, "severity"));
        }
    }
}

/* ---- The digest ---- */

static void put_line(struct ph_buf *out, const char *label, struct ph_bytes value)
{
    if (value.len > 0) {
        ph_buf_str(out, label);
        put_clean(out, value);
        ph_buf_byte(out, '\n');
    }
}

static void put_open(struct ph_buf *out, const json_t *item, bool is_customer)
{
    const json_t *servers = json_object_get(item, "servers");
    PH_LOCAL_BUF(names, SIZE_MAX / 2);
    for (size_t i = 0; i < json_array_size(servers); i++) {
        ph_buf_str(&names, i == 0 ? "" : ", ");
        ph_buf_bytes(&names, ph_json_bytes_of(json_array_get(servers, i)));
    }
    ph_buf_printf(out, "* %s", ph_severity_name(ph_problem_item_severity(item)));
    put_line(out, ": ", ph_json_bytes(item, "text"));
    put_line(out, "  Domain: ", ph_json_bytes(item, "domain"));
    put_line(out, "  Reported by: ", ph_buf_view(&names));
    put_line(out, "  Since: ", ph_json_bytes(item, "since"));
    put_line(out, "  Remedy: ", ph_json_bytes(item, "remedy"));
    put_line(out, "  Next step: ", is_customer ? PH_BYTES("") : ph_json_bytes(item, "command"));
}

static void put_resolved(struct ph_buf *out, const json_t *entry)
{
    put_line(out, "* ", ph_json_bytes(entry, "text"));
    put_line(out, "  Domain: ", ph_json_bytes(entry, "domain"));
    put_line(out, "  Began: ", ph_json_bytes(entry, "since"));
    ph_buf_str(out, ph_json_number(entry, "mailed") == 0 ? "  It ended before it could be mailed.\n" : "");
}

/* Returns the number of problems with that CHANGE. */
static size_t put_section(const struct ph_ledger *ledger, enum change change, bool is_customer,
                          struct ph_buf *out)
{
    static const char *const headings[] = {[NEW] = "New", [WORSE] = "Worse", [RESOLVED] = "Resolved"};
    json_t *problems = change == RESOLVED ? entries_of(ledger) : ledger->items;
    size_t count = 0;
    for (void *at = json_object_iter(problems); at != NULL; at = json_object_iter_next(problems, at)) {
        if (change_of(ledger, json_object_iter_key(at)) != change || ++count > LISTED_MAX) {
            continue;
        }
        if (count == 1) {
            ph_buf_printf(out, "%s:\n\n", headings[change]);
        }
        if (change == RESOLVED) {
            put_resolved(out, json_object_iter_value(at));
        } else {
            put_open(out, json_object_iter_value(at), is_customer);
        }
        ph_buf_byte(out, '\n');
    }
    if (count > LISTED_MAX) {
        ph_buf_printf(out, "* and %zu more\n\n", count - LISTED_MAX);
    }
    return count;
}

void ph_ledger_put_digest(const struct ph_ledger *ledger, bool is_customer, struct ph_buf *counts,
                          struct ph_buf *text)
{
    static const char *const names[] = {[NEW] = "new", [WORSE] = "worse", [RESOLVED] = "resolved"};
    for (enum change change = NEW; change < UNCHANGED; change++) {
        const size_t count = put_section(ledger, change, is_customer, text);
        if (count > 0) {
            ph_buf_printf(counts, "%s%zu %s", counts->len > 0 ? ", " : "", count, names[change]);
        }
    }
    ph_buf_printf(text, "Open problems: %zu. %s them.\n", json_object_size(ledger->items),
                  is_customer ? "The first page of the console lists" : "`posthouse attention` lists");
    if (sent_today(ledger) + 1 >= ledger->per_day) {
        ph_buf_str(text,
                   "The daily limit of these messages is reached, so further changes are mailed later.\n");
    }
}
