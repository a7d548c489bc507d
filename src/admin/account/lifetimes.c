/* SPDX-License-Identifier: Apache-2.0 */
/* A row of account/records.def does not compile without one of the lifetimes that are defined here. */
#include "admin/account/lifetimes.h"

#include "account/account_state.h"
#include "account/records.h"
#include "admin/account/links.h"
#include "auth/support.h"
#include "base/local.h"
#include "db/trusted_date.h"
#include "mailbox/message/vault.h"
#include "mailbox/tree/deleted_logs.h"
#include "mailbox/user/uploads.h"
#include "net/stopping.h"
#include "store/account/submission.h"

struct purge {
    const struct ph_admin *admin;
    int64_t now_ms; /* the trusted date */
    bool is_local;  /* otherwise marks, expunge logs and submissions have a TTL */
    struct ph_error *err;
    struct ph_id user;
    struct ph_plan *plan; /* of the user */
};

typedef int purge_step(const struct purge *purge, int kind);

struct lifetime {
    const char *text;
    purge_step *of_user;
    purge_step *of_site;
};

static int expire_marks(const struct purge *purge, int kind)
{
    if (purge->is_local) {
        ph_record_expire_marks(purge->plan, (enum ph_record_id)kind, purge->user, purge->now_ms);
    }
    return PH_OK;
}

static int expire_hidden_mailboxes(const struct purge *purge, int kind)
{
    (void)kind;
    struct ph_mailboxes *mailboxes = purge->admin->mailboxes;
    struct ph_uploads uploads = {0};
    PH_TRY(
        ph_uploads_expire(mailboxes, purge->user, purge->now_ms - PH_UPLOAD_LIFE_MS, &uploads, purge->err));
    /* On Cassandra, no read shows that a folder stays empty. Another server may be copying the last copy of a message into it. */
    return purge->is_local ? ph_vault_remove_empty_folders(mailboxes, purge->user, purge->err) : PH_OK;
}

static int expire_deleted_logs(const struct purge *purge, int kind)
{
    (void)kind;
    return ph_deleted_logs_expire(purge->admin->mailboxes, purge->user, purge->plan, purge->err);
}

static int expire_grants(const struct purge *purge, int kind)
{
    struct ph_account_states *states = ph_accounts_states(purge->admin->accounts);
    /* Another datacenter may have renewed a grant. While one does not respond, the grants wait for a later purge. */
    if (!ph_account_state_is_used(states, (enum ph_account_state)kind) ||
        ph_account_states_confirm(states, &(struct ph_error){0}) != PH_OK) {
        return PH_OK;
    }
    return ph_support_expire(purge->admin->accounts, purge->err);
}

static int expire_links(const struct purge *purge, int kind)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_account_job job = {.admin = purge->admin, .arena = &arena, .err = purge->err};
    (void)kind;
    for (const struct ph_link *link = ph_links_recorded(&job, PH_LINKS_ALL); link != NULL;
         link = link->next) {
        PH_TRY(link->until_ms <= (uint64_t)purge->now_ms ? ph_link_revoke(&job, link) : PH_OK);
    }
    return PH_OK;
}

static int expire_submissions(const struct purge *purge, int kind)
{
    (void)kind;
    return purge->is_local
               ? ph_store_submission_expire(purge->admin->db, (uint64_t)purge->now_ms * 1000, purge->err)
               : PH_OK;
}

static const struct lifetime KEPT = {.text = "until it is changed or removed"};
static const struct lifetime PERMANENT = {.text = "permanent"};
static const struct lifetime COMMAND = {.text = "until the command is complete"};
static const struct lifetime UNSTORED = {.text = "not stored"};
static const struct lifetime MARKS = {"until each entry expires", .of_user = expire_marks};
static const struct lifetime MESSAGES = {
    "until deleted, and then `vault.days`; an upload: a day; an empty vault folder: until the next purge, but on Cassandra until "
    "its user is removed, because another server may be writing into it",
    .of_user = expire_hidden_mailboxes};
static const struct lifetime EXPUNGE_LOG = {"30 days", .of_user = expire_deleted_logs};
static const struct lifetime GRANT = {"until the grant expires", .of_site = expire_grants};
static const struct lifetime LINK = {"until the link is used or ends, at most 30 days",
                                     .of_site = expire_links};
static const struct lifetime SUBMISSION = {"30 days", .of_site = expire_submissions};
/* The jobs that write these also expire them, whether or not the user is active. */
static const struct lifetime LOGINS = {.text = "30 days"};
static const struct lifetime DEVICE = {
    .text = "until the subscription expires, at most 7 days after its renewal"};
static const struct lifetime FEED = {.text = "24 days"};
static const struct lifetime LOGS = {
    .text = "`audit.days`; until the mail leaves the queue; the period of the sending limits"};

static const struct {
    int kind;
    const struct lifetime *life;
} rows[] = {
#define RECORD(id, name, owner, copy, life, ...) {id, &(life)},
#define STATE(id, letter, name, owner, copy, life, ...) {id, &(life)},
#define RULE(id, ...) {id, &KEPT},
#include "account/records.def"
};

const char *ph_lifetime_text(const struct ph_record_kind *kind)
{
    return rows[kind - ph_record_kinds].life->text;
}

static int run_steps(const struct purge *purge)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        purge_step *step = ph_id_is_set(purge->user) ? rows[i].life->of_user : rows[i].life->of_site;
        PH_TRY(step != NULL ? step(purge, rows[i].kind) : PH_OK);
    }
    return PH_OK;
}

static int purge_user(struct ph_id user, void *ctx)
{
    struct purge purge = *(const struct purge *)ctx;
    if (purge.admin->pool != NULL && ph_pool_is_stopping(purge.admin->pool)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    purge.user = user;
    purge.plan = &plan;
    PH_TRY(run_steps(&purge));
    return plan.count == 0 ? PH_OK : ph_db_apply(purge.admin->db, &plan, purge.err);
}

int ph_lifetimes_apply(const struct ph_admin *admin, struct ph_id user, struct ph_error *err)
{
    struct purge purge = {.admin = admin,
                          .now_ms = ph_trusted_ms(admin->db, admin->clock),
                          .is_local = ph_db_traits(admin->db)->is_local,
                          .err = err};
    if (ph_id_is_set(user)) {
        return purge_user(user, &purge);
    }
    PH_TRY(run_steps(&purge));
    return ph_user_list(admin->accounts, PH_BYTES(""), purge_user, &purge, err);
}
