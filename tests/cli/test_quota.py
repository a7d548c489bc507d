# SPDX-License-Identifier: Apache-2.0
"""Limits on accounts: setting them, seeing what is used, and the mail that says it is getting full."""

import contextlib
import email
import email.policy
import re
import smtplib
import time

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store

MESSAGE = b"Subject: tea\r\n\r\nEarl Grey.\r\n"
BOB = "bob@example.net"


def limits(store, user=USER):
    [item] = store.json("quota", "show", user)
    return item["messages_max"], item["bytes_max"]


def test_limits_of_users_domains_and_all(store):
    store.add_alice()
    store.domain_add("example.net")
    store.user_add(BOB, PASSWORD)
    assert store.json("quota", "list") == []
    assert limits(store) == ("none", "none")
    store.cli("quota", "set", "all", "--messages", "1000")
    store.cli("quota", "set", "Example.ORG", "--bytes", "2G", "--messages", "500")
    store.cli("quota", "set", USER, "--bytes", "10m")
    assert limits(store) == (500, 10 << 20)
    assert limits(store, BOB) == (1000, "none")
    assert sorted(store.lines("quota", "list")) == sorted([
        f"{USER}\tdefault\t{10 << 20}", f"example.org\t500\t{2 << 30}", "all\t1000\tdefault"])
    store.cli("quota", "set", USER, "--bytes", "default", "--messages", "none")
    assert limits(store) == ("none", 2 << 30)
    store.user_remove(USER)
    assert [item["name"] for item in store.json("quota", "list")] != []
    assert USER not in [item["name"] for item in store.json("quota", "list")]
    store.cli("domain", "remove", "example.org")
    assert [item["name"] for item in store.json("quota", "list")] == ["all"]


def test_what_is_wrong_is_refused(store):
    store.add_alice()
    assert store.error("quota", "set", USER) == (65, "invalid")
    for size in ("much", "-1", "10X", "1,5G", "9999999T", "K"):
        assert store.error("quota", "set", USER, "--bytes", size) == (65, "invalid"), size
    assert store.error("quota", "set", USER, "--messages", "1K") == (65, "invalid")
    assert store.error("quota", "set", "nobody@example.org", "--messages", "1") == (67, "not found")
    assert store.error("quota", "set", "nowhere.example", "--messages", "1") == (67, "not found")
    assert store.error("quota", "show", "nobody@example.org") == (67, "not found")
    assert store.json("quota", "list") == []


def test_usage_and_a_full_account(store):
    store.add_alice()
    store.user_add("carol@example.org", PASSWORD)
    store.deliver(MESSAGE, USER)
    [message] = store.json("message", "list", USER)
    store.cli("quota", "set", USER, "--messages", "1")
    assert store.json("quota", "show", USER) == [
        {"user": USER, "messages": 1, "messages_max": 1, "bytes": message["bytes"], "bytes_max": "none", "percent": 100}]
    assert sorted(item["user"] for item in store.json("quota", "show")) == [USER, "carol@example.org"]
    assert [item["percent"] for item in store.json("quota", "show", "example.org") if item["user"] == USER] == [100]
    assert store.error("deliver", USER, stdin=MESSAGE) == (75, "over quota")
    assert len(store.json("message", "list", USER)) == 1
    store.cli("message", "delete", USER, message["id"])
    store.deliver(MESSAGE, USER)


def messages(store, user=USER):
    return [email.message_from_bytes(store.cli("message", "show", user, item["id"]).stdout)
            for item in store.json("message", "list", user)]


def warnings(store, wanted):
    """Subjects of the warnings, once there are as many as WANTED; they come a moment after the delivery."""
    deadline = time.monotonic() + 20
    while True:
        found = [one for one in messages(store) if one["Auto-Submitted"] == "auto-generated"]
        if len(found) >= wanted or time.monotonic() > deadline:
            return found
        time.sleep(0.1)


def test_a_warning_comes_once_a_crossing_and_into_a_full_mailbox(store):
    store.add_alice()
    store.cli("quota", "set", USER, "--messages", "10")
    for _ in range(7):
        store.deliver(MESSAGE, USER)
    assert warnings(store, 0) == []
    store.deliver(MESSAGE, USER)
    [first] = warnings(store, 1)
    assert first["Subject"] == "Your mailbox is 80% full"
    assert first["To"] == f"<{USER}>" and first["Return-Path"] == "<>"
    assert first["Date"] and first["Message-ID"]
    assert "8 of 10 messages" in first.get_payload()
    store.deliver(MESSAGE, USER)  # the tenth: the warning is a message too
    assert len(warnings(store, 2)) == 2
    assert len(messages(store)) == 11
    assert store.error("deliver", USER, stdin=MESSAGE) == (75, "over quota")
    assert len(messages(store)) == 11


def first_warning(limits_set, size=0, **keys):
    """Returns the text of the warning that the first message causes."""
    with Store(settings={**SETTINGS, "quota": {"warnings": [50], **keys}}) as store:
        store.add_alice()
        store.cli("quota", "set", USER, *limits_set)
        store.deliver(MESSAGE + (b"x" * 98 + b"\r\n") * (size // 100), USER)
        warnings(store, 1)
        texts = [store.cli("message", "show", USER, item["id"]).stdout for item in store.json("message", "list", USER)]
        [text] = [one for one in texts if b"auto-generated" in one]
        return text


def test_the_built_in_warning():
    text = first_warning(["--messages", "2"]).decode()
    assert re.search(
        r"\r\nFrom: Mail server <postmaster@\S+>\r\nTo: <alice@example.org>\r\nSubject: Your mailbox is 50% full\r\nDate: [^\r]+\r\n"
        r"MIME-Version: 1.0\r\nAuto-Submitted: auto-generated\r\nContent-Type: text/plain; charset=utf-8\r\n"
        r"Content-Transfer-Encoding: 7bit\r\n\r\n"
        r"Current quota usage of your account:\r\n\r\n    1 of 2 messages stored\r\n\r\nWhen the account is full, ", text), text


@pytest.mark.parametrize(("limits_set", "size", "amounts"), [
    (["--messages", "2", "--bytes", "1G"], 0, "50 % 1/2"),
    (["--messages", "100", "--bytes", "200000"], 120000, "60 % 120 kB/200 kB"),
])
def test_a_warning_in_another_language(limits_set, size, amounts):
    long_line, padding = "ü" * 2000, " größer" * 30
    text = first_warning(limits_set, size, warning_from='"Büro, Süd" <hilfe@example.org>',
                         warning_subject="{percent} % {used}/{limit}" + padding,
                         warning_text="Bcc: {user}\n\n.\n\t{percent} % {used}/{limit} {{user} {{x}} {{{percent}}}\n" + long_line)
    assert text.isascii() and max(map(len, text.split(b"\r\n"))) <= 998
    warning = email.message_from_bytes(text, policy=email.policy.default)
    [sender] = warning["From"].addresses
    assert (sender.display_name, sender.addr_spec) == ("Büro, Süd", "hilfe@example.org")
    assert (warning["Subject"], warning["Bcc"], warning["Return-Path"]) == (amounts + padding, None, "<>")
    braces = "{user} {x} {" + amounts.split()[0] + "}"
    assert warning.get_content().splitlines() == [f"Bcc: {USER}", "", ".", f"\t{amounts} {braces}", long_line]


def test_each_part_of_the_warning_is_optional():
    warning = email.message_from_bytes(first_warning(["--messages", "2"], warning_from="help@example.org", warning_text="Full."))
    assert (warning["From"], warning["Subject"]) == ("<help@example.org>", "Your mailbox is 50% full")
    assert warning.get_payload() == "Full.\r\n"


@pytest.mark.parametrize(("key", "value", "problem"), [
    ("warning_subject", "{precent} full", 'unknown placeholder "{precent}"'),
    ("warning_subject", "Full\r\nBcc: eve@example.net", "expected one line"),
    ("warning_subject", "x" * 501, "at most 500 bytes"),
    ("warning_text", "line\n" * 50 + "{größe}", 'unknown placeholder "{größe}"'),
    ("warning_text", "a {user", 'unknown placeholder "{user"'),
    ("warning_text", "a\0b", "without control characters"),
    ("warning_text", "x" * 16385, "at most 16384 bytes"),
    ("warning_from", "Help desk", "one ASCII address"),
    ("warning_from", "a@example.org, b@example.org", "one ASCII address"),
    ("warning_from", "büro@example.org", "one ASCII address"),
    ("warning_from", "a@example.org\nBcc: eve@example.net", "expected one line"),
], ids=lambda value: ascii(value[:20]))
def test_a_bad_warning_is_a_configuration_error(key, value, problem):
    with contextlib.closing(Store(settings={**SETTINGS, "quota": {key: value}})) as store:
        result = store.cli("check-config", check=False)
    assert result.returncode == 78 and f"quota.{key}: " in result.stderr.decode() and problem in result.stderr.decode()


def test_warnings_can_be_switched_off():
    with Store(settings={**SETTINGS, "quota": {"messages": 2, "warnings": []}}) as store:
        store.add_alice()
        store.deliver(MESSAGE, USER)
        store.deliver(MESSAGE, USER)
        assert store.error("deliver", USER, stdin=MESSAGE) == (75, "over quota")
        time.sleep(1)
        assert len(messages(store)) == 2


@pytest.mark.parametrize("value", ["0", "101", "much"])
def test_a_percentage_is_one(value):
    store = Store(settings={**SETTINGS, "quota": {"warnings": [value]}})
    result = store.cli("check-config", check=False)
    assert result.returncode == 78 and b"quota.warnings" in result.stdout + result.stderr
    store.close()


def test_who_has_more_than_he_may_is_listed(store):
    store.add_alice()
    for _ in range(2):
        store.deliver(b"Subject: one\r\n\r\nbody\r\n", USER)
    assert store.json("recompute-quotas") == []
    store.cli("quota", "set", USER, "--messages", "1")
    (found,) = store.json("recompute-quotas", "example.org", "--rate", "0")
    assert (found["user"], found["messages"], found["messages_max"]) == (USER, 2, 1)


def test_a_group_whose_member_with_room_rejects_does_not_defer_other_recipients(online):
    full, picky, other = (f"{name}@example.org" for name in ("full", "picky", "other"))
    online.add_alice()
    for user in (full, picky, other):
        online.user_add(user, PASSWORD)
    for member in (full, picky):
        online.alias_add("team@example.org", member, "group")
    online.deliver(MESSAGE, full)
    online.cli("quota", "set", full, "--messages", "1")
    online.cli("sieve", "put", picky, "main", "--activate", stdin=b'require "reject"; reject "no";')
    with smtplib.SMTP(*online.address("smtp", "starttls"), local_hostname="client.example", timeout=60) as client:
        assert client.sendmail("pat@example.net", ["team@example.org", other], MESSAGE) == {}
    assert len(online.json("message", "list", other)) == 1
