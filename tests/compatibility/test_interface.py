# SPDX-License-Identifier: Apache-2.0
"""The commands, flags, configuration keys, routes, metrics and log events that a release's manual shows still exist."""

import interface
from stores import RELEASES, Site
from support.posthouse import ROOT

# reason: names, in the form of names.txt
REMOVED = {
    "There is one behaviour, so no key selects an old one.": [
        "key .: compatibility_level",
        "key auth: cache_until_changed",
        "key cluster: add_users_unclaimed",
        "key jmap: upload_status",
        "key milters[]: quarantine_holds",
        "key sandbox: front_process",
        "key smtp: known_may_idle known_newline_repair",
        "key store: check_identity",
        "key tls: client_cbc_suites",
    ],
    "`schema upgrade` does everything while no server runs, so no server sees the schema change.": [
        "command schema finalize: --help",
        "event: background-deletion-allowed schema-finalized schema-table-added",
    ],
}


def test_the_names_in_the_manual_of_a_release_still_exist():
    released = interface.parse_names("".join(path.read_text(encoding="utf-8") for path in RELEASES.glob("*/names.txt")))
    assert {name.split()[0] for name in released} == {"command", "key", "route", "metric", "event"}
    with Site({}) as server:
        missing = released - interface.of_binary(server, ROOT)
    removed = interface.parse_names("\n".join(line for lines in REMOVED.values() for line in lines))
    assert (sorted(missing - removed), sorted(removed - missing)) == ([], [])


def test_log_events_are_found_only_where_they_are_logged(tmp_path):
    directory = tmp_path / "src" / "any" / "folder"
    directory.mkdir(parents=True)
    (directory / "log.h").write_text("void ph_emit(int level, const char *event, const char *text);\n")
    (directory / "use.c").write_text('void f(void)\n{\n    ph_emit(g(1, ","), ok ? "done" : "failed", "text");\n    puts("other");\n}\n')
    (directory / "use_test.c").write_text('void t(void)\n{\n    ph_emit(0, "only-in-a-test", "");\n}\n')
    assert interface.log_events(tmp_path) == ["done", "failed"]
