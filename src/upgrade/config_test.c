/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/local.h"
#include "upgrade/config.h"

#define MARK(level) "# Converted by `posthouse schema upgrade` from level " #level ". Keep this line."
#define KEPT "  # the former default"
/* With these, a file of level 4 needs no old value. */
#define VAULT "vault: {days: 7}\n"
#define MAILBOXES "mailboxes: {separator: /, defaults: []}\n"
#define LEVEL_4 "compatibility_level: 4\n"

#define LOCAL_CONFIG(name) PH_LOCAL(ph_upgrade_config_fini) struct ph_upgrade_config name = {0}

static void convert(const char *text, bool is_old_site, struct ph_upgrade_config *out)
{
    struct ph_error err = {0};
    if (ph_upgrade_config_convert("f.yaml", ph_bytes_str(text), is_old_site, out, &err) != PH_OK) {
        fail_msg("%s\n%s", err.text, text);
    }
}

static void assert_converts(const char *text, const char *expected)
{
    LOCAL_CONFIG(first);
    LOCAL_CONFIG(second);
    convert(text, true, &first);
    assert_string_equal(ph_buf_cstr(&first.text), expected);
    convert(expected, true, &second);
    assert_false(second.differs);
    assert_int_equal(second.level, first.level);
}

static void test_block_style(void **state)
{
    (void)state;
    assert_converts(
        "# Büro ✉\n\n# Selects the defaults of all other keys. An upgrade never raises it.\n" LEVEL_4
        "\nquota:\n    octets: 5  # small\nimap:\n  'news_seconds': 3\n"
        "mailboxes:  # folders\n    # why\n    separator: /\n"
        "sandbox:\n  front_process: false  # for now\n  landlock: true\n"
        "store:\n  check_identity:\n    true\n",
        MARK(4) "\n# Büro ✉\n\nquota:\n    bytes: 5  # small\nimap:\n  'poll_seconds': 3\n"
                "mailboxes:  # folders\n    defaults: []" KEPT "\n    # why\n    separator: /\n"
                "sandbox:\n  # for now\n  landlock: true\nstore:\n\nvault:\n  days: 0" KEPT "\n");
}

static void test_flow_style(void **state)
{
    (void)state;
    assert_converts(
        "{\"compatibility_level\":4, \"quota\":{\"octets\":5}, vault: , mailboxes: {},\n"
        " tls: {a: é, client_cbc_suites: true}, smtp: {known_may_idle: true}}",
        MARK(4) "\n{\"quota\":{\"bytes\":5}, vault: {days: 0}, mailboxes: {defaults: [], separator: \".\"},\n"
                " tls: {a: é}, smtp: {}}");
    assert_converts("{" MAILBOXES ", " LEVEL_4 "}", MARK(4) "\n{vault: {days: 0}, " MAILBOXES "\n}");
}

static void test_lists(void **state)
{
    (void)state;
    assert_converts(
        LEVEL_4 VAULT MAILBOXES
        "milters:\n- quarantine_holds: true\n  address: a\n- &m {address: b, quarantine_holds: false}\n"
        "- *m\n- address: c\n  quarantine_holds: true",
        MARK(4) "\n" VAULT MAILBOXES "milters:\n- address: a\n- &m {address: b}\n- *m\n- address: c\n");
}

static void test_empty_sections_and_ends(void **state)
{
    (void)state;
    assert_converts(LEVEL_4 "vault:  # none\n  # days: 3\n" MAILBOXES,
                    MARK(4) "\nvault:  # none\n  days: 0" KEPT "\n  # days: 3\n" MAILBOXES);
    assert_converts(LEVEL_4 MAILBOXES "vault: ~", MARK(4) "\n" MAILBOXES "vault:\n  days: 0" KEPT);
    assert_converts("---\n  " LEVEL_4 "  " MAILBOXES "...\n",
                    MARK(4) "\n---\n  " MAILBOXES "\n  vault:\n    days: 0" KEPT "\n...\n");
    /* A line break after this text would become part of it. */
    assert_converts(LEVEL_4 MAILBOXES "quota:\n  warning_text: |\n    Full",
                    MARK(4) "\n\nvault:\n  days: 0" KEPT "\n" MAILBOXES
                            "quota:\n  warning_text: |\n    Full");
}

static void test_windows(void **state)
{
    (void)state;
    assert_converts("\xEF\xBB\xBF"
                    "compatibility_level: 4\r\nmailboxes:\r\n  defaults: []\r\n",
                    "\xEF\xBB\xBF" MARK(4) "\r\nmailboxes:\r\n  separator: \".\"" KEPT
                                           "\r\n  defaults: []\r\n\r\nvault:\r\n  days: 0" KEPT "\r\n");
    LOCAL_CONFIG(config);
    assert_int_equal(ph_upgrade_config_convert("f",
                                               PH_BYTES("\xFF\xFE"
                                                        "a\0:\0 \0b\0\n\0"),
                                               true, &config, NULL),
                     PH_OK);
    assert_non_null(strstr(ph_buf_cstr(&config.text), MARK(0) "\na: b\n"));
}

static void test_refusals(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"compatibility_level: 5\n", "compatibility_level: expected a number from 0 to 4"},
        {"sandbox: {front_process: &on true, landlock: *on}\n",
         "cannot remove sandbox.front_process, because an alias refers to its anchor"},
        {"vault: &none {}\nerasure: *none\n",
         "cannot add vault.days: 0, because an alias shares its section"},
        {"quota: {octets: 1, bytes: 2}\n", "cannot rename quota.octets, because bytes is set too"},
        {"vault: 30\n", "because vault is not a section with keys"},
        {"? compatibility_level\n: 4\n", "because the edit would change other values"},
        {"a: [[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]\n", "too deeply nested"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        LOCAL_CONFIG(config);
        struct ph_error err = {0};
        const int result =
            ph_upgrade_config_convert("f.yaml", ph_bytes_str(cases[i][0]), true, &config, &err);
        if (result != PH_EINVALID || strstr(err.text, cases[i][1]) == NULL) {
            fail_msg("%s: \"%s\"", cases[i][0], err.text);
        }
    }
}

static void test_unchanged(void **state)
{
    (void)state;
    static const char *const texts[] = {"", "hostname: a\n", "a: [\n" LEVEL_4, "- a\n", MARK(0) "\n"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        LOCAL_CONFIG(config);
        convert(texts[i], false, &config);
        assert_false(config.differs);
        assert_non_null(config.text.ptr);
        assert_string_equal(ph_buf_cstr(&config.text), texts[i]);
        assert_int_equal(config.changes.len, 0);
    }
}

static void test_changes(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *listed;
        const char *not_listed;
        bool is_new_site;
    } cases[] = {
        {"", "keep limits.connections_per_address: 100", "notifications"},
        {"", "keep vault.quota_percent: 0", "milter"},
        {"", "keep erasure.deadline_days: 0", "keep sandbox"},
        {"", "`user remove` needs --yes", "remove compatibility_level"},
        {"compatibility_level: 2", "keep vault.quota_percent: 0", "erasure"},
        {"compatibility_level: 2\noutbound: {mode: relay}", "keep sandbox.connect_ports: [any]",
         "only to the ports"},
        {"compatibility_level: 3", "keep limits.known_recipients: 0", "quota_percent"},
        {LEVEL_4, "always isolated", "limits"},
        {LEVEL_4, "(smtp.check_from_header)", "front process"},
        {LEVEL_4 "smtp: {check_from_header: false}", "keep vault.days: 0", "check_from_header"},
        {LEVEL_4 "limits: {connections_per_address: 9}", "keep limits.connections_per_user: 0", "known"},
        {LEVEL_4 "limits: {recipients: 9}", "keep limits.known_recipients: 0", "limits.conn"},
        {LEVEL_4 "smtp: {bare_newline: reject}", "each bare LF", "session open"},
        {LEVEL_4 "sandbox: {front_process: False}", "separate front process", "CBC"},
        {"sandbox: {front_process: True}", "remove sandbox.front_process", "separate front process"},
        {LEVEL_4 "sender_auth: {dkim: false}", "keep sender_auth.dmarc: false", "fails DMARC"},
        {LEVEL_4 "sender_auth: {dmarc: true}", "keep sender_auth.trusted_networks: []", "SPF"},
        /* A removed key in a file that may be new does not turn the vault off. */
        {"quota: {octets: 1}", "kept for 30 days", "keep vault.days", true},
        {MARK(0) "\nsandbox: {front_process: false}", "separate front process", "keep", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        LOCAL_CONFIG(config);
        convert(cases[i].text, !cases[i].is_new_site, &config);
        const char *changes = ph_buf_cstr(&config.changes);
        if (strstr(changes, cases[i].listed) == NULL || strstr(changes, cases[i].not_listed) != NULL) {
            fail_msg("case %zu:\n%s", i, changes);
        }
    }
}

/* ---- Files ---- */

static void ignore(const char *text, const char *statement, void *ctx)
{
    (void)text;
    (void)statement;
    (void)ctx;
}

static void put_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static void assert_file(const char *path, const char *expected)
{
    char text[1024] = "";
    struct stat info;
    FILE *file = fopen(path, "re");
    assert_non_null(file);
    assert_true(fread(text, 1, sizeof text - 1, file) > 0);
    assert_int_equal(fstat(fileno(file), &info), 0);
    assert_int_equal(fclose(file), 0);
    assert_string_equal(text, expected);
    assert_int_equal(info.st_mode & ACCESSPERMS, 0640);
}

static int write_within(const struct ph_upgrade_config *config, rlim_t max_bytes)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){max_bytes, limit.rlim_max}), 0);
    const int result = ph_upgrade_config_write(config, &(struct ph_upgrade_report){.each = ignore}, NULL);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    return result;
}

static void test_writing(void **state)
{
    (void)state;
    char directory[] = "/tmp/posthouse-config-XXXXXX";
    assert_non_null(mkdtemp(directory));
    assert_int_equal(chdir(directory), 0);
    put_file("real", LEVEL_4);
    put_file("real.upgrading", "left by a kill");
    assert_int_equal(chmod("real", 0640), 0);
    assert_int_equal(symlink("real", "link"), 0);
    LOCAL_CONFIG(config);
    assert_int_equal(ph_upgrade_config_read("link", false, &config, NULL), PH_OK);

    /* There is no room for the copy, and then none for the new file. */
    assert_int_not_equal(write_within(&config, 5), PH_OK);
    assert_int_equal(access("real.before-upgrade", F_OK), -1);
    assert_int_not_equal(write_within(&config, sizeof LEVEL_4), PH_OK);
    assert_file("real", LEVEL_4);
    assert_int_equal(write_within(&config, 1024), PH_OK);
    assert_file("real", ph_buf_cstr(&config.text));
    assert_int_equal(write_within(&config, 1024), PH_ECONFLICT);

    put_file("real", LEVEL_4 VAULT);
    ph_upgrade_config_fini(&config);
    assert_int_equal(ph_upgrade_config_read("link", false, &config, NULL), PH_OK);
    assert_int_equal(write_within(&config, 1024), PH_OK);
    assert_file("real.before-upgrade", LEVEL_4);
    assert_file("real.before-upgrade.2", LEVEL_4 VAULT);

    static const char *const names[] = {"link", "real", "real.before-upgrade", "real.before-upgrade.2"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(unlink(names[i]), 0);
    }
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_block_style), cmocka_unit_test(test_flow_style),
        cmocka_unit_test(test_lists),       cmocka_unit_test(test_empty_sections_and_ends),
        cmocka_unit_test(test_windows),     cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_unchanged),   cmocka_unit_test(test_changes),
        cmocka_unit_test(test_writing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
