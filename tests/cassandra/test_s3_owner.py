# SPDX-License-Identifier: Apache-2.0
"""Whose the objects at a prefix are: what a bucket does not say, and what keeps one installation from removing the mail of another."""

import smtplib
import types

import pytest
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server
from support.s3 import BUCKET, OWNER, Service

pytestmark = pytest.mark.thorough

PASSWORD = "correct-horse-battery"
MAIL = b"From: a@example.net\r\nSubject: one\r\n\r\nbody\r\n"


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with Service(tmp_path_factory.mktemp("s3")) as running:
        yield running


def settings_of(keyspace, service, prefix):
    return {**keyspace, "store": {**keyspace["store"], "content": "s3"}, "s3": service.settings(prefix=f"{prefix}/")}


@pytest.fixture(scope="module")
def keyspaces(make_keyspace):
    return types.SimpleNamespace(one=make_keyspace(), other=make_keyspace())


def refusal(settings):
    """What `posthouse serve` says before it ends."""
    server = Server(settings)
    try:
        result = server.cli("serve", check=False)
        assert result.returncode != 0
        return result.stderr.decode()
    finally:
        server.close()


def add_owner(server, name):
    if DOMAIN.encode() not in server.cli("domain", "list").stdout:
        server.domain_add(DOMAIN)
    server.user_add(f"{name}@{DOMAIN}", PASSWORD)
    return Account(server, f"{name}@{DOMAIN}", PASSWORD)


def test_a_prefix_is_of_the_keyspace_that_came_first(keyspaces, service):
    marker = service.root / BUCKET / "first" / OWNER
    with Server(settings_of(keyspaces.one, service, "first")) as server:
        account = add_owner(server, "first")
        account.deliver(MAIL)
        text = marker.read_text()
        assert text.startswith(keyspaces.one["cassandra"]["keyspace"] + "/")
        said = refusal(settings_of(keyspaces.other, service, "first"))
        assert "belongs to another keyspace, " + text.strip() in said and "docs/cluster/s3.md" in said
        # Without the marker it is the content that speaks against another, and for its own.
        marker.unlink()
        said = refusal(settings_of(keyspaces.other, service, "first"))
        assert "has content unknown to keyspace" in said and not marker.exists()
        server.stop()
        server.start()
        assert marker.read_text() == text
        account.assert_holds(MAIL)


def test_an_operator_may_hand_a_prefix_over(keyspaces, service):
    """As docs/cluster/s3.md says: what the message names is put into the marker."""
    marker = service.root / BUCKET / "handed" / OWNER
    with Server(settings_of(keyspaces.one, service, "handed")) as server:
        add_owner(server, "handed").deliver(MAIL)
    marker.unlink()
    said = refusal(settings_of(keyspaces.other, service, "handed"))
    identity = said.split("unknown to keyspace ", 1)[1].split(":", 1)[0]
    marker.write_text(identity + "\n")
    with Server(settings_of(keyspaces.other, service, "handed")) as server:
        account = add_owner(server, "heir")
        account.deliver(MAIL)
        account.assert_holds(MAIL)


def test_who_started_without_the_service_asks_before_the_first_message(keyspaces, service):
    with Server(settings_of(keyspaces.one, service, "late")) as server:
        add_owner(server, "late").deliver(MAIL)
        before = service.objects("late")
        service.stop()
        try:
            other = Server(settings_of(keyspaces.other, service, "late")).start()
        finally:
            service.start()
        with other:
            account = add_owner(other, "too-late")
            with pytest.raises(smtplib.SMTPDataError) as refused:
                account.deliver(MAIL)
            assert refused.value.smtp_code == 451
            assert any("belongs to another keyspace" in line["reason"] for line in other.events("trouble"))
        assert service.objects("late") == before


def test_the_command_leaves_mail_and_other_objects_alone(keyspaces, service):
    with Server(settings_of(keyspaces.one, service, "swept")) as server:
        account = add_owner(server, "swept")
        account.deliver(MAIL, MAIL)
        place = service.root / BUCKET / "swept"
        (place / "README").write_text("of the operator")
        (place / "deeper").mkdir()
        (place / "deeper" / service.objects("swept")[1].name).write_text("of another prefix")
        before = service.objects("swept")
        result = server.cli("remove-orphaned-content", "--rate", "0", "--age", "1", "--restart", timeout=120)
        said = result.stderr.decode()
        assert "2 blobs: 0 orphaned, 0 removed" in said, said
        assert service.objects("swept") == before
        account.assert_holds(MAIL, MAIL)
