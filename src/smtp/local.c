/* SPDX-License-Identifier: Apache-2.0 */
/* Users are known by number only, because the sandbox does not allow the name service to load its modules. */
#include "smtp/local.h"
#include "account/domain_settings.h"
#include "base/text/idna.h"
#include "delivery/expand/postmaster.h"

#include "smtp/session.h"

uid_t ph_smtp_local_uid(const struct ph_conn *conn)
{
    uid_t uid = (uid_t)-1;
    (void)ph_conn_peer_uid(conn, &uid);
    return uid;
}

bool ph_smtp_local_allows(const struct ph_smtp_local *local, uid_t uid)
{
    bool is_allowed = local->allows_all;
    for (size_t i = 0; i < local->allowed_count; i++) {
        is_allowed = is_allowed || local->allowed[i] == uid;
    }
    return is_allowed;
}

bool ph_smtp_local_admit(struct ph_conn *conn)
{
    uid_t uid = (uid_t)-1;
    const bool is_allowed =
        ph_conn_peer_uid(conn, &uid) && ph_smtp_local_allows(ph_smtp_context_of(conn)->local, uid);
    if (!is_allowed) {
        struct ph_log_line line;
        ph_conn_log(conn, &line, PH_LOG_WARNING, "sendmail-denied");
        ph_log_u64(&line, "uid", uid);
        ph_log_end(&line);
        ph_buf_str(ph_conn_out(conn), "554 5.7.1 This user is not listed in sendmail.users\r\n");
    }
    return is_allowed;
}

/* ---- The domain of bare names ---- */

struct first_domain {
    struct ph_arena *arena;
    const char *name;
};

static int keep_first(struct ph_bytes domain, void *ctx)
{
    struct first_domain *first = ctx;
    const char *name = ph_arena_strdup(first->arena, domain);
    if (first->name == NULL || strcmp(name, first->name) < 0) {
        first->name = name;
    }
    return PH_OK;
}

/* Returns NAME with A-labels, so that mail from it does not need SMTPUTF8. */
static const char *to_ascii(const char *name, struct ph_arena *arena)
{
    struct ph_bytes ascii;
    return ph_idna_to_ascii(ph_bytes_str(name), arena, &ascii, NULL) == PH_OK ? ph_arena_strdup(arena, ascii)
                                                                              : name;
}

/* Finds the site's own domain, or else the first local domain unless that is isolated, or else the host name. */
static int choose_domain(const struct ph_smtp_context *context, struct ph_arena *arena,
                         const char **out_domain, struct ph_error *err)
{
    struct ph_bytes own = PH_BYTES("");
    int result = ph_site_domain(context->deliveries, arena, &own, err);
    if (result != PH_ENOTFOUND) {
        *out_domain = to_ascii(ph_arena_strdup(arena, own), arena);
        return result;
    }
    struct first_domain first = {.arena = arena};
    result = ph_domain_list(context->accounts, keep_first, &first, err);
    *out_domain = first.name == NULL || ph_domain_is_isolated(context->accounts, ph_bytes_str(first.name))
                      ? context->hostname
                      : to_ascii(first.name, first.arena);
    return result;
}

int ph_smtp_local_names(const struct ph_smtp_context *context, struct ph_arena *arena,
                        struct ph_local_names *out_names, struct ph_error *err)
{
    const char *domain = context->local->domain;
    const int result = ph_domain_check(context->accounts, ph_bytes_str(context->hostname), err);
    if (result == PH_OK) {
        *out_names = (struct ph_local_names){domain[0] == '\0' ? context->hostname : domain, ""};
        return PH_OK;
    }
    if (result != PH_ENOTFOUND && result != PH_EINVALID) {
        return result;
    }
    *out_names = (struct ph_local_names){domain, context->hostname};
    return domain[0] == '\0' ? choose_domain(context, arena, &out_names->domain, err) : PH_OK;
}

const char *ph_smtp_local_extension(struct ph_conn *conn, struct ph_error *err)
{
    struct ph_local_names names;
    if (ph_smtp_local_names(ph_smtp_context_of(conn), ph_conn_arena(conn), &names, err) != PH_OK) {
        return NULL;
    }
    return ph_arena_printf(ph_conn_arena(conn), "XDOMAIN %s%s%s", names.domain,
                           ph_bytes_str(names.hostname).len == 0 ? "" : " ", names.hostname);
}

/* ---- A message ---- */

struct ph_id ph_smtp_local_account(uid_t uid, struct ph_arena *arena)
{
    return ph_id_stored(ph_bytes_str(ph_arena_printf(arena, "uid:%u", (unsigned)uid)));
}

void ph_smtp_local_trace(uid_t uid, struct ph_arena *arena, struct ph_trace *trace)
{
    trace->protocol = "local";
    trace->helo = (struct ph_bytes){0};
    trace->comment = ph_arena_printf(arena, "from userid %u", (unsigned)uid);
}
