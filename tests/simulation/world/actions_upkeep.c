/* SPDX-License-Identifier: Apache-2.0 */
/* Imports, commands that only read, and rows that an operator deletes by hand. */
#include <sys/stat.h>

#include "base/json.h"
#include "simulation/world/faults.h"

enum { IMPORTED = 2 };

/* ---- Imports ---- */

static const char *make_maildir(const char *path)
{
    static const char *const parts[] = {"", "/cur", "/new", "/tmp"};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        (void)mkdir(sim_printf("%s%s", path, parts[i]), 0700);
    }
    return path;
}

/* A Maildir of Dovecot, with UIDs and UIDLs. Into an empty folder, the import takes them over. */
static void import_mail(const struct sim_step *step)
{
    static unsigned count;
    const char *name = sim_printf("maildir%u", ++count);
    const char *text = sim_printf("account import %s %s", sim_address(step->words[0]), name);
    const char *transfer = sim_printf("%c/transfer", 'a' + step->server);
    (void)mkdir(transfer, 0700);
    const char *folder = make_maildir(sim_printf("%s/%s", transfer, name));
    folder = strcmp(step->words[1], "INBOX") == 0
                 ? folder
                 : make_maildir(sim_printf("%s/.%s", folder, step->words[1]));
    const char *list = sim_printf("3 V%u N%d\n", 1000 + count, 10 * (IMPORTED + 1));
    struct sim_event *events[IMPORTED];
    for (unsigned i = 0; i < IMPORTED; i++) {
        const unsigned message = sim_new_message();
        events[i] = sim_begin((struct sim_event){
            SIM_APPEND, sim_printf("%s with m%u", text, message), .server = step->server,
            .name = step->words[0], .message = message, .folder = step->words[1], .is_import = true});
        sim_possible_effect(events[i], SIM_FOLDER, step->words[1], SIM_ON);
        const char *file = sim_printf("1799000000.M%u.host", message);
        (void)sim_write_file(sim_printf("%s/cur/%s:2,", folder, file), sim_message_text(message));
        const char *form =
            i == 0 ? "uidl-" : "00000000-0000-1000-8000-"; /* the second looks like a message id */
        list = sim_printf("%s%u P%s%012u :%s\n", list, 10 * (i + 1), form, message, file);
    }
    (void)sim_write_file(sim_printf("%s/dovecot-uidlist", folder), list);
    const struct sim_answer answer = sim_admin(step->server, text, NULL);
    const bool is_whole = ph_json_number(answer.result, "imported") == IMPORTED;
    for (unsigned i = 0; i < IMPORTED; i++) {
        (void)sim_end(events[i], is_whole ? answer.outcome : SIM_UNKNOWN, answer.error);
    }
    if (is_whole) {
        sim_reach("import");
    }
}

/* ---- Commands that only read ---- */

/* The output has the text, or with %c that of each server. */
static const struct report {
    const char *command, *text;
} reports[] = {
    {"audit --operation user", "user add"},
    {"alias list", ""},
    {"user list " SIM_DOMAIN, ""},
    {"quota list", ""},
    {"queue lanes", "%c." SIM_DOMAIN},
    {"status", ""},
    {"health", ""},
    {"task list", ""},
    {"domain show " SIM_DOMAIN, SIM_DOMAIN},
};

static void inspect(const struct sim_step *step)
{
    const struct report *report = &reports[(size_t)sim_now() % (sizeof reports / sizeof reports[0])];
    (void)sim_admin(step->server, report->command, NULL);
}

static void judge_report(unsigned server, const struct report *report)
{
    const struct sim_answer answer = sim_admin(server, report->command, NULL);
    const char *output = json_dumps(json_pack("[O, O?]", answer.items, answer.result), 0);
    for (unsigned other = 0; other < sim_settings.servers; other++) {
        const char *text =
            sim_starts(report->text, "%c") ? sim_printf("%c%s", 'a' + other, report->text + 2) : report->text;
        if (answer.outcome != SIM_DONE || strstr(output, text) == NULL) {
            sim_violation("site-unusable", 0, "`%s` on %c lacks \"%s\": %s", report->command, 'a' + server,
                          text, answer.error);
        }
    }
}

static void forget_tasks(const struct sim_step *step)
{
    (void)sim_admin(step->server, "task submit recompute-quotas", NULL);
    sim_sleep(SIM_GRACE);
    (void)sim_admin(step->server, "task submit recompute-quotas", NULL);
    sim_sleep(SIM_GRACE);
    (void)sim_admin_request(step->server, "task forget", json_pack("{s:s}", "seconds", "1"));
}

/* ---- Rows ---- */

static uint64_t lost_table; /* 0: none */

void sim_lose_row_and_repair(void)
{
    static const struct {
        const char *table, *repair;
    } losses[] = {{"pop3metadata", "fix-pop3-inconsistencies"},
                  {"messageidtable", "solve-message-inconsistencies"}};
    if (lost_table == 0 || !sim_cassandra_delete_row(losses[lost_table % 2].table, sim_settings.schedule)) {
        return;
    }
    sim_reach("row-lost");
    (void)sim_admin(0, "solve-mailbox-inconsistencies",
                    NULL); /* the other repairs skip a mailbox whose creation was interrupted */
    struct sim_event *event = sim_begin((struct sim_event){SIM_COMMAND, losses[lost_table % 2].repair});
    event->action = "lose-row";
    if (sim_admin_event(event, NULL).outcome != SIM_DONE) {
        sim_violation("site-unusable", 0, "`%s` on a: %s", event->text, event->reply);
    }
    sim_sleep(SIM_GRACE);
}

static void judge_reports(void)
{
    const unsigned server = (unsigned)(sim_settings.schedule % sim_settings.servers);
    if (sim_history.excused != 0) {
        return;
    }
    for (size_t i = 0; i < sizeof reports / sizeof reports[0]; i++) {
        judge_report(server, &reports[i]);
    }
}

static const struct sim_action actions[] = {
    {"import", "ui", SIM_MESSAGES, 3, import_mail},
    {"inspect", "", SIM_UPKEEP, 4, inspect},
    {"forget-tasks", "", SIM_UPKEEP, 1, forget_tasks},
    {0},
};

static const struct sim_option options[] = {
    {"lost_row", &lost_table, "0 0 0 0 0 0 1 2"},
    {0},
};

static const struct sim_theme themes[] = {
    {"imports",
     "import import import import deliver read survey survey sync delete delete move flag admin-clear fetch delete-folder"},
    {0},
};

const struct sim_area sim_upkeep_area = {.actions = actions,
                                         .options = options,
                                         .themes = themes,
                                         .paths = "import row-lost",
                                         .after_audit = judge_reports};
