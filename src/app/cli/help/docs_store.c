/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of record kinds, Cassandra tables and token scopes, for the manual. */
#include <stdio.h>
#include <stdlib.h>

#include "admin/account/account_data.h"
#include "admin/account/lifetimes.h"
#include "admin/account/rule_types.h"
#include "app/cli/help/docs.h"
#include "auth/credential/tokens.h"

/* ---- Records ---- */

static const char *const owners[] = {
    [PH_OWNER_SITE] = "site",       [PH_OWNER_NAME] = "name",         [PH_OWNER_ID] = "account",
    [PH_OWNER_SUBJECT] = "subject", [PH_OWNER_RULE_KEY] = "scope",    [PH_OWNER_VALUE] = "new name",
    [PH_OWNER_INDEX] = "account",   [PH_OWNER_OTHER] = "other party",
};
static const char *const copies[] = {
    [PH_COPY_NEVER] = "no",
    [PH_COPY_WITH_OWNER] = "with the owner",
    [PH_COPY_WITH_MEMBER] = "with the owner, or a user of its domain",
    [PH_COPY_WITH_FORMER] = "with its domain, or with what has or last had the address",
    [PH_COPY_WITH_VALUE_DOMAIN] = "with the owner, or a row that refers to it",
    [PH_COPY_ALWAYS] = "always",
};
static const char *const restores[] = {
    [PH_RESTORE_NEVER] = "no",
    [PH_RESTORE_SETTING] = "with a missing user",
    [PH_RESTORE_OWN_STEP] = "yes",
    [PH_RESTORE_REPORTED] = "no; reported",
    [PH_RESTORE_WITH_DOMAIN] = "with the domain",
    [PH_RESTORE_WITH_OTHER_DOMAIN] = "with the other party's domain",
};

static void print_lifecycle(const struct ph_account_member *member)
{
    static const struct {
        unsigned events;
        const char *command;
    } removals[] = {{PH_ACCOUNT_REMOVE | PH_ACCOUNT_PURGE, "remove"},
                    {PH_ACCOUNT_LEAVE, "leave"},
                    {PH_ACCOUNT_LOCKDOWN, "lockdown"},
                    {PH_ACCOUNT_REVOKE, "revoke-tokens"}};
    const struct ph_record_kind *kind = member->kind;
    const unsigned inherited = kind->part_of == 0 ? 0 : ph_record_kind(kind->part_of)->events;
    /* A kind with a removal of its own does not follow its parent's. ph_account_remove removes the user's row itself. */
    const unsigned events = member->events | ((member->events & PH_ACCOUNT_REMOVE) == 0 ? inherited : 0) |
                            (kind->id == PH_RECORD_USER ? PH_ACCOUNT_REMOVE : 0);
    const char *separator = "";
    for (size_t i = 0; i < sizeof removals / sizeof removals[0]; i++) {
        if ((events & removals[i].events) != 0) {
            printf("%s%s", separator, removals[i].command);
            separator = ", ";
        }
    }
    printf(" | %s | %s |\n", copies[kind->copy], restores[member->restore]);
}

void ph_docs_lifecycle(void)
{
    puts("| kind | removed by | in a partial backup | restored |\n|---|---|---|---|");
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        struct ph_account_member member;
        if (!kind->is_rule && kind->what != NULL) {
            printf("| `%s` | ", kind->name);
            print_lifecycle(&(struct ph_account_member){kind, 0, kind->name, kind->events, kind->restore});
        }
        for (size_t at = 0; kind->is_rule && ph_account_next_member(&at, &member);) {
            if (member.kind == kind) {
                printf("| `%s`, as `%s` | ", kind->name, member.name);
                print_lifecycle(&member);
            }
        }
    }
}

static void print_fields(const struct ph_record_kind *kind)
{
    const char *separator = "";
    for (unsigned part = 0; kind->is_rule && part < PH_RULE_PARTS; part++) {
        const char *name = ph_rule_type_of((enum ph_account_state)kind->id)->fields[part].name;
        if (name != NULL) {
            printf("%s%s", separator, name);
            separator = ", ";
        }
    }
    fputs(kind->fields == NULL ? "" : kind->fields, stdout);
}

void ph_docs_records(void)
{
    puts("| kind | holds | fields | owner | lifetime | stored in |\n|---|---|---|---|---|---|");
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        if (kind->what == NULL) {
            continue;
        }
        printf("| `%s` | %s | ", kind->name, kind->what);
        print_fields(kind);
        printf(" | %s | %s | ", owners[kind->owner], ph_lifetime_text(kind));
        if (ph_record_is_state(kind)) {
            printf("state `%c` |\n", kind->id);
        } else if (kind->tables == NULL) {
            printf("partition `%s` |\n", kind->partition.space);
        } else {
            printf("`%s` |\n", kind->tables);
        }
    }
}

/* ---- Tables ---- */

struct table {
    const char *name;
    const char *where;
    const char *options;
    const char *holds;
    const char *advice;
};

static void print_option(const char *options, const char *key, const char *label)
{
    const char *found = strstr(options, key);
    if (found != NULL) {
        printf("; %s %ld", label, strtol(found + strlen(key), NULL, 10));
    }
}

void ph_docs_tables(void)
{
    static const struct table tables[] = {
#define ALL "all"
#define OWN "not shared"
#define JAMES "shared with James"
#define LWT_OWN "`lwt`, not shared"
#define TABLE(name, where, options) {#name, where, options,
#define ABOUT(holds, advice) \
    holds, advice            \
    }                        \
    ,
#define TYPE(name, where)
#define COLUMN(name, type)
#define PARTITION COLUMN
#define CLUSTERING COLUMN
#define STATIC COLUMN
#define OURS COLUMN
#define DEFERRED COLUMN
#define THEIRS COLUMN
#define FIELD COLUMN
#include "db/cassandra/schema_tables.def"
    };
    puts("| table | keyspaces | holds | options | notes |\n|---|---|---|---|---|");
    for (const struct table *table = tables; table < tables + (sizeof tables / sizeof tables[0]); table++) {
        printf("| `%s` | %s | %s | %s", table->name, table->where, table->holds,
               strstr(table->options, "Leveled") != NULL ? "leveled" : "size-tiered");
        print_option(table->options, "default_time_to_live =", "TTL");
        if (strstr(table->options, "gc_grace_seconds = 864000") == NULL) {
            print_option(table->options, "gc_grace_seconds =", "`gc_grace_seconds`");
        }
        printf(" | %s |\n", table->advice);
    }
}

/* ---- Scopes ---- */

void ph_docs_scopes(void)
{
    puts("| scope | allows |\n|---|---|");
#define SCOPE(name, text, doc) puts("| `" text "` | " doc " |");
    PH_TOKEN_SCOPES(SCOPE)
#undef SCOPE
}
