/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "db/db-private.h"
#include "db/statement_ids.h"

static bool begins(const char *sql, const char *words)
{
    return strncmp(sql, words, strlen(words)) == 0;
}

static bool writes_lists(const char *sql)
{
    return begins(sql, "INSERT INTO pop3metadata") || begins(sql, "INSERT OR REPLACE INTO pop3metadata") ||
           begins(sql, "DELETE FROM pop3metadata") || begins(sql, "UPDATE pop3metadata");
}

/* A statement that nobody counts would leave lists in memory that are no longer true. */
static void test_every_statement_that_writes_lists_is_known(void **state)
{
    (void)state;
    unsigned count = 0;
    for (ph_stmt_id stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        const struct ph_stmt_info *info = ph_stmt_info(stmt);
        bool is_writer = info->kind == PH_STMT_WRITE && info->sql != NULL && writes_lists(info->sql);
        is_writer = is_writer || stmt == PH_STMT_POP3_METADATA_INSERT_CHECKED; /* it has only CQL */
        count += is_writer;
        if (is_writer != (ph_stmt_lists(stmt) != PH_LISTS_OF_NONE)) {
            fail_msg("%s", info->name);
        }
        if (ph_stmt_lists(stmt) == PH_LISTS_OF_FIRST && info->sql != NULL) {
            assert_true(strstr(info->sql, "mailboxId = ?1") != NULL ||
                        strstr(info->sql, "VALUES (?1,") != NULL);
        }
    }
    assert_in_range(count, 5, 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_statement_that_writes_lists_is_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
