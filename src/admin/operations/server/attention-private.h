/* SPDX-License-Identifier: Apache-2.0 */
/* What the parts of the operation `attention` share. */
#ifndef PH_ADMIN_OPERATIONS_SERVER_ATTENTION_PRIVATE_H
#define PH_ADMIN_OPERATIONS_SERVER_ATTENTION_PRIVATE_H

#include "admin/operations/operations-private.h"

enum ph_severity {
    PH_SEVERITY_CRITICAL, /* the server refuses mail */
    PH_SEVERITY_WARNING,  /* some mail fails, waits or is at risk */
    PH_SEVERITY_NOTICE,
    PH_SEVERITY_COUNT
};

struct ph_attention {
    struct ph_operation *op;
    bool is_of_site; /* no domain was named, and the caller's domains are not limited */
    json_t *domains; /* those to report on, as keys */
    json_t *items[PH_SEVERITY_COUNT];
};

struct ph_attention_item {
    const char *kind;
    enum ph_severity severity;
    const char *text;
    const char *command;
    const char *page;   /* an address in the console, or "" */
    const char *domain; /* NULL: it concerns the site */
};

void ph_attention_add(struct ph_attention *attention, struct ph_attention_item item);
/* Reports that WHAT could not be read. Only a caller with all domains gets the reason. */
void ph_attention_add_failure(struct ph_attention *attention, const char *kind, const char *what,
                              const struct ph_error *reason);

/* Adds held, quarantined and long deferred mail. */
void ph_attention_of_queue(struct ph_attention *attention);
/* Adds the domains that are at or near their user limit or total quota, or whose rename is unfinished. */
void ph_attention_of_limits(struct ph_attention *attention);
/* Adds the journals whose address takes no mail. */
void ph_attention_of_journals(struct ph_attention *attention);

#endif
