# SPDX-License-Identifier: Apache-2.0
"""No operation reads an argument that it does not declare, and no command or route sends one.

The functions that bind a command line and a request send only declared arguments. Handlers and commands with code of their own
can add others, which the audit log then shows."""

import contextlib

from support import declarations, delegation
from support.audit import records

# Code that serves several operations, of which only some give these arguments. One of them must declare each.
QUEUE_FILTERS = {"user", "sender", "recipient", "domain", "state"}
SHARED = {
    "expire.c": {"anew", "dry-run"}, "lifecycle.c": {"dry-run"}, "queue_filter.c": QUEUE_FILTERS, "rules.c": {"all", "open", "removed"},
    "repair.c": {"anew", "part", "parts", "scrub", "wait"}, "time_range.c": {"age"}, "trace_filter.c": {"domains"},
    "deputy.c": {"access", "read-only", "send-as", "until"}, "rights.c": {"author"},
}  # fmt: skip


def test_operations_read_only_declared_arguments():
    sources = declarations.Sources()
    table = {name: one for name, one in declarations.operations().items() if one.function != "NULL"}
    reads = [(name, file, key) for name, one in table.items() for file, key in sources.keys_read_by(one.function)]
    reads.remove(("task submit", "run.c", "user"))  # an argument of the submitted operation
    declared = {(file, key) for name, file, key in reads if key in table[name].arguments}
    assert {("user rename", "lifecycle.c", "no-alias"), ("import put", "import.c", "dry_run")} <= set(reads)
    assert [(name, file, key) for name, file, key in reads
            if key not in table[name].arguments and not (key in SHARED.get(file, ()) and (file, key) in declared)] == []


def test_commands_and_routes_send_only_declared_arguments(tmp_path):
    with contextlib.ExitStack() as stack:
        hosting = delegation.Hosting(stack, {"sandbox": {"directories": [str(tmp_path)]}})
        server, user = hosting.site.server, hosting.own["user"]
        for words in [
            ("export", user, tmp_path / "mail"), ("import", hosting.own["target"], tmp_path / "mail"),
            ("user", "export", tmp_path / "users.csv"), ("user", "import", tmp_path / "users.csv", "--update"),
            ("backup", tmp_path / "backup"), ("search", "--subject", "own", "--export", tmp_path / "found", "--delete", "--yes"),
        ]:  # fmt: skip
            server.cli(*words)
        for route in sorted(delegation.routes(), key=delegation.in_working_order):
            hosting.host.send(*delegation.request_of(route, hosting.own))
        found = records(server)
    table = declarations.operations()
    sent = {(one["operation"], key) for one in found if one["operation"] in table for key in one["arguments"]}
    assert len(sent) > 150
    assert {(name, key) for name, key in sent if key not in table[name].arguments} == set()
