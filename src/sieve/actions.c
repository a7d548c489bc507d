/* SPDX-License-Identifier: Apache-2.0 */
/* Turns commands into actions, and enforces their limits and conflicts. */
#include <sodium.h>

#include "base/text/spelling.h"
#include "sieve/address.h"
#include "sieve/run-private.h"

enum {
    ACTIONS_MAX = 32,
    TRACKED_MAX = 32,
    VACATION_DAYS = 7,
    VACATION_DAYS_MAX = 365,
    DIGEST_BYTES = 16,
};

static const struct ph_bytes NONE = {NULL, 0};

struct ph_bytes ph_sieve_digest(struct ph_sieve_run *run, const struct ph_bytes *strings, size_t count)
{
    crypto_hash_sha256_state state;
    crypto_hash_sha256_init(&state);
    for (size_t i = 0; i < count && ph_sieve_spend(run, strings[i].len); i++) {
        char length[32];
        int len =
            snprintf(length, sizeof length, "%c%zu:", strings[i].ptr == NULL ? '-' : '+', strings[i].len);
        crypto_hash_sha256_update(&state, (const uint8_t *)length, (unsigned)len);
        if (strings[i].len > 0) {
            crypto_hash_sha256_update(&state, strings[i].ptr, strings[i].len);
        }
    }
    uint8_t digest[crypto_hash_sha256_BYTES];
    char hex[2 * DIGEST_BYTES + 1];
    crypto_hash_sha256_final(&state, digest);
    return ph_sieve_keep_text(run, ph_bytes_str(sodium_bin2hex(hex, sizeof hex, digest, DIGEST_BYTES)));
}

struct ph_bytes ph_sieve_action_text(struct ph_sieve_run *run, struct ph_bytes text, bool is_one_line)
{
    if (text.ptr == NULL) {
        return NONE;
    }
    ph_buf_clear(&run->text);
    ph_sieve_put_clean(&run->text, text, is_one_line);
    return ph_sieve_keep_text(run, ph_sieve_view(run, &run->text));
}

static bool parse_address(struct ph_sieve_run *run, struct ph_bytes text, struct ph_bytes *out_address)
{
    return (ph_sieve_hold_scratch(run, 64 + 8 * text.len) &&
            ph_sieve_address_parse(text, &run->scratch, out_address)) ||
           ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not a valid address", PH_SIEVE_QUOTE(text));
}

struct ph_bytes ph_sieve_action_from(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes from = ph_sieve_expand(run, ph_sieve_value(node, PH_SIEVE_TAG(FROM)));
    struct ph_bytes address = NONE;
    return from.ptr != NULL && parse_address(run, from, &address) ? ph_sieve_action_text(run, from, true)
                                                                  : NONE;
}

static size_t count_actions(const struct ph_sieve_run *run, enum ph_sieve_action_kind kind)
{
    size_t count = 0;
    for (size_t i = run->first_action; i < run->actions.count; i++) {
        count += run->actions.items[i].kind == kind;
    }
    return count;
}

/* RFC 5429 section 2.4 and RFC 5230 section 4.7. */
static bool check_conflicts(struct ph_sieve_run *run, enum ph_sieve_action_kind kind)
{
    if (kind == PH_SIEVE_NOTIFY || kind == PH_SIEVE_TRACK_DUPLICATE) {
        return true;
    }
    bool is_accepted = run->has_explicit_keep || run->has_vacation ||
                       count_actions(run, PH_SIEVE_FILEINTO) > 0 || count_actions(run, PH_SIEVE_REDIRECT) > 0;
    if (count_actions(run, PH_SIEVE_REJECT) > 0 || (kind == PH_SIEVE_REJECT && is_accepted)) {
        return ph_sieve_fail(
            run, PH_EINVALID,
            "reject cannot be combined with keep, fileinto, redirect, vacation or another reject");
    }
    return kind != PH_SIEVE_VACATION || !run->has_vacation ||
           ph_sieve_fail(run, PH_EINVALID, "vacation can run only once for a message");
}

static void set_origin(struct ph_sieve_run *run, struct ph_sieve_action *action)
{
    action->script_name = run->frame->name;
    action->line = run->node->at.line;
    if (action->kind != PH_SIEVE_TRACK_DUPLICATE && action->kind != PH_SIEVE_REJECT) {
        action->header = ph_sieve_edited_header(run);
    }
}

void ph_sieve_add_action(struct ph_sieve_run *run, struct ph_sieve_action action)
{
    size_t tracked = count_actions(run, PH_SIEVE_TRACK_DUPLICATE);
    if (action.kind == PH_SIEVE_TRACK_DUPLICATE && tracked >= TRACKED_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "the script tracks more than %d duplicate ids", TRACKED_MAX);
    } else if (action.kind != PH_SIEVE_TRACK_DUPLICATE &&
               run->actions.count - run->first_action - tracked >= ACTIONS_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "the script has more than %d actions", ACTIONS_MAX);
    } else if (check_conflicts(run, action.kind)) {
        set_origin(run, &action);
        action.is_trusted = run->env->is_trusted;
        ph_array_push(&run->actions, action);
    }
}

static void keep(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    if (!check_conflicts(run, PH_SIEVE_KEEP)) {
        return;
    }
    if (!run->has_explicit_keep) {
        run->keep = (struct ph_sieve_action){.kind = PH_SIEVE_KEEP};
        set_origin(run, &run->keep);
    }
    run->keep.store.flags = ph_sieve_action_flags(run, ph_sieve_value(node, PH_SIEVE_TAG(FLAGS)));
    run->has_explicit_keep = true;
}

static struct ph_bytes tag_text(struct ph_sieve_run *run, const struct ph_sieve_node *node, uint64_t tag)
{
    return ph_sieve_action_text(run, ph_sieve_expand(run, ph_sieve_value(node, tag)), true);
}

static bool is_same_target(const struct ph_sieve_action *a, const struct ph_sieve_action *b)
{
    return a->kind == PH_SIEVE_FILEINTO && ph_bytes_eq(a->store.mailbox, b->store.mailbox) &&
           ph_bytes_eq(a->store.mailbox_id, b->store.mailbox_id) &&
           ph_bytes_ieq(a->store.special_use, b->store.special_use);
}

static void file_into(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes name = ph_sieve_expand(run, node->arguments[0]);
    if (!ph_sieve_spend(run, name.len) || !ph_sieve_is_name(name)) {
        ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not a valid mailbox name", PH_SIEVE_QUOTE(name));
        return;
    }
    struct ph_sieve_action action = {.kind = PH_SIEVE_FILEINTO};
    action.store.mailbox =
        ph_bytes_ieq(name, PH_BYTES("INBOX")) ? PH_BYTES("INBOX") : ph_sieve_keep_text(run, name);
    action.store.mailbox_id = tag_text(run, node, PH_SIEVE_TAG(MAILBOXID));
    action.store.special_use = tag_text(run, node, PH_SIEVE_TAG(SPECIALUSE));
    action.store.creates = ph_sieve_has(node, PH_SIEVE_TAG(CREATE));
    action.store.flags = ph_sieve_action_flags(run, ph_sieve_value(node, PH_SIEVE_TAG(FLAGS)));
    if (action.store.special_use.ptr != NULL && !ph_sieve_is_special_use(action.store.special_use)) {
        ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not a special-use attribute",
                      PH_SIEVE_QUOTE(action.store.special_use));
    }
    for (size_t i = run->first_action; i < run->actions.count; i++) {
        struct ph_sieve_action *earlier = &run->actions.items[i];
        if (is_same_target(earlier, &action)) {
            earlier->store.flags = action.store.flags; /* the last flags win: RFC 5232 section 3 */
            earlier->store.creates = earlier->store.creates || action.store.creates;
            return;
        }
    }
    for (size_t i = 0; i < run->first_action; i++) {
        if (is_same_target(&run->actions.items[i], &action)) {
            return;
        }
    }
    ph_sieve_add_action(run, action);
}

static void redirect(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes address = NONE;
    if (!parse_address(run, ph_sieve_expand(run, node->arguments[0]), &address) ||
        !check_conflicts(run, PH_SIEVE_REDIRECT)) {
        return;
    }
    for (size_t i = 0; i < run->actions.count; i++) {
        const struct ph_sieve_action *earlier = &run->actions.items[i];
        if (earlier->kind == PH_SIEVE_REDIRECT && ph_address_eq(earlier->redirect.address, address)) {
            return;
        }
    }
    if (!run->env->is_trusted && count_actions(run, PH_SIEVE_REDIRECT) >= run->env->redirects_max) {
        ph_sieve_fail(run, PH_ELIMIT, "the script has more than %u redirects", run->env->redirects_max);
    }
    ph_sieve_add_action(run, (struct ph_sieve_action){.kind = PH_SIEVE_REDIRECT,
                                                      .redirect = {ph_sieve_keep_text(run, address)}});
}

static struct ph_bytes unexpanded(const struct ph_sieve_argument *argument)
{
    return argument == NULL ? NONE : argument->strings->text;
}

/* RFC 5230 section 4.2: without :handle, the arguments before variable expansion identify a response. */
static struct ph_bytes vacation_handle(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes handle = ph_sieve_expand(run, ph_sieve_value(node, PH_SIEVE_TAG(HANDLE)));
    const struct ph_bytes arguments[] = {
        unexpanded(node->arguments[0]),
        unexpanded(ph_sieve_value(node, PH_SIEVE_TAG(SUBJECT))),
        unexpanded(ph_sieve_value(node, PH_SIEVE_TAG(FROM))),
        ph_sieve_has(node, PH_SIEVE_TAG(MIME)) ? PH_BYTES("mime") : NONE,
    };
    return handle.ptr != NULL ? ph_sieve_digest(run, &handle, 1)
                              : ph_sieve_digest(run, arguments, sizeof arguments / sizeof arguments[0]);
}

static uint64_t vacation_seconds(const struct ph_sieve_node *node)
{
    const uint64_t seconds_max = (uint64_t)VACATION_DAYS_MAX * PH_SIEVE_DAY_SECONDS;
    const struct ph_sieve_argument *seconds = ph_sieve_value(node, PH_SIEVE_TAG(SECONDS));
    if (seconds != NULL) {
        return seconds->number < seconds_max ? seconds->number : seconds_max;
    }
    const struct ph_sieve_argument *given = ph_sieve_value(node, PH_SIEVE_TAG(DAYS));
    uint64_t days = given == NULL ? VACATION_DAYS : given->number;
    days = days == 0 ? 1 : days;
    return days < VACATION_DAYS_MAX ? days * PH_SIEVE_DAY_SECONDS : seconds_max;
}

/* Returns the valid addresses among :addresses. */
static struct ph_sieve_strings vacation_addresses(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_sieve_strings given = ph_sieve_expand_list(run, ph_sieve_value(node, PH_SIEVE_TAG(ADDRESSES)));
    struct ph_bytes *items = ph_arena_alloc(&run->arena, (given.count + 1) * sizeof *items);
    size_t count = 0;
    for (size_t i = 0; i < given.count && ph_sieve_hold(run, 32 + given.items[i].len); i++) {
        count += ph_sieve_address_parse(given.items[i], &run->arena, &items[count]);
    }
    return (struct ph_sieve_strings){items, count};
}

static void vacation(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_sieve_action action = {.kind = PH_SIEVE_VACATION};
    action.vacation.reason = ph_sieve_action_text(run, ph_sieve_expand(run, node->arguments[0]), false);
    action.vacation.is_mime = ph_sieve_has(node, PH_SIEVE_TAG(MIME));
    action.vacation.subject = tag_text(run, node, PH_SIEVE_TAG(SUBJECT));
    action.vacation.from = ph_sieve_action_from(run, node);
    action.vacation.addresses = vacation_addresses(run, node);
    action.vacation.handle = vacation_handle(run, node);
    action.vacation.seconds = vacation_seconds(node);
    bool is_answered = false; /* by an earlier script of the sequence */
    for (size_t i = 0; i < run->first_action; i++) {
        is_answered = is_answered || run->actions.items[i].kind == PH_SIEVE_VACATION;
    }
    if (!is_answered) {
        ph_sieve_add_action(run, action);
    }
    run->has_vacation = true;
}

static void reject(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes reason = ph_sieve_action_text(run, ph_sieve_expand(run, node->arguments[0]), false);
    ph_sieve_add_action(run, (struct ph_sieve_action){.kind = PH_SIEVE_REJECT,
                                                      .reject = {reason, node->op == PH_SIEVE_OP_EREJECT}});
}

/* Runs the commands that leave the implicit keep alone. */
static void act_aside(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    switch (node->op) {
    case PH_SIEVE_OP_VACATION: vacation(run, node); break;
    case PH_SIEVE_OP_NOTIFY: ph_sieve_notify(run, node); break;
    case PH_SIEVE_OP_SET: ph_sieve_set(run, node, ph_sieve_expand(run, node->arguments[1])); break;
    case PH_SIEVE_OP_EXTRACTTEXT: ph_sieve_extract_text(run, node); break;
    case PH_SIEVE_OP_ADDHEADER: ph_sieve_add_header(run, node); break;
    case PH_SIEVE_OP_DELETEHEADER: ph_sieve_delete_header(run, node); break;
    case PH_SIEVE_OP_ERROR:
        ph_sieve_fail(run, PH_EINVALID, "%s", (const char *)ph_sieve_expand(run, node->arguments[0]).ptr);
        break;
    default: ph_sieve_change_flags(run, node);
    }
}

void ph_sieve_act(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    switch (node->op) {
    case PH_SIEVE_OP_KEEP: keep(run, node); break;
    case PH_SIEVE_OP_FILEINTO: file_into(run, node); break;
    case PH_SIEVE_OP_REDIRECT: redirect(run, node); break;
    case PH_SIEVE_OP_REJECT:
    case PH_SIEVE_OP_EREJECT: reject(run, node); break;
    case PH_SIEVE_OP_DISCARD: break;
    default: act_aside(run, node); return;
    }
    run->has_implicit_keep = run->has_implicit_keep && ph_sieve_has(node, PH_SIEVE_TAG(COPY));
}
