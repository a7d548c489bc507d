# SPDX-License-Identifier: Apache-2.0
"""Quota limits, quota usage and vacation settings are the same through James and through Posthouse."""

import json
import smtplib
import time
import uuid

import pytest
from james_doctor import james_findings
from shared_keyspace import PASSWORD, beside, new_user

from support.account import Account
from support.admin_socket import Admin
from support.james import James, connect_imap

MESSAGE = b"From: ann@example.net\r\nSubject: quota\r\n\r\nbody\r\n"


def wait_for(read, wanted):
    deadline = time.monotonic() + 120
    while (found := read()) != wanted:
        assert time.monotonic() < deadline, found
        time.sleep(0.1)


def login(account):
    client = connect_imap(account.server)
    client.login(account.user, account.password)
    return client


def usage_in_james(james, name):
    occupation = james.admin("GET", f"/quota/users/{name}")["occupation"]
    return occupation["count"], occupation["size"]


def stored(account, *folders):
    sizes = []
    with login(account) as client:
        for folder in folders:
            if client.select(folder, readonly=True)[1] != [b"0"]:
                sizes += [int(line.split()[-1].rstrip(b")")) for line in client.fetch("1:*", "(RFC822.SIZE)")[1]]
    return len(sizes), sum(sizes)


def accepts(account):
    with login(account) as client:
        status, text = client.append("INBOX", None, None, MESSAGE)
    assert status == "OK" or b"quota" in text[0].lower(), text
    return status == "OK"


def listed_limits(server, name):
    return [(one["messages"], one["bytes"]) for one in json.loads(server.cli("--json", "quota", "list").stdout) if one["name"] == name]


# ---- Limits ----


def test_limits_set_in_james_apply(james):
    domain = f"{uuid.uuid4().hex[:12]}.example.org"
    james.domain_add(domain)
    james.admin("PUT", f"/quota/domains/{domain}/count", 1)
    limits = {"inherits": None, "two": 2, "unlimited": -1}
    for name, limit in limits.items():
        james.user_add(f"{name}@{domain}", PASSWORD)
        if limit is not None:
            james.admin("PUT", f"/quota/users/{name}@{domain}/count", limit)
    with beside(james) as server:
        accepted = {name: [accepts(Account(server, f"{name}@{domain}", PASSWORD)) for _ in range(3)].count(True) for name in limits}
        assert accepted == {"inherits": 1, "two": 2, "unlimited": 3}
        assert listed_limits(server, domain) == [(1, "default")]
        assert listed_limits(server, f"unlimited@{domain}") == [("none", "default")]


def test_limits_set_in_posthouse_reach_james(james, posthouse, user):
    posthouse.cli("quota", "set", user.name, "--messages", "7", "--bytes", "none")
    assert james.admin("GET", f"/quota/users/{user.name}")["user"] == {"count": 7, "size": -1}
    posthouse.cli("quota", "set", user.name, "--messages", "default")
    assert james.admin("GET", f"/quota/users/{user.name}")["user"] == {"count": None, "size": -1}


def test_the_global_limit_is_shared(james, posthouse):
    try:
        james.admin("PUT", "/quota/count", 10**12)
        assert listed_limits(posthouse, "all") == [(10**12, "default")]
        posthouse.cli("quota", "set", "all", "--bytes", str(10**14))
        assert james.admin("GET", "/quota") == {"count": 10**12, "size": 10**14}
    finally:
        james.admin("DELETE", "/quota/count")
        james.admin("DELETE", "/quota/size")
    assert listed_limits(posthouse, "all") == []


# ---- Usage ----


def test_james_accepts_mail_again_after_posthouse_empties_a_full_mailbox(james, user):
    james.admin("PUT", f"/quota/users/{user.name}/count", 1)
    assert accepts(user.on_james)
    wait_for(lambda: usage_in_james(james, user.name), (1, len(MESSAGE)))
    assert not accepts(user.on_james)
    with login(user.on_posthouse) as client:
        client.select("INBOX")
        client.store("1", "+FLAGS", "\\Deleted")
        assert client.expunge()[0] == "OK"
    wait_for(lambda: usage_in_james(james, user.name), (0, 0))
    assert accepts(user.on_james)


def test_usage_follows_every_change(james, user):
    account = user.on_posthouse

    def assert_usage(count, *folders):
        actual = stored(account, *folders)
        assert actual[0] == count
        wait_for(lambda: usage_in_james(james, user.name), actual)

    account.deliver(MESSAGE, MESSAGE + b"longer\r\n")
    assert_usage(2, "INBOX")
    with login(account) as client:
        client.create("Work")
        client.create("Other")
        client.append("Work", None, None, MESSAGE)
        client.select("INBOX")
        assert client.copy("1:2", "Work")[0] == client.copy("1", "Work")[0] == "OK"  # the second makes a duplicate
        assert_usage(6, "INBOX", "Work")
        assert client.uid("MOVE", "2", "Other")[0] == "OK"
        assert_usage(6, "INBOX", "Work", "Other")
        assert client.delete("Work")[0] == "OK"
        assert_usage(2, "INBOX", "Other")
    with account.pop3() as client:
        client.dele(1)
    assert_usage(1, "INBOX", "Other")


def damage_usage(session, james, name):
    session.execute(f"UPDATE {james.keyspace}.currentQuota SET messageCount = messageCount + 5, storage = storage + 9 WHERE quotaRoot = %s",
                    [f"#private&{name}"])  # fmt: skip


def test_recompute_quotas_corrects_usage(james, posthouse, session, user):
    assert accepts(user.on_posthouse)
    wait_for(lambda: usage_in_james(james, user.name), (1, len(MESSAGE)))
    damage_usage(session, james, user.name)
    with Admin(posthouse.data_dir / "admin.sock") as admin:
        admin.ask("recompute-quotas", {"name": user.name, "dry-run": True})
    assert usage_in_james(james, user.name) == (6, len(MESSAGE) + 9)
    posthouse.cli("recompute-quotas", user.name)
    wait_for(lambda: usage_in_james(james, user.name), (1, len(MESSAGE)))


# ---- Vacation ----


def write(server, sender, recipient):
    message = f"From: {sender.name}\r\nTo: {recipient.name}\r\nSubject: hello\r\n\r\nbody\r\n".encode()
    with smtplib.LMTP(*server.address("lmtp", "none"), local_hostname="client.example.net", timeout=120) as client:
        client.sendmail(sender.name, [recipient.name], message)


def subjects(user):
    with login(user.on_posthouse) as client:
        if client.select("INBOX", readonly=True)[1] == [b"0"]:
            return []
        return [part[1].strip() for part in client.fetch("1:*", "(BODY.PEEK[HEADER.FIELDS (SUBJECT)])")[1] if isinstance(part, tuple)]


def replied_to(session, james, user):
    rows = session.execute(f"SELECT recipientId FROM {james.keyspace}.vacation_notification_registry WHERE accountId = %s", [user.name])
    return {row[0] for row in rows}


def test_a_vacation_set_in_james_is_answered_once(james, posthouse, session, user):
    answered, fresh, past = (new_user(james, posthouse) for _ in range(3))
    settings = {"enabled": True, "subject": "Away", "textBody": "Back soon", "fromDate": "2020-01-01T00:00:00+02:00"}
    james.admin("POST", f"/vacation/{user.name}", settings)
    james.admin("POST", f"/vacation/{past.name}", settings | {"toDate": "2021-01-01T00:00:00Z"})
    with smtplib.SMTP(*james.address("smtp"), local_hostname="client.example.net", timeout=120) as client:
        client.sendmail(answered.name, [user.name], f"From: {answered.name}\r\nTo: {user.name}\r\nSubject: hello\r\n\r\nbody\r\n")
    wait_for(lambda: replied_to(session, james, user), {answered.name})
    wait_for(lambda: subjects(answered), [b"Subject: Away"])
    with beside(james) as server:
        write(server, answered, user)
        write(server, answered, past)
        write(server, fresh, user)  # replies are sent in order
        wait_for(lambda: replied_to(session, james, user), {answered.name, fresh.name})
    assert subjects(fresh) == subjects(answered) == [b"Subject: Away"]
    assert [one for one in james_findings(posthouse) if "vacation reply enabled" in one["what"]]


def test_a_vacation_set_in_posthouse_reaches_james(james, posthouse, session, user):
    posthouse.cli("vacation", "set", user.name, "--subject", "Away", "--from", "2020-01-01", "--until", "2090-01-01", stdin=b"Back soon")
    found = james.admin("GET", f"/vacation/{user.name}")
    assert (found["enabled"], found["subject"], found["textBody"].strip()) == (True, "Away", "Back soon")
    assert (found["fromDate"][:10], found["toDate"][:7]) == ("2020-01-01", "2090-01")
    sender = new_user(james, posthouse)
    write(posthouse, sender, user)
    wait_for(lambda: replied_to(session, james, user), {sender.name})
    posthouse.cli("vacation", "set", user.name, stdin=b"Later")
    found = james.admin("GET", f"/vacation/{user.name}")
    assert [found.get(key) for key in ("subject", "fromDate", "toDate")] == [None, None, None]
    assert replied_to(session, james, user) == set()
    posthouse.cli("vacation", "end", user.name)
    assert james.admin("GET", f"/vacation/{user.name}")["enabled"] is False


# ---- Repair ----


@pytest.mark.long
def test_check_repairs_usage(node, session, tmp_path):
    with James(tmp_path, node, f"quota_{uuid.uuid4().hex[:8]}") as james:
        name = "wrong@example.org"
        james.user_add(name, PASSWORD)
        damage_usage(session, james, name)
        with beside(james) as server:
            account = Account(server, name, PASSWORD)
            account.deliver(MESSAGE)
            found = json.loads(server.cli("--json", "check", "--repair", "--wait", "1", timeout=600).stdout)
            assert [(one["kind"], one["user"], one["state"]) for one in found] == [("quota-usage", name, "repaired")]
            assert usage_in_james(james, name) == stored(account, "INBOX")
            assert json.loads(server.cli("--json", "check", "--wait", "1", timeout=600).stdout) == []
