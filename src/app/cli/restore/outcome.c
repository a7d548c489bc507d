/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/restore/outcome.h"

#include "app/cli/transfer/mirror_recover.h"
#include "app/cli/transfer/remote.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/local.h"
#include "base/plural.h"
#include "db/restored.h"

#define WENT_BACK "the replaced store had gone back to a state from before the backup"

void ph_restore_outcome_init(struct ph_restore_outcome *outcome, const struct ph_restore_end *end)
{
    *outcome = (struct ph_restore_outcome){
        .end = end,
        .scope = ph_cli_has(end->call, PH_CLI_ROLLBACK)              ? PH_RECOVER_NOTHING
                 : ph_cli_has(end->call, PH_CLI_NO_KEEP_REVOCATIONS) ? PH_RECOVER_MAIL
                                                                     : PH_RECOVER_ALL,
        .lists = json_pack("{s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:[]}", "access",
                           "dropped_holds", "settings", "removed_users", "mailboxes", "users", "queued",
                           "not_recovered", "problems"),
        .printed = json_object()};
}

void ph_restore_outcome_fini(struct ph_restore_outcome *outcome)
{
    json_decref(outcome->lists);
    json_decref(outcome->printed);
}

static json_t *list(const struct ph_restore_outcome *o, const char *name)
{
    return json_object_get(o->lists, name);
}

/* Reports whether this is the listing that precedes a real run. */
static bool is_preview(const struct ph_restore_outcome *o)
{
    return o->end->is_dry && !ph_cli_has(o->end->call, PH_CLI_DRY_RUN);
}

/* A preview shows what is lost, and the run after it shows the rest. */
static bool is_shown(const struct ph_restore_outcome *o, const char *verb)
{
    const bool is_loss = strcmp(verb, "undoes") == 0 || strncmp(verb, "drops", 5) == 0;
    return o->end->out != NULL && (is_loss ? !o->end->is_listed : !is_preview(o));
}

/* Prints a line, unless that was done before. Returns whether it is new. */
static bool print_line(const struct ph_restore_outcome *o, const char *verb, const char *kind,
                       const char *name, const char *text)
{
    PH_LOCAL_BUF(line, SIZE_MAX);
    ph_buf_printf(&line, "%-13s %s%s%s: %s", verb, kind, name[0] == '\0' ? "" : " ", name, text);
    if (json_object_get(o->printed, ph_buf_cstr(&line)) != NULL) {
        return false;
    }
    json_object_set_new_nocheck(o->printed, ph_buf_cstr(&line), json_true());
    if (is_shown(o, verb)) {
        ph_terminal_printf(o->end->out, "%s\n", ph_buf_cstr(&line));
    }
    return true;
}

static const char *keeps(const struct ph_restore_outcome *o)
{
    return o->end->is_dry ? "to keep" : "keeps";
}

/* ---- What a recovery reports ---- */

static const char *verb_of_mail(const struct ph_restore_outcome *o)
{
    return o->scope == PH_RECOVER_NOTHING ? "drops" : keeps(o);
}

static void on_user(void *ctx, const char *user, bool is_in_directory)
{
    (void)is_in_directory;
    json_array_append_new(list(ctx, "users"), ph_cli_text(user));
    print_line(ctx, verb_of_mail(ctx), "user", user, "added");
}

static void print_mail(const struct ph_restore_outcome *o, const char *verb, const char *user,
                       const char *mailbox, const char *text)
{
    if (is_shown(o, verb)) {
        ph_terminal_printf(o->end->out, "%-13s mail %s %s: %s\n", verb, user, mailbox, text);
    }
}

static void on_mailbox(void *ctx, const char *user, const char *mailbox, uint64_t messages)
{
    struct ph_restore_outcome *o = ctx;
    o->messages += (json_int_t)messages;
    json_array_append_new(list(o, "mailboxes"),
                          json_pack("{s:o, s:o, s:I}", "user", ph_cli_text(user), "mailbox",
                                    ph_cli_text(mailbox), "messages", (json_int_t)messages));
    print_mail(o, verb_of_mail(o), user, mailbox, PH_PLURAL(messages, "newer message"));
}

static void on_queued(void *ctx, const char *id)
{
    const struct ph_restore_outcome *o = ctx;
    json_array_append_new(list(o, "queued"), json_string(id));
    print_line(o, verb_of_mail(o), "queued message", id,
               o->is_by_pass || o->scope == PH_RECOVER_NOTHING ? "added" : "added, on hold");
}

static void on_change(void *ctx, const struct ph_recovery_change *change)
{
    struct ph_restore_outcome *o = ctx;
    const bool is_kept = change->is_kept || o->is_by_pass;
    PH_LOCAL_ARENA(arena);
    const bool is_hold = change->hold_id != NULL;
    const bool is_new =
        o->lists_changes &&
        (is_hold && !is_kept
             ? print_line(o, "drops hold", ph_arena_printf(&arena, "%s on", change->hold_id), change->name,
                          change->hold_reason)
             : print_line(o, is_kept ? keeps(o) : "undoes", change->kind, change->name, change->text));
    if (!is_new) {
        return;
    }
    json_t *entry = json_pack("{s:s, s:o, s:o, s:b}", "kind", change->kind, "name", ph_cli_text(change->name),
                              "text", ph_cli_text(change->text), "kept", is_kept && !o->end->is_dry);
    if (change->why != NULL && !is_kept) {
        json_object_set_new(entry, "error", ph_cli_text(change->why));
        print_line(o, "", change->kind, change->name, change->why);
    }
    if (is_hold) {
        json_t *hold = json_pack("{s:s, s:o, s:o}", "id", change->hold_id, "name", ph_cli_text(change->name),
                                 "reason", ph_cli_text(change->hold_reason));
        json_object_update(entry, hold);
        json_array_append_new(is_kept ? NULL : list(o, "dropped_holds"), hold);
    }
    o->undone += change->is_access && !is_kept ? 1 : 0;
    json_array_append_new(list(o, change->is_access ? "access"
                                  : is_kept         ? "settings"
                                                    : "not_recovered"),
                          entry);
}

void ph_restore_outcome_problem(void *ctx, const char *where, const char *text)
{
    const struct ph_restore_outcome *o = ctx;
    json_array_append_new(list(o, "problems"),
                          json_pack("{s:o, s:o}", "where", ph_cli_text(where), "text", ph_cli_text(text)));
    if (!is_preview(o) || o->scope == PH_RECOVER_NOTHING) { /* only a rollback asks before the run */
        ph_terminal_printf(stderr, "posthouse: %s: %s\n", where, text);
    }
}

static void on_problem(void *ctx, const char *where, const char *text)
{
    if (!((const struct ph_restore_outcome *)ctx)->is_by_pass) {
        ph_restore_outcome_problem(ctx, where, text);
    }
}

/* The settings of a store that has gone back are older than the backup's. */
int ph_restore_outcome_recover(struct ph_restore_outcome *outcome, const struct ph_replaced_store *store,
                               struct ph_channel *live, struct ph_buf *known, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_restore_end *end = outcome->end;
    const char *directory = end->is_dry && strcmp(store->directory, end->target) == 0
                                ? ph_arena_printf(&arena, "%s/" PH_RESTORED_ASIDE_PREFIX "TIME", end->target)
                                : store->directory;
    const struct ph_recovery recovery = {
        .old = ph_channel_admin(store->store.side.channel),
        .live = ph_cli_peer(live),
        .lacks_settings = store->store.lacks_settings || store->has_gone_back,
        .is_origin = store->is_origin,
        .scope = store->has_gone_back && outcome->scope == PH_RECOVER_ALL ? PH_RECOVER_MAIL : outcome->scope,
        .is_dry = outcome->end->is_dry || outcome->is_by_pass,
        .command = ph_cli_recover_command(end->call, "mirror recover", directory, &arena),
        .known = known,
        .present = store->present,
        .ctx = outcome,
        .user_added = on_user,
        .mailbox_done = on_mailbox,
        .queued = on_queued,
        .change = on_change,
        .problem = on_problem,
    };
    outcome->lists_changes = !store->has_gone_back;
    const int result = ph_recovery_run(&recovery, err);
    if (result == PH_EINVALID) {
        ph_restore_outcome_problem(outcome, store->directory, err->text);
    }
    return result == PH_EINVALID ? PH_OK : result;
}

void ph_restore_outcome_moves(struct ph_restore_outcome *outcome, const char *user, size_t moves,
                              size_t folders)
{
    PH_LOCAL_ARENA(arena);
    const char *text = ph_arena_printf(&arena, "%s, %s", PH_PLURAL(moves, "moved message"),
                                       PH_PLURAL(folders, "new or renamed folder"));
    outcome->lists_changes = true;
    if (moves + folders > 0) {
        on_change(outcome, &(struct ph_recovery_change){"folders of", user, text});
    }
}

void ph_restore_outcome_flags(struct ph_restore_outcome *outcome)
{
    print_line(outcome, "undoes", "flags", "", "the backup's mail has the flags that it had then");
}

/* ---- What the backup adds ---- */

void ph_restore_outcome_from_backup(struct ph_restore_outcome *outcome, const char *kind, const char *name,
                                    const char *text)
{
    PH_LOCAL_ARENA(arena);
    print_line(outcome, outcome->end->is_dry ? "to restore" : "restores", kind, name,
               ph_arena_printf(&arena, "%s; the mirror lacked that", text));
}

void ph_restore_outcome_returned(struct ph_restore_outcome *outcome, const char *user, const char *mailbox,
                                 uint64_t messages)
{
    outcome->returned += (json_int_t)messages;
    print_mail(outcome, outcome->end->is_dry ? "to restore" : "restores", user, mailbox,
               PH_PLURAL(messages, "deleted message"));
}

void ph_restore_outcome_left_out(struct ph_restore_outcome *outcome, const char *user, const char *mailbox,
                                 uint64_t messages)
{
    PH_LOCAL_ARENA(arena);
    outcome->left_out += (json_int_t)messages;
    print_mail(outcome, "leaves out", user, mailbox,
               ph_arena_printf(
                   &arena,
                   "%s: removed by an administrator after the backup; `restore --user` brings such mail back",
                   PH_PLURAL(messages, "message")));
}

void ph_restore_outcome_removed(struct ph_restore_outcome *outcome, const char *user)
{
    json_array_append_new(list(outcome, "removed_users"), ph_cli_text(user));
    print_line(outcome, "leaves out", "user", user,
               "removed after the backup; `restore --user` brings the account back");
}

/* ---- The end ---- */

static void warn_of_gap(void)
{
    fputs(
        "posthouse: warning: cannot tell whether the restore drops legal holds or gives back access that was revoked "
        "after the backup: repeat those changes before you start the server (docs/tasks/disaster-recovery.md)\n",
        stderr);
}

void ph_restore_warn_of_unknown_access(json_t *report)
{
    warn_of_gap();
    json_object_update_new(
        report, json_pack("{s:n, s:b, s:n}", "access", "access_is_complete", false, "dropped_holds"));
}

static void warn_of_undone(const struct ph_restore_outcome *o)
{
    const size_t holds = json_array_size(list(o, "dropped_holds"));
    if (holds > 0) {
        fprintf(stderr,
                "posthouse: warning: the backup lacks %zu of the present legal holds: place them again with "
                "`posthouse hold add` before you start the server\n",
                holds);
    }
    if (o->undone > holds) {
        fprintf(
            stderr,
            "posthouse: warning: the restore undoes %s of access: repeat them before you start the server\n",
            PH_PLURAL(o->undone - holds, "change"));
    }
}

/* Returns whether the access that one of the stores gives could be compared. */
static bool report_stores(struct ph_restore_outcome *o, const struct ph_lineage *lineage, bool *is_complete)
{
    PH_LOCAL_ARENA(arena);
    bool is_compared = false;
    for (size_t i = 0; i < lineage->stores.count; i++) {
        const struct ph_replaced_store *one = lineage->stores.items[i];
        is_compared |= !one->has_gone_back && !one->store.lacks_settings;
        *is_complete &= !one->store.has_lost_commits;
        if (one->has_gone_back) {
            ph_restore_outcome_problem(
                o, "newer mail", WENT_BACK ": mail that arrived between the backup and that loss is missing");
        }
        if (one->store.has_lost_commits) {
            ph_restore_outcome_problem(o, "old store", ph_old_store_lost_commits(&one->store, &arena));
        }
    }
    return is_compared || json_array_size(list(o, "access")) > 0;
}

bool ph_restore_outcome_report(struct ph_restore_outcome *outcome, const struct ph_lineage *lineage)
{
    const struct ph_restore_end *end = outcome->end;
    const bool is_rollback = outcome->scope == PH_RECOVER_NOTHING;
    const bool insists = ph_cli_has(end->call, PH_CLI_KEEP_NEWER_MAIL);
    bool is_complete = lineage->is_complete && lineage->unreadable.count == 0;
    const bool is_compared = report_stores(outcome, lineage, &is_complete);
    if (lineage->unreadable.count > 0 ||
        (insists && !is_complete && json_array_size(list(outcome, "problems")) == 0)) {
        ph_restore_outcome_problem(
            outcome, "newer mail",
            lineage->stores.count == 0
                ? "not all recovered: a replaced store is missing or unreadable, and with it the mail and the changes since the backup"
                : "perhaps not all recovered: a replaced store is missing or unreadable, in whole or in part");
    }
    if (!end->is_listed) {
        warn_of_undone(outcome);
    }
    if (is_compared) {
        json_object_update_new(
            end->report,
            json_pack("{s:O, s:b, s:O, s:O, s:O, s:I, s:I}", "access", list(outcome, "access"),
                      "access_is_complete", is_complete, "dropped_holds", list(outcome, "dropped_holds"),
                      "settings", list(outcome, "settings"), "removed_users", list(outcome, "removed_users"),
                      "returned_messages", outcome->returned, "removed_messages", outcome->left_out));
    } else {
        ph_restore_warn_of_unknown_access(end->report);
    }
    if (is_compared && !is_complete) {
        warn_of_gap();
    }
    json_object_set_new(end->report, is_rollback && end->is_dry ? "dropped" : "newer_mail",
                        json_pack("{s:b, s:I, s:O, s:O, s:O, s:O, s:O}", "dry_run", end->is_dry, "messages",
                                  outcome->messages, "mailboxes", list(outcome, "mailboxes"), "users",
                                  list(outcome, "users"), "queued", list(outcome, "queued"), "not_recovered",
                                  list(outcome, "not_recovered"), "problems", list(outcome, "problems")));
    return !is_rollback && (json_array_size(list(outcome, "problems")) > 0 ||
                            (outcome->undone > 0 && outcome->scope == PH_RECOVER_ALL));
}
