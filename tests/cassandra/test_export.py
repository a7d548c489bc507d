# SPDX-License-Identifier: Apache-2.0
"""An export of a keyspace whose rows have other keys than UIDs, and what another store makes of it."""

import json
import uuid

import pytest
from one_node import DOMAIN
from test_deferred import status
from test_profiles import imap, message, new_account, seen

from support.posthouse import Server

MESSAGES = 270  # more than a page


@pytest.fixture
def elsewhere():
    with Server() as server:
        server.domain_add(DOMAIN)
        yield new_account(server, "leaves")


def without_modseqs(known):
    return known.validity, known.uid_next, {uid: (flags, date, text) for uid, (flags, _, date, text) in known.messages.items()}


def test_clients_of_deferred_notice_nothing(make_keyspace, elsewhere, session, tmp_path):
    with Server(make_keyspace(profile="deferred")) as server:
        server.domain_add(DOMAIN)
        account = new_account(server, "leaves")
        account.deliver(*map(message, range(MESSAGES)))
        with imap(account) as client:
            client.select(b"INBOX")
            client.command(b"STORE 2 +FLAGS (\\Seen later)", may_expunge=False)
            client.command(b"STORE 3,5 +FLAGS (\\Deleted)", may_expunge=False)
            client.command(b"EXPUNGE")
        account.deliver(message(MESSAGES))  # nobody has looked at this one
        server.cli("export", account.user, tmp_path / "out", timeout=120)
        elsewhere.server.cli("import", account.user, tmp_path / "out", timeout=120)
        assert without_modseqs(seen(elsewhere)) == without_modseqs(seen(account))
        assert sorted(elsewhere.uidl()) == sorted(account.uidl())

        # As with the link down: no UID is left.
        session.execute(f"UPDATE {server.config['cassandra']['keyspace']}.messageIdTable SET imapUid = %s WHERE mailboxId = %s AND uid = %s",
                        [2**32 - 2, uuid.UUID(status(account, b"MAILBOXID")), -2**63])  # fmt: skip
        account.deliver(message(MESSAGES + 1))
        refused = server.cli("export", account.user, tmp_path / "again", check=False, timeout=120)
        assert refused.returncode == 69 and b"no UID yet" in refused.stderr


def test_uidls_of_lwt_free_stay(make_keyspace, elsewhere, tmp_path):
    with Server(make_keyspace(profile="lwt-free")) as server:
        server.domain_add(DOMAIN)
        account = new_account(server, "leaves")
        account.deliver(*map(message, range(20)))
        server.cli("export", account.user, tmp_path / "out", timeout=120)
        elsewhere.server.cli("import", account.user, tmp_path / "out", timeout=120)
        assert dict(zip(elsewhere.uidl(), elsewhere.fetch())) == dict(zip(account.uidl(), account.fetch()))
        assert sorted(seen(elsewhere).messages) == list(range(1, 21))


def test_importing_an_own_export_adds_only_what_is_missing(variant, tmp_path):
    account = new_account(variant.server, f"restored{uuid.uuid4().hex[:8]}")
    account.deliver(*map(message, range(6)))
    before = sorted(account.fetch())
    variant.server.cli("export", account.user, tmp_path / "out", timeout=120)
    with account.pop3() as client:
        client.dele(2)
    result = variant.server.cli("--json", "import", account.user, tmp_path / "out", timeout=120)
    total = json.loads(result.stdout)["accounts"][0]["total"]
    assert (total["imported"], total["present"]) == (1, 5)
    assert sorted(account.fetch()) == before
