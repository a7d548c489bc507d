/* SPDX-License-Identifier: Apache-2.0 */
/* Two settings of James 3.9 that show in its mailboxes: uid.modseq.increment and james.mailbox.folder.delimiter. */
#include <stdio.h>
#include <string.h>

#include "app/setup/doctor_james.h"

enum { COUNTERS_SAMPLE = 500 };

static bool take_highest(json_t *row, void *ctx)
{
    json_int_t *highest = ctx;
    const json_int_t number = json_integer_value(json_object_iter_value(json_object_iter(row)));
    *highest = number > *highest ? number : *highest;
    return true;
}

struct counters {
    struct ph_doctor_james *james;
    json_int_t distance; /* the largest from a counter to a UID */
};

/* The counter is read again, because a delivery may have advanced it. */
static bool take_counter(json_t *row, void *ctx)
{
    struct counters *counters = ctx;
    json_int_t counter = json_integer_value(json_object_get(row, "nextuid"));
    json_int_t highest = 0;
    char mailbox[64]; /* the column is a timeuuid, so its text is a CQL literal */
    char above[160];
    snprintf(mailbox, sizeof mailbox, "mailboxid = %.36s", ph_doctor_james_text(row, "mailboxid"));
    snprintf(above, sizeof above, "%s AND uid > %lld AND uid <= %lu ORDER BY uid DESC", mailbox,
             (long long)counter, (unsigned long)UINT32_MAX);
    const struct ph_app_select uid = {"messageidtable", "uid", above, .rows_max = 1};
    const struct ph_app_select again = {"messagecounter", "nextuid", mailbox, .wants_quorum = true};
    if (!ph_doctor_james_read(counters->james, &uid, take_highest, &highest) ||
        (highest > 0 && !ph_doctor_james_read(counters->james, &again, take_highest, &counter))) {
        return false;
    }
    counters->distance = highest - counter > counters->distance ? highest - counter : counters->distance;
    return true;
}

static void check_counters(struct ph_doctor_james *james)
{
    const struct ph_config_cassandra *section = &james->doctor->config->root->cassandra;
    const struct ph_app_select select = {"messagecounter", "mailboxid, nextuid", .rows_max = COUNTERS_SAMPLE};
    struct counters counters = {james};
    if (ph_doctor_james_read(james, &select, take_counter, &counters) &&
        counters.distance > (json_int_t)section->james_uid_increment) {
        ph_doctor_wrong(
            james->doctor,
            "Posthouse defers new mail for such a mailbox, because it would replace James's messages.",
            "set cassandra.james_uid_increment to uid.modseq.increment in James's cassandra.properties; "
            "if they are equal already, raise both to this number",
            "James's UIDs are up to %lld above their counters, but cassandra.james_uid_increment is %u",
            (long long)counters.distance, section->james_uid_increment);
    }
}

/* The keys are "USER\nNAME". */
static bool take_name(json_t *row, void *ctx)
{
    json_auto_t *key =
        json_sprintf("%s\n%s", ph_doctor_james_text(row, "user"), ph_doctor_james_text(row, "mailboxname"));
    (void)json_object_set_new(ctx, json_string_value(key), json_true());
    return true;
}

/* Returns how many NAMES have DELIMITER after the name of another mailbox. */
static size_t count_children(json_t *names, char delimiter)
{
    size_t count = 0;
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        const char *key = json_object_iter_key(at);
        const char *end = strrchr(strchr(key, '\n'), delimiter);
        count += end != NULL && json_object_getn(names, key, (size_t)(end - key)) != NULL ? 1 : 0;
    }
    return count;
}

/* James creates the parents of a mailbox, so its delimiter is the one that leads to them. */
static void check_delimiter(struct ph_doctor_james *james)
{
    const struct ph_app_select select = {"mailboxpathv3", "user, mailboxname",
                                         .rows_max = PH_DOCTOR_JAMES_SAMPLE};
    json_auto_t *names = json_object();
    if (!ph_doctor_james_read(james, &select, take_name, names)) {
        return;
    }
    const size_t with_dot = count_children(names, '.');
    for (const char *delimiter = "/|,:;"; *delimiter != '\0'; delimiter++) {
        if (count_children(names, *delimiter) > with_dot) {
            ph_doctor_wrong(
                james->doctor,
                "In a shared keyspace, Posthouse separates folders only at dots. It would show subfolders at the "
                "top level, and split names that have a dot.",
                "unless james.mailbox.folder.delimiter is dot, import the mail over IMAP instead",
                "James seems to separate folders with \"%c\" (james.mailbox.folder.delimiter)", *delimiter);
        }
    }
}

void ph_doctor_james_mailboxes(struct ph_doctor_james *james)
{
    check_counters(james);
    check_delimiter(james);
}
