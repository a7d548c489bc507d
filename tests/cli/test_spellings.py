# SPDX-License-Identifier: Apache-2.0
"""Addresses, patterns and an operator's files, in all their usual spellings."""

import datetime
import email
import email.policy
import smtplib

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store
from support import received_reports
from support.account import Account
from support.imap import Client

MESSAGE = b"From: ann@example.net\r\nSubject: x\r\n\r\nx\r\n"
SAVED = {
    "mark": lambda text: b"\xef\xbb\xbf" + text.encode(),
    "utf-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "utf-16-be": lambda text: text.encode("utf-16-be"),
    "cr": lambda text: text.replace("\n", "\r").encode(),
}


def open_store(**settings):
    return Store(settings={"auth": SETTINGS["auth"] | {"plaintext_networks": ["127.0.0.0/8"]}} | settings)


@pytest.fixture
def site():
    with open_store() as store:
        yield store.add_alice()


def count(site, user):
    with Client(site.address("imap")) as imap:
        imap.command(b"LOGIN {%d+}\r\n%s %s" % (len(user.encode()), user.encode(), PASSWORD.encode()))
        imap.select(b"INBOX")
        return len(imap.mailbox.uids())


def rcpt(site, sender, recipient):
    with smtplib.SMTP(*site.address("smtp"), local_hostname="client.example.net", timeout=60) as client:
        client.ehlo()
        client.mail(sender, ["SMTPUTF8"])
        return client.rcpt(recipient)[0]


@pytest.mark.parametrize("given", ["иван.мак", "Иван.Мак", "иВан.маК"])
def test_a_local_part_has_no_case(site, given):
    site.user_add(f"{given}@example.org", PASSWORD)
    site.alias_add("Über@example.org", "ИВАН.МАК@example.org")
    for name in ("ИВАН.мак", "иван.мак+Тег", "über", "ÜBER"):
        site.deliver(MESSAGE, f"{name}@example.org")
    assert count(site, "иван.МАК@example.org") == 4
    assert site.error("user", "add", "ИВАН.мак@example.org", "--password-stdin", stdin=b"long-enough-1\n")[1] == "conflict"
    site.user_remove("Иван.мАк@example.org")
    assert site.lines("user", "list") == [USER]


def test_rules_apply_to_every_spelling(site):
    site.cli("sender", "block", "Ülla@müller.example")
    assert [rcpt(site, f"{name}@xn--mller-kva.example", USER) for name in ("ülla", "ÜLLA", "ulla")] == [550, 550, 250]
    site.alias_add("äll@example.org", USER, "group")
    site.cli("poster", "add", "äll@example.org", USER)
    assert rcpt(site, "ann@example.net", "Äll@example.org") == 550


def test_a_rule_replaces_its_other_spelling(site):
    site.cli("sender", "block", "Ärger@b.example")
    site.cli("sender", "allow", "ärger@b.example")
    assert [rule["action"] for rule in site.json("sender", "list")] == ["allow"]
    site.cli("sender", "remove", "ÄRGER@b.example")
    assert site.json("sender", "list") == []


def test_apply_ignores_case(site, tmp_path):
    site.user_add("Özlem@example.org", PASSWORD)
    site.alias_add("team@example.org", "özlem@example.org", "group")
    site.cli("deputy", "add", USER, "özlem@example.org")
    dumped = site.cli("dump", "example.org").stdout
    (tmp_path / "site.yaml").write_bytes(dumped.replace("Özlem".encode(), "özlem".encode()))
    site.cli("apply", tmp_path / "site.yaml", "--prune", "--yes")
    assert site.cli("dump", "example.org").stdout == dumped and "Özlem".encode() in dumped


def test_a_decomposed_name_finds_its_mailbox(site, tmp_path):
    name = "Bu\u0308ro"
    with Client(site.address("imap"), USER, PASSWORD) as imap:
        imap.command(b"ENABLE UTF8=ACCEPT")
        imap.command('CREATE "Büro"'.encode())
        imap.command(f'APPEND "{name}" "01-Jan-2020 00:00:00 +0000" {{{len(MESSAGE)}+}}\r\n'.encode() + MESSAGE)
        imap.command(f'LIST "" "{name[:3]}*"'.encode())
        assert "Büro".encode() in imap.lines[0].octets
    site.cli("export", USER, tmp_path / "out", "--mailbox", name)
    site.cli("expire", USER, "--age", "30d", "--mailbox", name, "--dry-run")
    site.cli("retention", "set", USER, "30", "--yes")
    assert "Büro" in site.cli("retention", "preview", USER).stdout.decode()
    site.cli("retention", "set", USER, "never", "--mailbox", name, "--yes")
    assert "Büro" not in site.cli("retention", "preview", USER).stdout.decode()


def test_sieve_compares_and_writes_addresses(site):
    script = """require "editheader";
        if address :is "from" "ed@müller.example" { addheader "Reply-To" "Jürgen <j@müller.example>, \\"A, B\\" <b@example.net>"; }"""
    site.cli("sieve", "put", USER, "rules", "--activate", stdin=script.encode())
    site.deliver(b"From: ed@xn--mller-kva.example\r\n\r\nx\r\n", USER)
    [stored] = Account(site, USER, PASSWORD).fetch()
    addresses = email.message_from_bytes(stored, policy=email.policy.default)["Reply-To"].addresses
    assert [(one.display_name, one.addr_spec) for one in addresses] == [("Jürgen", "j@xn--mller-kva.example"), ("A, B", "b@example.net")]


def test_trace_fields_need_no_smtputf8_and_stop_a_loop(site):
    site.domain_add("müller.example")
    site.user_add("ed@müller.example", PASSWORD)
    site.deliver(MESSAGE, "ed@müller.example")
    [stored] = Account(site, "ed@xn--mller-kva.example", PASSWORD).fetch()
    assert b"Delivered-To: ed@xn--mller-kva.example\r\n" in stored
    assert b"loop" in site.cli("deliver", "ed@müller.example", stdin=stored, check=False).stderr


@pytest.mark.parametrize(("pattern", "hint"), [("news*@spam.example", "the domain spam.example"), ("*.top", "rule for top")])
def test_a_wildcard_that_would_not_work_is_refused(site, pattern, hint):
    refused = site.cli("sender", "block", pattern, check=False)
    assert refused.returncode != 0 and hint in refused.stderr.decode()


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_saved_files(tmp_path, save):
    def saved(name, text):
        (tmp_path / name).write_bytes(save(text))
        (tmp_path / name).chmod(0o600)
        return str(tmp_path / name)

    store = open_store(store={"encryption_key_file": str(tmp_path / "key")})
    store.cli("key", "generate", tmp_path / "key")
    store.domain_add("example.org")
    saved("key", (tmp_path / "key").read_text())
    for name, path in store.config["tls"]["certificates"][0].items():
        with open(path) as pem:
            store.config["tls"]["certificates"][0][name] = saved(name + ".pem", pem.read())
    store.write_config()
    (tmp_path / "mbox").write_bytes(b"From ann Mon Jan  1 00:00:00 2024\n" + MESSAGE)
    with store:
        store.cli("user", "add", USER, "--password-stdin", stdin=save(PASSWORD + "\n"))
        store.cli("import", "--map", saved("map", f"# accounts\n{USER} {tmp_path / 'mbox'}\n"))
        assert count(store, USER) == 1
        assert b"no accounts" in store.cli("import", "--map", saved("empty", "# accounts\n"), check=False).stderr


def test_a_user_list_with_totals_and_agreeing_columns(site, tmp_path):
    (tmp_path / "users.csv").write_text("email,mail,password\n-----,,-----\nbo@example.org,bo@example.org,long-enough-1\nTotal,,1\n")
    site.cli("user", "import", tmp_path / "users.csv", "--domain", "example.org")
    assert site.lines("user", "list") == [USER, "bo@example.org"]
    (tmp_path / "users.csv").write_text("email,mail,password\ncy@example.org,di@example.org,long-enough-1\n")
    assert b"mean the same" in site.cli("user", "import", tmp_path / "users.csv", check=False).stderr


def test_the_last_day_of_a_vacation_is_included(site):
    day = (datetime.date.today() + datetime.timedelta(days=3)).isoformat()
    site.cli("vacation", "set", USER, "--from", day, "--until", day, stdin=b"Away")
    [shown] = site.json("vacation", "show", USER)
    assert (shown["from"], shown["until"]) == (day + "T00:00:00Z", day + "T23:59:59Z")


def test_a_report_with_an_unescaped_address_counts(site, tmp_path):
    site.user_add(received_reports.POSTMASTER, PASSWORD)
    document = received_reports.dmarc().replace(b"<report_id>", b"<email>Reports <dmarc@mail.test></email><report_id>")
    received_reports.store_all(site, tmp_path / "mail", [received_reports.report_mail(document)])
    assert received_reports.summary(site)["dmarc"]["reports"] == 1


def test_yaml_booleans_in_upper_case(offline):
    text = offline.config_path.read_text()
    offline.config_path.write_text(text + "smtp:\n  check_from_header: TRUE\n")
    offline.cli("check-config")


def test_a_device_that_sends_bare_line_feeds():
    with open_store(smtp={"bare_newline": "accept"}) as site:
        site.add_alice()
        with smtplib.SMTP(*site.address("smtp"), local_hostname="client.example.net", timeout=60) as client:
            client.ehlo()
            client.mail("scanner@example.net")
            client.rcpt(USER)
            assert client.docmd("DATA")[0] == 354
            client.send(b"Subject: Scan\n\npage\n.\nQUIT\r\n.\r\n")
            assert client.getreply()[0] == 250
        assert Account(site, USER, PASSWORD).fetch()[0].endswith(b"Subject: Scan\r\n\r\npage\r\n.\r\nQUIT\r\n")
