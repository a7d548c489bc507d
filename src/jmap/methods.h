/* SPDX-License-Identifier: Apache-2.0 */
/* The methods in methods.def, by the file that has them. */
#ifndef PH_JMAP_METHODS_H
#define PH_JMAP_METHODS_H

#include "jmap/jmap-private.h"

/* mailbox_get.c */
ph_jmap_method ph_jmap_mailbox_get, ph_jmap_mailbox_changes;
/* mailbox_query.c */
ph_jmap_method ph_jmap_mailbox_query, ph_jmap_mailbox_query_changes;
/* mailbox_set.c */
ph_jmap_method ph_jmap_mailbox_set;
/* thread.c */
ph_jmap_method ph_jmap_thread_get;
/* thread_changes.c */
ph_jmap_method ph_jmap_thread_changes;
/* email_get.c */
ph_jmap_method ph_jmap_email_get, ph_jmap_email_parse;
/* email_changes.c */
ph_jmap_method ph_jmap_email_changes;
/* email_query.c */
ph_jmap_method ph_jmap_email_query, ph_jmap_email_query_changes;
/* email_set.c */
ph_jmap_method ph_jmap_email_set;
/* email_copy.c */
ph_jmap_method ph_jmap_email_copy;
/* email_import.c */
ph_jmap_method ph_jmap_email_import;
/* snippet.c */
ph_jmap_method ph_jmap_snippet_get;
/* identity.c */
ph_jmap_method ph_jmap_identity_get, ph_jmap_identity_changes, ph_jmap_identity_set;
/* submission.c */
ph_jmap_method ph_jmap_submission_get, ph_jmap_submission_changes, ph_jmap_submission_query,
    ph_jmap_submission_query_changes, ph_jmap_submission_set;
/* subscription.c */
ph_jmap_method ph_jmap_subscription_get, ph_jmap_subscription_set;
/* vacation.c */
ph_jmap_method ph_jmap_vacation_get, ph_jmap_vacation_set;
/* blob_methods.c */
ph_jmap_method ph_jmap_blob_upload, ph_jmap_blob_get, ph_jmap_blob_lookup;
/* blob_copy.c */
ph_jmap_method ph_jmap_blob_copy;
/* sieve.c, sieve_set.c */
ph_jmap_method ph_jmap_sieve_get, ph_jmap_sieve_query, ph_jmap_sieve_set, ph_jmap_sieve_validate;
/* quota.c */
ph_jmap_method ph_jmap_quota_get, ph_jmap_quota_changes, ph_jmap_quota_query, ph_jmap_quota_query_changes;

#endif
