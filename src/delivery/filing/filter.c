/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/filing/filter.h"

#include <stdlib.h>
#include <time.h>

#include "base/local.h"
#include "base/mem.h"
#include "delivery/filing/compiled.h"
#include "delivery/filing/filing.h"
#include "delivery/filing/folders.h"
#include "delivery/filter/spam_header.h"
#include "mailbox/acl/rights.h"
#include "mailbox/message/flag_words.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/duplicates.h"

enum { PIECE_BYTES = 32768, KEYWORD_BYTES_MAX = 255, CERTAIN_PERCENT = 100, DEFAULT_SPAM_THRESHOLD = 5 };
enum { BODY_BYTES_PER_STEP = 16 };

/* A script of the user that the run has loaded. */
struct loaded {
    struct ph_bytes name;
    struct ph_bytes references;
    struct loaded *next;
};

struct ph_filter {
    struct ph_deliveries *deliveries;
    struct ph_id user;
    /* The rest belongs to the last run. */
    struct ph_arena arena;
    struct ph_folders folders;
    struct ph_active_script active;
    struct ph_admin_sieve *admin;
    const struct ph_filter_message *message;
    struct ph_sieve_env env;
    struct ph_sieve_run *run;
    const char *runtime_error;
    struct loaded *loaded;
    const char *given_name; /* of the caller's script; NULL: none */
    bool has_variables;
    struct ph_error error; /* of a callback */
    char delimiters[2];
    char remote_ip[PH_ADDRESS_TEXT_MAX];
};

static void reset(struct ph_filter *filter)
{
    if (filter->run != NULL) {
        ph_sieve_run_free(&filter->run);
    }
    ph_admin_sieve_unref(&filter->admin);
    ph_arena_reset(&filter->arena);
    filter->folders =
        (struct ph_folders){.deliveries = filter->deliveries, .user = filter->user, .arena = &filter->arena};
    filter->runtime_error = NULL;
    filter->loaded = NULL;
    filter->given_name = NULL;
    filter->has_variables = false;
}

struct ph_filter *ph_filter_new(struct ph_deliveries *deliveries, struct ph_id user)
{
    struct ph_filter *filter = ph_zalloc(sizeof *filter);
    filter->deliveries = deliveries;
    filter->user = user;
    filter->delimiters[0] = deliveries->options.subaddress_separator;
    ph_arena_init(&filter->arena, 0);
    reset(filter);
    return filter;
}

void ph_filter_free(struct ph_filter **filter)
{
    if (*filter != NULL) {
        reset(*filter);
        ph_arena_fini(&(*filter)->arena);
        free(*filter);
        *filter = NULL;
    }
}

/* ---- Callbacks ---- */

static int read_body(void *context, struct ph_buf *out)
{
    struct ph_filter *filter = context;
    struct ph_spool *spool = filter->message->spool;
    uint8_t piece[PIECE_BYTES];
    int64_t *work_left = filter->message->work_left;
    if (work_left != NULL) {
        *work_left -= (int64_t)(spool->size / BODY_BYTES_PER_STEP);
        if (*work_left < 0) {
            return PH_EBUSY;
        }
    }
    for (uint64_t at = filter->message->header_bytes; at < spool->size && !out->has_overflowed;
         at += PIECE_BYTES) {
        const size_t len = spool->size - at < PIECE_BYTES ? (size_t)(spool->size - at) : PIECE_BYTES;
        if (ph_spool_read(spool, at, piece, len, &filter->error) != PH_OK) {
            return PH_EUNAVAILABLE;
        }
        ph_buf_append(out, piece, len);
    }
    return PH_OK;
}

/* Returns 0 for an attribute that no mailbox can have. */
static unsigned use_of(struct ph_bytes attribute)
{
    return ph_bytes_starts(attribute, PH_BYTES("\\")) ? ph_use_find(ph_bytes_from(attribute, 1)) : 0;
}

/* Finds a mailbox by NAME, by USE or by both. A default mailbox counts before it exists, and CREATES creates it. */
static int find_own(struct ph_filter *filter, struct ph_bytes name, unsigned use, bool creates,
                    struct ph_bytes *out_name, struct ph_error *err)
{
    struct ph_folders *folders = &filter->folders;
    name = name.ptr == NULL && use == 0 ? PH_BYTES("") : name;
    const int result = name.ptr == NULL ? ph_folders_find_use(folders, use, out_name, err)
                                        : ph_folders_find(folders, name, use, out_name, err);
    return result == PH_ENOTFOUND ? ph_folders_find_default(folders, name, use, creates, out_name, err)
                                  : result;
}

static int find_mailbox(void *context, struct ph_bytes name, struct ph_bytes attribute)
{
    struct ph_filter *filter = context;
    const unsigned use = use_of(attribute);
    struct ph_bytes found;
    if (attribute.len > 0 && use == 0) {
        return PH_ENOTFOUND;
    }
    if (use == 0 && ph_folders_is_shared(&filter->folders, name)) {
        struct ph_folder_place place;
        return ph_folders_find_shared(&filter->folders, name, &place, &filter->error);
    }
    return find_own(filter, name, use, false, &found, &filter->error);
}

static int find_mailbox_id(void *context, struct ph_bytes id)
{
    struct ph_filter *filter = context;
    struct ph_bytes found;
    return ph_folders_find_id(&filter->folders, id, &found, &filter->error);
}

/* A stored message was recorded when it was delivered, so it would be a duplicate of itself. */
static int find_duplicate(void *context, struct ph_bytes key)
{
    struct ph_filter *filter = context;
    return filter->message->is_stored
               ? PH_ENOTFOUND
               : ph_duplicates_find(filter->deliveries->options.mailboxes, filter->user, key, &filter->error);
}

static int find_script(struct ph_filter *filter, struct ph_bytes name, bool is_global,
                       struct ph_sieve_script **out_script, struct ph_sieve_diagnostic *out_diagnostic)
{
    struct ph_compiled_scripts *cache = filter->deliveries->scripts;
    if (!is_global) {
        struct loaded loaded = {ph_arena_bytes(&filter->arena, name), .next = filter->loaded};
        PH_TRY(ph_compiled_scripts_get(cache, filter->user, &filter->active, name, filter->message->work_left,
                                       &filter->arena, out_script, &loaded.references, out_diagnostic,
                                       &filter->error));
        filter->loaded = ph_arena_copy(&filter->arena, &loaded, sizeof loaded);
        return PH_OK;
    }
    const struct ph_admin_scripts *global = &filter->admin->scripts[PH_SCRIPTS_GLOBAL];
    for (size_t i = 0; i < global->count; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(global->items[i].name))) {
            *out_script = ph_sieve_script_ref(global->items[i].script);
            return PH_OK;
        }
    }
    return PH_ENOTFOUND;
}

static int load_script(void *context, struct ph_bytes name, bool is_global,
                       struct ph_sieve_script **out_script, struct ph_sieve_diagnostic *out_diagnostic)
{
    struct ph_filter *filter = context;
    const int result = find_script(filter, name, is_global, out_script, out_diagnostic);
    filter->has_variables |= result == PH_OK && ph_sieve_script_uses(*out_script, "variables");
    return result;
}

bool ph_filter_has_variables(const struct ph_filter *filter)
{
    return filter->has_variables;
}

static void trace(void *context, const char *script_name, unsigned line, unsigned depth, const char *text)
{
    const struct ph_filter_message *message = ((struct ph_filter *)context)->message;
    message->trace(message->trace_context, script_name, line, depth, text);
}

/* ---- The environment ---- */

/* Only a spam verdict gives 100. Otherwise it is the score's share of the threshold. */
static unsigned spam_percent(const struct ph_spam_verdict *spam)
{
    if (spam->is_spam) {
        return CERTAIN_PERCENT;
    }
    const double threshold = spam->threshold > 0 ? spam->threshold : DEFAULT_SPAM_THRESHOLD;
    const double percent = spam->has_score ? CERTAIN_PERCENT * spam->score / threshold : 0;
    return percent >= CERTAIN_PERCENT ? CERTAIN_PERCENT - 1 : percent > 0 ? (unsigned)percent : 0;
}

static int zone_minutes(time_t now)
{
    struct tm local;
    return localtime_r(&now, &local) == NULL ? 0 : (int)(local.tm_gmtoff / 60);
}

static int make_env(struct ph_filter *filter, const struct ph_filter_message *message)
{
    const struct ph_deliveries_options *options = &filter->deliveries->options;
    const time_t now = (time_t)(ph_real_us(options->clock) / 1000000);
    struct ph_bytes header = message->header;
    if (header.ptr == NULL && message->header_bytes > 0) {
        uint8_t *copy = ph_arena_alloc(&filter->arena, (size_t)message->header_bytes);
        header = ph_bytes_of(copy, (size_t)message->header_bytes);
        if (ph_spool_read(message->spool, 0, copy, header.len, &filter->error) != PH_OK) {
            return PH_EUNAVAILABLE;
        }
    }
    const struct ph_spam_verdict spam =
        message->spam != NULL ? *message->spam
                              : ph_spam_header_read(header, options->spam_header, options->spam_score_header);
    if (message->peer != NULL) {
        ph_address_format_ip(message->peer, filter->remote_ip);
    }
    filter->message = message;
    filter->folders.is_dry_run = message->is_dry_run;
    filter->env = (struct ph_sieve_env){
        .header = header,
        .size_bytes = message->spool->size,
        .sender = message->sender,
        .recipient =
            message->recipient.len > 0 ? message->recipient : ph_user_name(options->accounts, filter->user),
        .other_recipients = message->other_recipients,
        .auth = message->auth,
        .delimiters = filter->delimiters,
        .now_seconds = now,
        .zone_minutes = zone_minutes(now),
        .is_spam_tested = spam.is_tested || spam.is_spam,
        .spam_percent = spam_percent(&spam),
        .host = options->hostname,
        .remote_host = message->helo.len == 0 ? NULL : ph_arena_strdup(&filter->arena, message->helo),
        .remote_ip = message->peer == NULL ? NULL : filter->remote_ip,
        .is_after_delivery = message->is_stored,
        .redirects_max = filter->admin->redirects_max,
        .callbacks = {.read_body = read_body,
                      .find_mailbox = find_mailbox,
                      .find_mailbox_id = find_mailbox_id,
                      .find_duplicate = find_duplicate,
                      .load_script = load_script,
                      .trace = message->trace == NULL ? NULL : trace},
        .context = filter,
        .work_left = message->work_left,
    };
    return PH_OK;
}

/* ---- Running ---- */

static void note_error(struct ph_filter *filter, const char *name,
                       const struct ph_sieve_diagnostic *diagnostic)
{
    if (filter->runtime_error == NULL) {
        filter->runtime_error = ph_arena_printf(&filter->arena, "script \"%s\", line %u: %s", name,
                                                diagnostic->line, diagnostic->text);
    }
}

static int run_script(struct ph_filter *filter, struct ph_sieve_script *script, const char *name)
{
    struct ph_sieve_diagnostic diagnostic = {0};
    filter->has_variables |= ph_sieve_script_uses(script, "variables");
    const int result = ph_sieve_run_continues(filter->run)
                           ? ph_sieve_run_script(filter->run, script, name, &diagnostic)
                           : PH_OK;
    if (result != PH_EINVALID && result != PH_ELIMIT) {
        return result;
    }
    note_error(filter, name, &diagnostic);
    return PH_OK;
}

static int run_admin_scripts(struct ph_filter *filter, enum ph_admin_script_kind kind)
{
    const struct ph_admin_scripts *scripts = &filter->admin->scripts[kind];
    int result = PH_OK;
    filter->env.is_trusted = true;
    for (size_t i = 0; result == PH_OK && i < scripts->count; i++) {
        result = run_script(filter, scripts->items[i].script, scripts->items[i].name);
    }
    filter->env.is_trusted = false;
    return result;
}

static int run_active_script(struct ph_filter *filter)
{
    if (!filter->active.exists || !ph_sieve_run_continues(filter->run)) {
        return PH_OK;
    }
    const struct ph_bytes stored_name = ph_bytes_of(filter->active.name, filter->active.name_len);
    const char *name = ph_arena_strdup(&filter->arena, stored_name);
    struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic;
    int result = load_script(filter, stored_name, false, &script, &diagnostic);
    if (result == PH_OK) {
        result = run_script(filter, script, name);
        ph_sieve_script_unref(&script);
    } else if (result == PH_EINVALID) {
        note_error(filter, name, &diagnostic);
        result = PH_OK;
    } else if (result == PH_ENOTFOUND) {
        note_error(filter, name,
                   &(struct ph_sieve_diagnostic){.line = 1, .text = "the script does not exist"});
        result = PH_OK;
    }
    return result;
}

int ph_filter_run_with(struct ph_filter *filter, const struct ph_active_script *active,
                       struct ph_sieve_script *script, const char *name,
                       const struct ph_filter_message *message, struct ph_filter_result *out_result,
                       struct ph_error *err)
{
    reset(filter);
    filter->active = *active;
    filter->given_name = script == NULL ? NULL : ph_arena_strdup(&filter->arena, ph_bytes_str(name));
    filter->admin = ph_compiled_scripts_admin(filter->deliveries->scripts);
    *out_result = (struct ph_filter_result){0};
    int result = make_env(filter, message);
    if (result == PH_OK) {
        filter->run = ph_sieve_run_new(&filter->env);
        result =
            script != NULL ? run_script(filter, script, name) : run_admin_scripts(filter, PH_SCRIPTS_BEFORE);
    }
    if (result == PH_OK && script == NULL) {
        result = run_active_script(filter);
        result = result == PH_OK ? run_admin_scripts(filter, PH_SCRIPTS_AFTER) : result;
    }
    if (message->work_left != NULL && *message->work_left < 0) {
        return PH_EBUSY;
    }
    if (result != PH_OK) {
        return ph_fail(err, result, "%s", filter->error.text);
    }
    out_result->count = ph_sieve_run_finish(filter->run, &out_result->actions);
    out_result->error = filter->runtime_error;
    return PH_OK;
}

int ph_filter_run(struct ph_filter *filter, struct ph_sieve_script *script, const char *name,
                  const struct ph_filter_message *message, struct ph_filter_result *out_result,
                  struct ph_error *err)
{
    struct ph_active_script active;
    const int result = ph_scripts_active(filter->deliveries->options.mailboxes, filter->user, &active, err);
    return result == PH_OK ? ph_filter_run_with(filter, &active, script, name, message, out_result, err)
                           : result;
}

/* ---- Actions ---- */

int ph_filter_find_mailbox(struct ph_filter *filter, const struct ph_sieve_action *action,
                           struct ph_arena *arena, struct ph_folder_place *out_place, struct ph_error *err)
{
    struct ph_folders *folders = &filter->folders;
    const unsigned use = use_of(action->store.special_use);
    struct ph_folder_place place = {.owner = filter->user, .rights = PH_RIGHTS_ALL};
    int result = PH_ENOTFOUND;
    if (action->store.mailbox_id.len > 0) {
        result = ph_folders_find_id(folders, action->store.mailbox_id, &place.name, err);
    }
    if (result == PH_ENOTFOUND && use != 0) {
        result = find_own(filter, (struct ph_bytes){0}, use, true, &place.name, err);
    }
    if (result == PH_ENOTFOUND && ph_folders_is_shared(folders, action->store.mailbox)) {
        result = ph_folders_find_shared(folders, action->store.mailbox, &place, err);
    } else if (result == PH_ENOTFOUND) {
        result = find_own(filter, action->store.mailbox, 0, true, &place.name, err);
        if (result == PH_ENOTFOUND && action->store.creates) {
            result = ph_folders_create(folders, action->store.mailbox, use, &place.name, err);
        }
    }
    if (result == PH_OK) {
        *out_place = (struct ph_folder_place){ph_id_copy(arena, place.owner),
                                              ph_arena_bytes(arena, place.name), place.rights};
    }
    return result;
}

int ph_filter_references(struct ph_filter *filter, const char *name, struct ph_bytes *out_references,
                         struct ph_error *err)
{
    const struct ph_access access = {.user = filter->user, .is_administrator = true};
    struct loaded given = {ph_bytes_str(filter->given_name), .next = filter->loaded};
    struct ph_bytes content;
    for (const struct loaded *one = filter->loaded; one != NULL; one = one->next) {
        if (ph_bytes_eq(one->name, ph_bytes_str(name))) {
            *out_references = one->references;
            return PH_OK;
        }
    }
    if (filter->given_name == NULL || strcmp(filter->given_name, name) != 0) {
        return PH_ENOTFOUND;
    }
    const int result =
        ph_scripts_get_with_references(filter->deliveries->options.mailboxes, &access, filter->user,
                                       given.name, &filter->arena, &content, &given.references, err);
    PH_TRY(result == PH_EINVALID ? PH_ENOTFOUND : result);
    filter->loaded = ph_arena_copy(&filter->arena, &given, sizeof given);
    *out_references = given.references;
    return PH_OK;
}

int ph_filter_check_owner(struct ph_filter *filter, const struct ph_sieve_action *action, struct ph_id owner,
                          struct ph_error *err)
{
    struct ph_delivery *delivery = ph_delivery_new(filter->deliveries, &(struct ph_origin){0}, PH_BYTES(""));
    const int result = ph_script_check_owner(delivery, filter, filter->user, action, owner);
    if (result != PH_OK) {
        (void)ph_fail(err, result, "%s", delivery->error.text);
    }
    ph_delivery_free(&delivery);
    return result;
}

static unsigned system_flag(struct ph_bytes name)
{
    static const struct {
        const char *name;
        unsigned flag;
    } flags[] = {{"\\Answered", PH_FLAG_ANSWERED},
                 {"\\Deleted", PH_FLAG_DELETED},
                 {"\\Draft", PH_FLAG_DRAFT},
                 {"\\Flagged", PH_FLAG_FLAGGED},
                 {"\\Seen", PH_FLAG_SEEN}};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(flags[i].name))) {
            return flags[i].flag;
        }
    }
    return 0;
}

void ph_filter_add_flags(const struct ph_sieve_action *action, struct ph_arena *arena,
                         struct ph_message_kept *kept)
{
    size_t keywords = 0;
    for (size_t i = 0; i < action->store.flags.count; i++) {
        const struct ph_bytes name = action->store.flags.items[i];
        if (ph_bytes_starts(name, PH_BYTES("\\"))) {
            kept->flags |= system_flag(name);
        } else if (name.len <= KEYWORD_BYTES_MAX && keywords++ < PH_KEYWORDS_MAX) {
            kept->keywords = ph_keywords_merge(arena, kept->keywords, ph_arena_bytes(arena, name));
        }
    }
}
