/* SPDX-License-Identifier: Apache-2.0 */
/* The functions that admin/core/table names, and the helpers that operations offer each other. */
#ifndef PH_ADMIN_OPERATIONS_FUNCTIONS_H
#define PH_ADMIN_OPERATIONS_FUNCTIONS_H

#include "admin/core/operations-private.h"
#include "mime/opening.h"
#include "store/account/quota_limit.h"

struct ph_op_declaration;

/* Returns the function of DECLARATION, or NULL if it has none. */
ph_operation_run *ph_op_function(const struct ph_op_declaration *declaration);

/* account.c */
ph_operation_run ph_op_domain_add, ph_op_domain_remove, ph_op_domain_list;
ph_operation_run ph_op_user_add, ph_op_user_list, ph_op_user_passwd, ph_op_user_verify;
ph_operation_run ph_op_alias_add, ph_op_alias_remove, ph_op_alias_list;
/* user_import.c, user_export.c, alias_import.c */
ph_operation_run ph_op_user_import, ph_op_user_export, ph_op_alias_import;
/* account_warnings.c. Puts WARNING, unless it is NULL, into the result; the command line prints it on standard error. */
void ph_op_warn(struct ph_operation *op, const char *warning);
/* Returns the warning for a short password, or NULL. */
const char *ph_op_password_warning(struct ph_operation *op, struct ph_bytes password);
/* Reports whether TARGET is an address of a local domain that no user, alias or group has. */
bool ph_op_is_missing_target(struct ph_operation *op, struct ph_bytes target);
/* Returns a warning if mappings or rules apply to the new user at ADDRESS, or if mail was left under the name; else NULL. */
const char *ph_op_inheritance_warning(struct ph_operation *op, struct ph_bytes address);
/* check_accounts.c: the part of `check` that concerns accounts. It adds to "found" and "repaired" in the result. */
ph_operation_run ph_op_check_accounts, ph_op_check_mappings;
/* next_hop.c. Lists the local domains in which no address has a route, as the keys of "unrouted_domains". */
ph_operation_run ph_op_unrouted_domains;
/* Describes in one line where queued mail from SENDER to ADDRESS would go, and by which rule. */
int ph_op_next_hop(struct ph_operation *op, const char *sender, struct ph_bytes address,
                   const char **out_text) PH_MUST_USE;
/* ldap.c */
ph_operation_run ph_op_ldap_lookup, ph_op_ldap_link;
/* quota.c */
ph_operation_run ph_op_quota_set, ph_op_quota_list, ph_op_quota_show, ph_op_quota_limits;
/* Removes the limits of NAME, a domain or the text of a user's id. */
int ph_op_quota_remove(struct ph_operation *op, enum ph_quota_scope scope, struct ph_bytes name) PH_MUST_USE;
/* import.c */
ph_operation_run ph_op_import_begin, ph_op_import_put, ph_op_import_look, ph_op_import_sweep,
    ph_op_import_subscribe, ph_op_import_user, ph_op_import_lease, ph_op_import_read;
/* certificate.c */
ph_operation_run ph_op_certificate_list, ph_op_certificate_renew, ph_op_certificate_remove;
/* dkim.c */
ph_operation_run ph_op_dkim_generate, ph_op_dkim_import, ph_op_dkim_activate, ph_op_dkim_remove,
    ph_op_dkim_list, ph_op_domain_describe;
/* Stops signing for a domain that was removed. */
void ph_op_dkim_forget_domain(struct ph_operation *op);
/* Reads the argument "domain" in canonical form. PH_ENOTFOUND: it is not a local domain. */
int ph_op_domain(struct ph_operation *op, struct ph_bytes *out_domain) PH_MUST_USE;
/* reports.c */
ph_operation_run ph_op_reports;
/* drain.c */
ph_operation_run ph_op_drain;
ph_operation_run ph_op_clock_show, ph_op_clock_confirm;
/* clock.c. For an operation that deletes by age: warns if it does not use the present date. */
void ph_op_warn_of_clock(struct ph_operation *op);
/* reload.c */
ph_operation_run ph_op_reload;
/* export.c */
ph_operation_run ph_op_export_mailboxes, ph_op_export_messages;
/* mailbox.c */
ph_operation_run ph_op_mailbox_list, ph_op_mailbox_create, ph_op_mailbox_delete, ph_op_mailbox_status;
ph_operation_run ph_op_message_list, ph_op_message_show, ph_op_message_delete, ph_op_message_decrypt;
/* subscribe.c */
ph_operation_run ph_op_mailbox_subscribe_all;
/* rights.c */
ph_operation_run ph_op_mailbox_rights, ph_op_mailbox_grant, ph_op_mailbox_revoke;
/* route_check.c */
ph_operation_run ph_op_route_test;
/* shared_mailbox.c */
ph_operation_run ph_op_shared_mailbox_create, ph_op_shared_mailbox_revoke;
/* deliver.c */
ph_operation_run ph_op_deliver;
/* Passes the message file in the request's content, from OFFSET on, to WRITE (mime/opening.h). It ends the last line. */
int ph_op_read_message(struct ph_operation *op, uint64_t offset, ph_message_writer *write,
                       void *ctx) PH_MUST_USE;
/* audit_query.c, lockout.c */
ph_operation_run ph_op_audit, ph_op_lockout_list, ph_op_lockout_clear;
/* backup.c */
ph_operation_run ph_op_backup;
/* check.c */
ph_operation_run ph_op_check;
/* damaged.c */
ph_operation_run ph_op_check_damaged, ph_op_check_replace;
/* connection.c */
ph_operation_run ph_op_connection_list, ph_op_connection_close;
/* denormalize.c */
ph_operation_run ph_op_denormalize;
/* expire.c */
ph_operation_run ph_op_expire, ph_op_mailbox_clear;
/* health.c */
ph_operation_run ph_op_health;
/* attention.c, domain_check.c, statistics.c */
ph_operation_run ph_op_attention, ph_op_problem_accept, ph_op_domain_check, ph_op_statistics;
/* transfer.c */
ph_operation_run ph_op_account_export, ph_op_account_import;
/* vault.c */
ph_operation_run ph_op_deleted_list, ph_op_deleted_restore, ph_op_deleted_purge;
/* history.c, trace.c. The last two are the steps of `trace` that another server asks for. */
ph_operation_run ph_op_history, ph_op_trace, ph_op_trace_matches, ph_op_trace_events;
/* index.c */
ph_operation_run ph_op_index_status, ph_op_index_rebuild;
/* recompute.c */
ph_operation_run ph_op_recompute_quotas;
/* repair.c: the repair that the operation is named after, and `check` on Cassandra */
ph_operation_run ph_op_repair, ph_op_check_keyspace;
/* queue_list.c, queue_act.c */
ph_operation_run ph_op_queue_list, ph_op_queue_show;
ph_operation_run ph_op_queue_retry, ph_op_queue_hold, ph_op_queue_release, ph_op_queue_delete;
/* queue_lanes.c */
ph_operation_run ph_op_queue_lanes, ph_op_queue_takeover;
/* mirror.c */
ph_operation_run ph_op_mirror_status, ph_op_mirror_stop;
/* PH_EDENIED: the operation would change a mirror's copy, or a store that is being handed over. */
int ph_op_check_standby(struct ph_operation *op) PH_MUST_USE;
/* metrics.c */
ph_operation_run ph_op_metrics;
/* status.c */
ph_operation_run ph_op_status;
/* Returns the bytes that the files below PATH take on disk. It skips files that disappear during the scan. */
uint64_t ph_op_tree_bytes(const char *path);
/* app_password.c */
ph_operation_run ph_op_app_password_create, ph_op_app_password_list, ph_op_app_password_revoke;
/* logins.c */
ph_operation_run ph_op_user_logins;
/* token.c */
ph_operation_run ph_op_token_create, ph_op_token_list, ph_op_token_revoke;

/* vacation.c */
ph_operation_run ph_op_vacation_show, ph_op_vacation_set, ph_op_vacation_end;
/* sieve.c, sieve_trace.c, sieve_apply.c */
ph_operation_run ph_op_sieve_put, ph_op_sieve_get, ph_op_sieve_list, ph_op_sieve_activate,
    ph_op_sieve_deactivate, ph_op_sieve_delete, ph_op_import_script, ph_op_sieve_test, ph_op_sieve_apply;
/* task.c */
ph_operation_run ph_op_task_submit, ph_op_task_list, ph_op_task_show, ph_op_task_await, ph_op_task_cancel,
    ph_op_task_forget;

/* Reads a mailbox name, converted to its stored form. FALLBACK applies if it is missing; NULL: it is required. */
int ph_op_mailbox_name(struct ph_operation *op, const char *key, const char *fallback,
                       struct ph_bytes *out_name) PH_MUST_USE;
/* Returns the stored NAME as a JSON string with the store's separator. */
json_t *ph_op_mailbox_string(const struct ph_operation *op, struct ph_bytes name);

/* The owner of the selected mail: a user (an address), a domain (a name without @), or the site ("all"). */
struct ph_op_whose {
    enum ph_quota_scope scope;
    struct ph_bytes name; /* the canonical address or domain; empty for the site */
    struct ph_id user;    /* not set for a domain or the site */
};
struct ph_quota;
/* Returns the usage and the limits of the user at ADDRESS, as `quota show` lists them. */
json_t *ph_op_quota_item(struct ph_bytes address, const struct ph_quota *quota);
/* PH_ENOTFOUND: no such user or domain. */
int ph_op_find_whose(struct ph_operation *op, struct ph_bytes text,
                     struct ph_op_whose *out_whose) PH_MUST_USE;

#endif
