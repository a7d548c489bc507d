/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ids of the statements in statements.def. Their type in interfaces is ph_stmt_id (db/statement.h).
 *
 * A new statement recompiles every file that includes this header, so only files that name a statement include it (tools/check-includes).
 */
#ifndef PH_DB_STATEMENT_IDS_H
#define PH_DB_STATEMENT_IDS_H

enum {
#define X(name, kind, condition, sql) PH_STMT_##name,
#include "db/statements.def"
#undef X
    PH_STMT_COUNT
};

#endif
