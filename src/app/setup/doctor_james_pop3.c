/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks pop3.james_uidls against the James application that created the keyspace. Only James's distributed POP3
 * application creates pop3metadata. James gives its tables a comment and Posthouse does not, which shows who created a
 * table even after `schema upgrade`.
 */
#include "app/setup/doctor_james.h"

static bool serves_pop3(const struct ph_config_root *root)
{
    for (size_t i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].protocol == PH_CONFIG_PROTOCOL_POP3) {
            return true;
        }
    }
    return false;
}

static void report_missing_setting(struct ph_doctor_james *james)
{
    static const char what[] = "James uses IMAP UIDs as POP3 UIDLs here, but pop3.james_uidls is false";
    static const char why[] = "POP3 clients would download all mail again, and would not see James's "
                              "deliveries and deletions.";
    if (ph_app_reader_has(james->reader, "pop3metadata", NULL)) {
        ph_doctor_advise(james->doctor, why,
                         "set pop3.james_uidls: true, unless the clients already know Posthouse's UIDLs or "
                         "James is the distributed POP3 application; see docs/cluster/james-keyspace.md",
                         what);
    } else {
        ph_doctor_wrong(james->doctor, why, "set pop3.james_uidls: true; see docs/cluster/james-keyspace.md",
                        "%s", what);
    }
}

void ph_doctor_james_pop3(struct ph_doctor_james *james)
{
    const struct ph_config_root *root = james->doctor->config->root;
    bool is_of_james = false;
    bool is_pop3_application = false;
    struct ph_error err = {0};
    if (!serves_pop3(root)) {
        return;
    }
    if (ph_app_reader_has_comment(james->reader, "messageidtable", &is_of_james, &err) != PH_OK ||
        ph_app_reader_has_comment(james->reader, "pop3metadata", &is_pop3_application, &err) != PH_OK) {
        ph_doctor_note(james->doctor, "cannot determine which POP3 UIDLs James uses: %s", err.text);
    } else if (is_pop3_application && root->pop3.james_uidls) {
        ph_doctor_wrong(
            james->doctor, "POP3 clients would download all mail again.",
            "set pop3.james_uidls: false; see docs/cluster/james-keyspace.md",
            "pop3.james_uidls is true, but James's distributed POP3 application uses this keyspace");
    } else if (is_of_james && !is_pop3_application && !root->pop3.james_uidls) {
        report_missing_setting(james);
    }
}
