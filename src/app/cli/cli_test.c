/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The command line as words: options anywhere, arguments by the table, and what is said about wrong usage.
 */
#include "app/cli/cli.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "app/cli/help/help.h"
#include "base/arena.h"

enum { WORDS_MAX = 16 };

/* Splits TEXT as a shell does: at spaces outside single quotes, and up to a redirection. */
static int parse(const char *text, struct ph_cli_call *call, struct ph_error *err)
{
    static char space[512];
    char *argv[WORDS_MAX] = {(char[]){"posthouse"}};
    int argc = 1;
    size_t used = 0;
    struct ph_bytes rest = ph_bytes_str(text);
    while (rest.len > 0 && rest.ptr[0] != '<') {
        const bool is_quoted = rest.ptr[0] == '\'';
        rest = ph_bytes_from(rest, is_quoted ? 1 : 0);
        const struct ph_bytes word = ph_bytes_first(rest, ph_bytes_find(rest, is_quoted ? '\'' : ' '));
        rest = ph_bytes_from(rest, word.len + (is_quoted ? 2 : 1));
        assert_true(argc < WORDS_MAX && used + word.len < sizeof space);
        memcpy(space + used, word.ptr, word.len);
        space[used + word.len] = '\0';
        argv[argc++] = space + used;
        used += word.len + 1;
    }
    *err = (struct ph_error){0};
    return ph_cli_parse(argc, argv, call, err);
}

static void expect_call(const char *text, struct ph_cli_call *call, const char *command)
{
    struct ph_error err;
    int result = parse(text, call, &err);
    assert_string_equal(err.text, "");
    assert_int_equal(result, PH_OK);
    assert_string_equal(call->command->name, command);
}

static void expect_usage(const char *text, const char *expected)
{
    struct ph_cli_call call;
    struct ph_error err;
    assert_int_equal(parse(text, &call, &err), PH_EINVALID);
    assert_string_equal(err.text, expected);
}

static void test_arguments(void **state)
{
    (void)state;
    struct ph_cli_call call;
    expect_call("serve", &call, "serve");
    assert_int_equal(call.word_count, 0);
    expect_call("user add a@example.org", &call, "user add");
    assert_int_equal(call.word_count, 1);
    assert_string_equal(call.words[0], "a@example.org");
    expect_call("user list", &call, "user list");
    expect_call("user list example.org", &call, "user list");
    expect_call("deliver a b c", &call, "deliver");
    assert_int_equal(call.word_count, 3);
    assert_string_equal(call.words[2], "c");
}

static void test_options_before_and_behind(void **state)
{
    (void)state;
    struct ph_cli_call call;
    expect_call("--config /x --json user add a@b --set hostname=h", &call, "user add");
    assert_string_equal(ph_cli_config_path(&call), "/x");
    assert_true(ph_cli_has(&call, PH_CLI_JSON));
    assert_int_equal(call.override_count, 1);
    assert_string_equal(call.overrides[0], "hostname=h");
    expect_call("user --config=/y add --set=a=b a@b -c /z --set c=d", &call, "user add");
    assert_string_equal(ph_cli_config_path(&call), "/z");
    assert_int_equal(call.override_count, 2);
    assert_string_equal(call.overrides[0], "a=b");
    assert_string_equal(call.overrides[1], "c=d");
    expect_call("status", &call, "status");
    assert_string_equal(ph_cli_config_path(&call), "/etc/posthouse/posthouse.yaml");
}

static void test_short_options(void **state)
{
    (void)state;
    struct ph_cli_call call;
    expect_call("deliver -f s@example.org a", &call, "deliver");
    assert_string_equal(call.values[PH_CLI_SENDER], "s@example.org");
    expect_call("deliver -fs@example.org a", &call, "deliver");
    assert_string_equal(call.values[PH_CLI_SENDER], "s@example.org");
    expect_call("deliver -f '' a", &call, "deliver");
    assert_string_equal(call.values[PH_CLI_SENDER], "");
    expect_call("deliver --sender= a", &call, "deliver");
    assert_string_equal(call.values[PH_CLI_SENDER], "");
}

static void test_double_hyphen(void **state)
{
    (void)state;
    struct ph_cli_call call;
    expect_call("mailbox create -- a@b --json", &call, "mailbox create");
    assert_false(ph_cli_has(&call, PH_CLI_JSON));
    assert_string_equal(call.words[1], "--json");
    expect_call("deliver -", &call, "deliver");
    assert_string_equal(call.words[0], "-");
}

static void test_wrong_usage(void **state)
{
    (void)state;
    expect_usage("", "expected a command");
    expect_usage("fly", "no such command: fly");
    expect_usage("user", "user: expected a subcommand");
    expect_usage("user fly", "no such command: user fly");
    expect_usage("user add", "user add: expected USER");
    expect_usage("alias add a@b", "alias add: expected TARGET");
    expect_usage("user add a b", "user add: unexpected argument \"b\"");
    expect_usage("user list a b", "user list: unexpected argument \"b\"");
    expect_usage("serve x", "serve: unexpected argument \"x\"");
    expect_usage("message delete a@b", "message delete: expected ID");
    expect_usage("--config", "--config: expected FILE");
    expect_usage("status --frob", "no such option: --frob");
    expect_usage("status --js", "no such option: --js; did you mean `--json`?");
    expect_usage("status -x", "no such option: -x");
    expect_usage("status --json=yes", "--json: does not take a value");
    expect_usage("status -jx", "--json: does not take a value");
    expect_usage("status --yes", "status: does not accept --yes");
    expect_usage("user add a@b --type alias", "user add: does not accept --type");
}

static void test_a_password_is_no_argument(void **state)
{
    (void)state;
    expect_usage("user add a@b secret", "user add: unexpected argument \"secret\"");
    expect_usage("user add a@b --password secret",
                 "no such option: --password; did you mean `--password-stdin`?");
    expect_usage("user add a@b --password-stdin=secret", "--password-stdin: does not take a value");
}

static char *help_text(const char *command)
{
    struct ph_cli_call call;
    struct ph_error err;
    assert_int_equal(parse(command, &call, &err), PH_OK);
    assert_true(ph_cli_has(&call, PH_CLI_HELP));
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    assert_non_null(out);
    ph_help_print(out, 1000, &call);
    fclose(out);
    return text;
}

static void test_help(void **state)
{
    (void)state;
    char *all = help_text("--help");
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        assert_non_null(strstr(all, ph_cli_commands[i].name));
        assert_non_null(strstr(all, ph_cli_commands[i].summary));
    }
    free(all);
    char *group = help_text("alias --help");
    assert_non_null(strstr(group, "alias list"));
    assert_null(strstr(group, "user add"));
    free(group);
    char *one = help_text("--help user add");
    assert_non_null(strstr(one, "posthouse [OPTION]... user add USER"));
    assert_non_null(strstr(one, "--password-stdin"));
    assert_null(strstr(one, "--type"));
    free(one);
}

static void test_help_and_version_have_the_usual_spellings(void **state)
{
    (void)state;
    struct ph_cli_call call;
    expect_call("--version", &call, "version");
    expect_call("-V --json", &call, "version");
    expect_usage("user list -V", "user list: does not accept --version");
    expect_call("help user add", &call, "user add");
    assert_true(ph_cli_has(&call, PH_CLI_HELP));
    expect_call("help help", &call, "help");
    expect_usage("help fly", "no such command: fly");
    char *mirror = help_text("help mirror");
    assert_non_null(strstr(mirror, "  mirror promote"));
    free(mirror);
}

static void test_every_command_has_an_example_that_parses(void **state)
{
    (void)state;
    assert_non_null(ph_cli_commands[0].heading);
    for (size_t i = 0; i < ph_cli_command_count; i++) {
        const struct ph_op_declaration *command = &ph_cli_commands[i];
        struct ph_cli_call call;
        struct ph_error err = {0};
        if (command->example == NULL || parse(command->example, &call, &err) != PH_OK ||
            (call.command != command && command->kind != PH_CLI_KIND_HELP)) {
            fail_msg("%s: the example is missing, wrong, or of another command. %s", command->name, err.text);
        }
        for (size_t k = 0; k < command->argument_count; k++) {
            const struct ph_op_argument *row = &command->arguments[k];
            const bool has_own_option = row->option != 0 && !ph_cli_is_common(row->option);
            if ((row->key != NULL && ph_op_argument(command, row->key) != row) ||
                (has_own_option && ph_cli_option_row(command, row->option) != row)) {
                fail_msg("%s: row %zu repeats a key or an option", command->name, k);
            }
            if (row->key != NULL && row->option != 0 &&
                (row->type == PH_OP_FLAG) != (ph_cli_option_infos[row->option].value == NULL)) {
                fail_msg("%s: the type of %s does not suit its option", command->name, row->key);
            }
        }
    }
}

static void test_mistakes_get_a_suggestion(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"stauts", "status"},
        {"histroy a@b", "history"},
        {"usr", "user"},
        {"usr add a@b", "user add"},
        {"add user a@b", "user add"},
        {"user lsit", "user list"},
        {"user delete a@b", "user remove"},
        {"user password a@b", "user passwd"},
        {"passwd a@b", "user passwd"},
        {"queue flush", "queue retry"},
        {"queue remove", "queue delete"},
        {"quota get", "quota show"},
        {"quota recalc", "recompute-quotas"},
        {"mailq", "queue list"},
        {"mirror statsu", "mirror status"},
        {"task submit chek", "check"},
        {"help usr", "user"},
        {"--dryrun user remove a@b", "--dry-run"},
        {"message list a@b --folder Sent", "--mailbox"},
        {"mailbox delete a@b c --force", "--yes"},
        {"--verison", "--version"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct ph_cli_call call;
        struct ph_error err;
        char expected[64];
        (void)snprintf(expected, sizeof expected, "; did you mean `%s`?", cases[i][1]);
        if (parse(cases[i][0], &call, &err) != PH_EINVALID || strstr(err.text, expected) == NULL) {
            fail_msg("%s: %s", cases[i][0], err.text);
        }
    }
    expect_usage("expire all", "expire: --age is required");
    expect_usage("task submit expire all", "expire: --age is required");
}

static void test_exit_codes(void **state)
{
    (void)state;
    assert_int_equal(ph_cli_exit_code(PH_OK), 0);
    assert_int_equal(ph_cli_exit_code(PH_EINVALID), 65);
    assert_int_equal(ph_cli_exit_code(PH_ENOTFOUND), 67);
    assert_int_equal(ph_cli_exit_code(PH_EUNAVAILABLE), 69);
    assert_int_equal(ph_cli_exit_code(PH_EBUG), 70);
    assert_int_equal(ph_cli_exit_code(PH_ECONFLICT), 73);
    assert_int_equal(ph_cli_exit_code(PH_EBUSY), 75);
    assert_int_equal(ph_cli_exit_code(PH_EUNKNOWN_OUTCOME), 75);
    assert_int_equal(ph_cli_exit_code(PH_EDENIED), 77);
}

static void repeated_names_are_kept(void **state)
{
    (void)state;
    static struct ph_cli_call call;
    struct ph_error err = {0};
    struct ph_arena arena;
    const char *const *names = NULL;
    size_t count = 0;
    ph_arena_init(&arena, 0);
    expect_call("queue list --user a,b --domain x, --user=c", &call, "queue list");
    assert_string_equal(call.values[PH_CLI_USER], "c");
    assert_int_equal(ph_cli_names(&call, PH_CLI_USER, &arena, &names, &count, &err), PH_OK);
    assert_int_equal(count, 3);
    assert_string_equal(names[0], "a");
    assert_string_equal(names[1], "b");
    assert_string_equal(names[2], "c");
    assert_int_equal(ph_cli_names(&call, PH_CLI_DOMAIN, &arena, &names, &count, &err), PH_EINVALID);
    ph_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repeated_names_are_kept),
        cmocka_unit_test(test_arguments),
        cmocka_unit_test(test_options_before_and_behind),
        cmocka_unit_test(test_short_options),
        cmocka_unit_test(test_double_hyphen),
        cmocka_unit_test(test_wrong_usage),
        cmocka_unit_test(test_a_password_is_no_argument),
        cmocka_unit_test(test_help),
        cmocka_unit_test(test_help_and_version_have_the_usual_spellings),
        cmocka_unit_test(test_every_command_has_an_example_that_parses),
        cmocka_unit_test(test_mistakes_get_a_suggestion),
        cmocka_unit_test(test_exit_codes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
