/* SPDX-License-Identifier: Apache-2.0 */
#include "app/setup/doctor_james.h"

#include <stdio.h>
#include <string.h>

#include "app/command/terminal.h"

enum { EXAMPLES_MAX = 3, EXAMPLE_BYTES = 76 };

static ph_doctor_james_check *const checks[] = {
    ph_doctor_james_settings,  ph_doctor_james_quota, ph_doctor_james_blobs,
    ph_doctor_james_mappings,  ph_doctor_james_pop3,  ph_doctor_james_deployment,
    ph_doctor_james_features,  ph_doctor_james_users, ph_doctor_james_properties,
    ph_doctor_james_mailboxes,
};

bool ph_doctor_james_read(struct ph_doctor_james *james, const struct ph_app_select *select,
                          ph_app_reader_each *each, void *ctx)
{
    struct ph_error err = {0};
    if (!ph_app_reader_has(james->reader, select->table, NULL) ||
        ph_app_reader_select(james->reader, select, each, ctx, &err) == PH_OK) {
        return true;
    }
    ph_doctor_wrong(james->doctor, "The report on James's features is incomplete.",
                    "check nodetool status and the role's SELECT permission, then run posthouse doctor again",
                    "cannot read James's table %s", err.text);
    return false;
}

static bool take_any(json_t *row, void *ctx)
{
    (void)row;
    *(bool *)ctx = true;
    return false;
}

int ph_doctor_james_probe(struct ph_doctor_james *james, struct ph_app_select select)
{
    bool has_row = false;
    select.rows_max = 1;
    return ph_doctor_james_read(james, &select, take_any, &has_row) ? has_row : -1;
}

const char *ph_doctor_james_text(const json_t *row, const char *column)
{
    const char *text = json_string_value(json_object_get(row, column));
    return text == NULL ? "" : text;
}

void ph_doctor_james_count(struct ph_doctor_james_tally *tally, const char *name)
{
    tally->count++;
    if (tally->count > EXAMPLES_MAX + 1) {
        return;
    }
    const char *shown = tally->count > EXAMPLES_MAX ? "..." : name;
    size_t len = strnlen(shown, EXAMPLE_BYTES);
    while (len > 0 && ((unsigned char)shown[len] & 0xC0) == 0x80) { /* do not cut a UTF-8 sequence */
        len--;
    }
    size_t used = strlen(tally->examples);
    struct ph_buf safe = PH_BUF(EXAMPLE_BYTES + 1);
    ph_terminal_escape(ph_bytes_of(shown, len), &safe); /* users choose these names */
    snprintf(tally->examples + used, sizeof tally->examples - used, "%s%s", tally->count > 1 ? ", " : "",
             ph_buf_cstr(&safe));
    ph_buf_fini(&safe);
}

void ph_doctor_james_settings(struct ph_doctor_james *james)
{
    const struct ph_config_cassandra *section = &james->doctor->config->root->cassandra;
    if (!section->shared_with_james) {
        ph_doctor_wrong(james->doctor, "James could not read the mail that Posthouse stores.",
                        "set cassandra.shared_with_james: true; see docs/cluster/james.md",
                        "keyspace %.48s belongs to Apache James, but cassandra.shared_with_james is false",
                        section->keyspace);
    }
}

void ph_doctor_james(struct ph_doctor *doctor)
{
    const struct ph_config_root *root = doctor->config->root;
    struct ph_doctor_james james = {.doctor = doctor};
    struct ph_error err = {0};
    doctor->is_irrelevant = true;
    if (root->store.engine != PH_CONFIG_ENGINE_CASSANDRA) {
        return;
    }
    if (ph_app_reader_open(doctor->config, &james.reader, &err) != PH_OK) {
        if (root->cassandra.shared_with_james) {
            ph_doctor_note(doctor, "cannot query Cassandra: %s", err.text);
        }
        return;
    }
    /* A keyspace that is not shared has no `schemaversion`. */
    if (ph_app_reader_has(james.reader, "schemaversion", NULL) ||
        (root->cassandra.shared_with_james && ph_app_reader_has(james.reader, "mailbox", NULL))) {
        doctor->is_irrelevant = false;
        for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
            checks[i](&james);
        }
    }
    ph_app_reader_close(&james.reader);
}
