/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What each operation declares in the files of admin/core/table: who may run it, how it is audited, its arguments, and its
 * command. The command line, the API, the OpenAPI document, the rights check, the audit log and the help all read these rows.
 * An operation without scopes and flags is recorded as a change, and only the admin socket and the server may run it.
 *
 * Threads: any. Nothing here blocks.
 */
#ifndef PH_ADMIN_CORE_DECLARATION_H
#define PH_ADMIN_CORE_DECLARATION_H

#include <jansson.h>
#include <stdbool.h>

#include "admin/core/command.h"

enum ph_op_flag {
    /* For the audit log: */
    PH_OP_EXEMPT = 1 << 0,      /* it changes nothing and shows no mail */
    PH_OP_READS = 1 << 1,       /* it shows or exports mail, scripts or password hashes */
    PH_OP_HAS_DRY_RUN = 1 << 2, /* with "dry-run" it is exempt */
    PH_OP_BATCH = 1 << 3,       /* a client repeats it for each batch, and one record stands for many calls */
    PH_OP_OF_ALL = 1 << 4,      /* without a target it is about all users */
    PH_OP_ACCESS = 1 << 5,      /* it can give someone access to the account or its mail */

    PH_OP_TASK = 1 << 6,      /* it can run as a task */
    PH_OP_NO_EMPTY = 1 << 7,  /* it deletes data, so an empty argument must not count as an omitted one */
    PH_OP_ON_MIRROR = 1 << 8, /* a mirror accepts it although it is a change */
    /* A caller with limited domains needs to name nothing: the operation itself leaves out the rest (ph_op_covers). */
    PH_OP_NARROWS = 1 << 9,
    PH_OP_REPLIES = 1 << 10, /* it decides what is sent in the user's name, and is refused like the next */
    /* It removes, locks or unlocks an account, or all of a domain. Like PH_OP_ACCESS, it is refused if that user's role is wider than the caller's grant. */
    PH_OP_CONTROLS = 1 << 14,
    PH_OP_DRY_RUN_READS = 1 << 15, /* with "dry-run" it changes nothing, but can show mail */
    PH_OP_NOT_OWN = 1 << 16,    /* an administrator with a second factor cannot run it on their own account */
    PH_OP_EVERY_USER = 1 << 17, /* given a domain, it deletes mail of each user in it, now or later */
    PH_OP_REVOKES =
        1 << 18, /* it ends access, so it first fetches what every datacenter has granted, or warns */
    /* Its result is wrong if it misses mail. It reads from every datacenter while this one lacks writes, and warns if one is unreachable. */
    PH_OP_ALL_MAIL = 1 << 19,
};

enum ph_op_type {
    PH_OP_TEXT,
    PH_OP_NUMBER, /* the command line and the API pass it as a string */
    PH_OP_SIZE,   /* likewise; it may have a unit */
    PH_OP_TIME,   /* a date or a period */
    PH_OP_PATH,   /* the command line makes it absolute, because the server has another working directory */
    PH_OP_FLAG,
    PH_OP_LIST,
    PH_OP_IDS, /* a list, which a route may give as one value */
    PH_OP_OBJECT,
};

enum ph_op_trait {
    /* The role in the rights check. Neither a task nor a caller with limited domains may give an argument without one. */
    PH_OP_SITE = 0,
    PH_OP_PLAIN = 1 << 0,
    /* It names users, addresses or domains. A caller with limited domains must give at least one such argument, and all that it gives
     * must be in its domains. The first row with this role is the account that the operation acts on. */
    PH_OP_NAME = 1 << 1,
    PH_OP_DESTINATION = 1 << 2, /* an address in the caller's domains, or outside the site */
    PH_OP_ANY_ROLE = PH_OP_PLAIN | PH_OP_NAME | PH_OP_DESTINATION,

    PH_OP_SECRET = 1 << 3, /* a credential, text of mail or a search phrase: the audit log omits its value */
    PH_OP_MAY_BE_EMPTY = 1 << 4, /* even with PH_OP_NO_EMPTY */

    /* On the command line: */
    PH_OP_WORD = 1 << 5, /* it has a position; the help shows its key in upper case */
    PH_OP_REQUIRED = 1 << 6,
    PH_OP_JOINED = 1 << 7, /* the values of a repeated --domain or --user are joined with commas */

    /* In a request to the API, unless the route's path has it: */
    PH_OP_IN_QUERY = 1 << 8,
    PH_OP_IN_BODY = 1 << 9,
    PH_OP_NEEDED_IN_BODY = 1 << 10, /* and the schema requires it */
    PH_OP_ANY_BODY = PH_OP_IN_BODY | PH_OP_NEEDED_IN_BODY,
};

struct ph_op_argument {
    const char *key; /* in the JSON object of arguments; NULL: an option that the command reads itself */
    enum ph_op_type type;
    unsigned traits;
    enum ph_cli_option option; /* 0: none; that is --config, which no row has */
    const char *api_name;      /* NULL: the key */
    const char *choices; /* the values that the OpenAPI document lists, separated by spaces; NULL: any */
    const char *help;    /* NULL: the general text of the option */
    const char *
        selects_by; /* it is a domain, and the list has only the items whose member of this name is in that domain */
};

static inline bool ph_op_is_list(const struct ph_op_argument *row)
{
    return row->type == PH_OP_LIST || row->type == PH_OP_IDS;
}

struct ph_op_declaration {
    const char *name;  /* "user add" */
    bool has_function; /* ph_admin_run can run it */
    unsigned scopes;   /* of auth/credential/tokens.h; any one of them is enough */
    unsigned flags;
    const struct ph_op_argument *arguments;
    size_t argument_count;

    /* The command: */
    const char *heading; /* in the help, for this command and those after it; NULL: as before */
    enum ph_cli_kind kind;
    enum ph_cli_content content;
    enum ph_cli_output output;
    const char *columns; /* of a list: keys of its items, separated by spaces */
    struct {
        enum ph_cli_option option;
        const char *operation;
        const char *columns;
        bool is_default_on_terminal;
    } details;               /* of PH_CLI_KIND_DETAILED_LIST: what OPTION runs and prints instead */
    bool ends_with_text;     /* in a pipe, the last column keeps its line breaks */
    bool takes_options_once; /* otherwise the last value counts */
    bool is_of_server;       /* it concerns the running server, so it opens no store if none answers */
    bool creates_store;      /* it sets up a site; other commands fail where data_dir holds no SQLite store */
    bool shows_preview;      /* before the warning (app/cli/output/preview.h) */
    bool needs_no_terminal;  /* without one, it proceeds as with --yes */
    const char *warning; /* to be confirmed, unless --yes is given; NULL: nothing is lost by the command */
    const char *summary;
    const char *text;    /* more for the manual; NULL: nothing */
    const char *example; /* a whole command line, without the program's name */
    bool shows_author;   /* the items have "author": a last column on a terminal, but not in a pipe */
};

/* The declarations that have a command, in the order of the help and the manual. */
extern const struct ph_op_declaration ph_cli_commands[];
extern const size_t ph_cli_command_count;

/* Returns NULL for an unknown NAME. */
const struct ph_op_declaration *ph_op_declaration(const char *name);
/* Reports whether the operation NAME has FLAG. */
bool ph_op_has_flag(const char *name, enum ph_op_flag flag);
/* Returns the position of DECLARATION in table/commands.def, followed by table/internal.def. */
size_t ph_op_index(const struct ph_op_declaration *declaration);
/* Numbers the operations that have a function from 1, for metrics. */
unsigned ph_op_number(const struct ph_op_declaration *declaration);

/* Returns the row of KEY, or NULL. */
const struct ph_op_argument *ph_op_argument(const struct ph_op_declaration *declaration, const char *key);
/* Returns the first row that has any of TRAITS, or NULL. */
const struct ph_op_argument *ph_op_first_with(const struct ph_op_declaration *declaration, unsigned traits);
/* Reports whether KEY is declared, with any of TRAITS. */
bool ph_op_has_trait(const struct ph_op_declaration *declaration, const char *key, unsigned traits);
/* Returns the value in ARGUMENTS of the first row with PH_OP_NAME, or NULL. */
const json_t *ph_op_first_name(const struct ph_op_declaration *declaration, const json_t *arguments);

#endif
