# SPDX-License-Identifier: Apache-2.0
"""`schema upgrade` converts unbound encrypted values, queued mail without an origin, and the record of problems.

src/upgrade/values_contract_test.c has the details of the first, and cli/test_oidc_subjects.py has the index of OIDC subjects."""

import contextlib
import json
import re

import pytest
import stores
from support import problems
from support.damage import database, rows
from support.posthouse import BINARY, Server
from support.provisioning import commands
from support.releases import release_binary


@contextlib.contextmanager
def recorded_server(release, store, directory):
    with contextlib.closing(stores.server_on_copy(stores.unpack(release, directory) / store, None, {})) as server:
        yield server


def test_every_unbound_value_is_bound(tmp_path):
    columns = [("annotation", "value", "key NOT LIKE '#%'"), ("messageIdTable", "envelope", "1"), ("imapUidTable", "preview", "1"),
               ("outboundQueue", "record", "1"), ("outboundDkimKey", "private_key", "1"), ("auditLog", "record", "1"),
               ("secret", "value", "1")]  # fmt: skip

    def stored():
        return [{row[0] for row in rows(server, f"SELECT {column} FROM {table} WHERE {column} NOT NULL AND {condition}")}
                for table, column, condition in columns]

    with recorded_server("0.2.0", "sqlite-encrypted", tmp_path) as server:
        before = stored()
        assert all(before)
        assert b"bind the encrypted values" in server.cli("schema", "upgrade", "--dry-run").stdout and stored() == before
        count = re.search(rb"bound (\d+) encrypted values", server.cli("schema", "upgrade").stdout)
        assert count and int(count[1]) >= sum(map(len, before))
        assert not any(old & new for old, new in zip(before, stored(), strict=True))
        server.cli("check", "--full")
        assert json.loads(server.cli("--json", "audit", "--since", "9999d").stdout)


def test_queued_mail_gets_its_origin(tmp_path):
    with recorded_server("c0b48e1", "sqlite", tmp_path) as server:
        server.cli("schema", "upgrade")
        queued = json.loads(server.cli("--json", "queue", "list").stdout)
        assert sorted((one["state"] == "held", one["origin"]) for one in queued) == [(False, "submission"), (True, "submission")]


@pytest.mark.unencrypted
def test_a_problem_with_its_time_in_seconds_survives():
    with contextlib.closing(Server()) as server:
        server.start().kill9()
        problems.await_problems(server.start(), "unclean-end", "", True)
        server.stop()
        with database(server) as connection:
            row = json.loads(connection.execute("SELECT value FROM annotation WHERE key = '/server/local'").fetchone()[0])
            [item] = (one for one in row["problems"] if one["kind"] == "unclean-end")
            del item["code"], item["last_us"]
            connection.execute("UPDATE annotation SET value = ? WHERE key = '/server/local'", [json.dumps(row)])
        rows(server, "PRAGMA user_version = 10")
        server.cli("schema", "upgrade")
        problems.await_problems(server.start(), "unclean-end", "", True)


@pytest.mark.long
def test_what_an_earlier_release_has_removed_stays_removed():
    al, bo, cy = (f"{name}@example.org" for name in ("al", "bo", "cy"))
    text = f"""
    domains: [example.org]
    users: [{al}, {bo}, {cy}]
    aliases: {{info@example.org: {al}}}
    forwards: {{{al}: {bo}}}
    rules: {{deputy: [{{user: {bo}, deputy: {al}, access: read}}]}}
    """
    with contextlib.closing(stores.Site({}, release_binary("0.4.0"))) as server:
        server.cli("apply", "-", stdin=text.encode())
        for command in (f"user remove {cy} --yes", f"alias remove info@example.org {al}", f"alias remove {al} {bo} --type forward",
                        f"deputy remove {bo} {al}"):
            server.cli(*command.split())
        server.binary = BINARY
        server.cli("schema", "upgrade")
        assert commands(server, text) == []
        server.cli("user", "rename", al, "alan@example.org")
        assert commands(server, text.replace(al, "alan@example.org")) == []
