# SPDX-License-Identifier: Apache-2.0
"""`posthouse reports`: the summary of received DMARC and TLS reports."""

import gzip
import imaplib
import quopri
import re
import zipfile

import pytest
from test_api import Api, token

from conftest import PASSWORD, SETTINGS, USER, Store
from support.audit import records
from support.received_reports import (
    DOMAIN,
    POSTMASTER,
    STEM,
    Pipe,
    add_postmaster,
    check_cost_follows_the_period,
    check_periods_and_mailboxes,
    dmarc,
    mail,
    multipart,
    part,
    policy,
    record,
    report_mail,
    store_all,
    summary,
    tls,
    zipped,
)

pytestmark = pytest.mark.asan


@pytest.fixture
def stored(offline, tmp_path):
    """stored(messages) puts them into the postmaster's INBOX and returns the summary."""
    def store_and_summarize(messages):
        store_all(add_postmaster(offline), tmp_path / "mail", messages)
        return summary(offline)

    return store_and_summarize


def rows(items, *keys):
    return [tuple(item[key] for key in keys) for item in items]


def test_periods_and_mailboxes(store, tmp_path):
    check_periods_and_mailboxes(add_postmaster(store), tmp_path)


def test_cost_follows_the_period(online, tmp_path):
    check_cost_follows_the_period(add_postmaster(online), tmp_path)


def test_dmarc_sources(stored, offline):
    newsletter = record("198.51.100.7", 30, "fail", "fail", signers=["news.test", "esp.test", "News.Test"], sender="bounce.news.test")
    first = dmarc("1", [record(), newsletter, record("2001:DB8:0:0::1", 2, spf="fail", sender="list.test")])
    second = dmarc("1", [record(count=7), newsletter, record("2001:db8::1", 1, spf="fail", sender="list.test"),
                         record("203.0.113.9", 4, "fail", "fail", "quarantine", signers=[])], "other.test", day=1, policy="quarantine")
    below = dmarc("1", [record("203.0.113.9", 1, "fail", "fail", "reject", "shop.example.org", [])], domain="shop.example.org", day=2)
    others = [dmarc("2", domain=name) for name in ["example.net", "notexample.org", "org"]]
    found = stored([*map(report_mail, [first, second, below, *others]), mail(part(zipped({"a.xml": first}), "application/zip"))])
    totals = found["dmarc"]
    assert rows([totals], "reports", "begin", "end", "policy", "passed", "failed", "quarantined", "rejected") == [
        (3, "2026-01-01T00:00:00Z", "2026-01-03T23:59:59Z", "quarantine", 15, 65, 4, 1)]
    assert rows(totals["sources"], "address", "from", "spf_domain", "dkim_domains", "passed", "failed", "by_spf", "by_dkim",
                "quarantined", "rejected") == [
        ("198.51.100.7", DOMAIN, "bounce.news.test", ["esp.test", "news.test"], 0, 60, 0, 0, 0, 0),
        ("203.0.113.9", DOMAIN, DOMAIN, [], 0, 4, 0, 0, 4, 0),
        ("203.0.113.9", "shop.example.org", DOMAIN, [], 0, 1, 0, 0, 0, 1),
        ("192.0.2.1", DOMAIN, DOMAIN, [DOMAIN], 12, 0, 12, 12, 0, 0),
        ("2001:db8::1", DOMAIN, "list.test", [DOMAIN], 3, 0, 0, 3, 0, 0)]
    assert rows(totals["reporters"], "reporter", "reports", "passed", "failed") == [("other.test", 1, 8, 34), ("mail.test", 2, 7, 31)]
    assert rows([found], "duplicates", "other_domains", "unreadable", "truncated") == [(1, 3, [], False)]
    lines = [" ".join(line.split()) for line in offline.lines("reports", DOMAIN)]
    assert {"Messages: 15 passed, 65 failed (81.2%)", "TLS: no reports", "4 0 0 0 4 0 203.0.113.9 example.org example.org -",
            "60 0 0 0 0 0 198.51.100.7 example.org bounce.news.test esp.test,news.test"} <= set(lines)


def test_tls_sessions(stored):
    expired = ("certificate-expired", "MX.example.org.", 3)
    first = tls("1", [policy(failures=[expired, ("sts-policy-fetch-error", None, 1)]), policy(passed=500, domain="example.net")])
    second = tls("1", [policy(failures=[expired]), policy("tlsa", 4, domain="mx.host.test"), policy("no-policy-found", 2, domain=None)],
                 "B")
    hosted = tls("2", [policy("tlsa", 900, domain="mx.example.org")])
    found = stored([
        report_mail(first), mail(multipart(part(first, "application/tlsrpt+json", None), subtype="report"), "TLS"),
        mail(multipart(part(gzip.compress(second), "application/tlsrpt+gzip", STEM + "!001.json.gz"), subtype="report")),
        mail(part(hosted, "application/tlsrpt+json", None), "Report Domain: customer.test Submitter: mail.test")])
    assert rows([found["tls"]], "reports", "passed", "failed") == [(2, 26, 7)]
    assert rows(found["tls"]["policies"], "domain", "policy", "passed", "failed") == [
        (DOMAIN, "sts", 20, 7), (DOMAIN, "tlsa", 4, 0), (DOMAIN, "no-policy-found", 2, 0)]
    assert rows(found["tls"]["failures"], "type", "mx_host", "failed") == [
        ("certificate-expired", "mx.example.org", 6), ("sts-policy-fetch-error", "", 1)]
    assert rows([found], "duplicates", "other_domains", "unreadable") == [(1, 1, [])]


def test_spellings_of_a_time(stored):
    times = ["2026-01-01 00:00:00Z", "2026-01-01T00:00:00", "2026-01-01t00:00:00.000z", "2026-01-01T01:30:00+0130",
             "2025-12-31T19:00:00-05:00"]
    found = stored([report_mail(tls(reporter=one).replace(b'"2026-01-01T00:00:00Z', b'"' + one.encode())) for one in times])
    assert {one["reporter"]: one["begin"] for one in found["tls"]["reporters"]} == dict.fromkeys(times, "2026-01-01T00:00:00Z")


def in_file(change):
    return lambda xml: report_mail(change(xml))


def replaced(old, new):
    return in_file(lambda xml: xml.replace(old, new))


SHAPES = {
    "zip as the body": lambda xml: mail(part(zipped({STEM + ".xml": xml}, output=Pipe), "application/zip", STEM + ".zip")),
    "stored zip": lambda xml: mail(part(zipped({"report": xml}, zipfile.ZIP_STORED), "application/x-zip-compressed", None), "DMARC"),
    "zip64": lambda xml: mail(part(zipped({"a.xml": xml}, is_zip64=True), "application/zip")),
    "zip with other files": lambda xml: mail(part(zipped({"d/": b"", "__MACOSX/._a.xml": b"\0\5", "d/a.XML": xml}), "application/zip")),
    "gzip labelled as zip": lambda xml: mail(part(gzip.compress(xml), "application/zip", STEM + ".zip")),
    "gzip and a line end": lambda xml: mail(part(gzip.compress(xml) + b"\r\n")),
    "gzip in two members": lambda xml: mail(part(gzip.compress(xml[:99]) + gzip.compress(xml[99:]))),
    "gzip twice": lambda xml: mail(part(gzip.compress(gzip.compress(xml)))),
    "octet-stream": lambda xml: mail(multipart(part(gzip.compress(xml), "application/octet-stream", "report.xml.gz")), "DMARC"),
    "braces": lambda xml: report_mail(xml, subject="Dmarc Aggregate Report Domain: {example.org} Submitter: {Mail}"),
    "plain attachment": lambda xml: mail(multipart(part(xml, "text/xml", STEM + ".xml"))),
    "text body": lambda xml: mail(b"Content-Transfer-Encoding: quoted-printable\r\n\r\n" + quopri.encodestring(xml)),
    "forwarded": lambda xml: mail(multipart(b"Content-Type: message/rfc822\r\n\r\n" + report_mail(xml)), "Fwd: look"),
    "DMARCbis": replaced(b"<feedback>", b'<feedback xmlns="urn:ietf:params:xml:ns:dmarc-2.0"><version>1.0</version>'),
    "prefixes": in_file(lambda xml: re.sub(rb"<(/?)(?=[a-z])", rb"<\1d:", xml)),
    "open schema tag": replaced(b"<feedback>", b'<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema"><feedback>'),
    "extension": replaced(b"</row>", b"</row><x:more xmlns:x='urn:x'><count>9</count></x:more>"),
    "capitals and spaces": replaced(b">pass<", b">\n Pass\n<"),
    "HELO result": replaced(b"</auth_results>", b"<spf><domain>helo.test</domain><scope>helo</scope></spf></auth_results>"),
    "empty record": replaced(b"</feedback>", b"<record><row><source_ip/><count/></row></record></feedback>\0"),
    "byte order mark": in_file(lambda xml: b"\xef\xbb\xbf\r\n" + xml),
    "UTF-16": in_file(lambda xml: xml.decode().encode("utf-16")),
    "wrong declaration": replaced(b"UTF-8", b"utf-16"),
    "stray byte": replaced(b"<email>", b"<email>\x91"),
}


def test_shapes_of_reporters(stored):
    found = stored([shape(dmarc(reporter=name)) for name, shape in SHAPES.items()])
    assert found["unreadable"] == []
    assert {one["reporter"]: one["passed"] for one in found["dmarc"]["reporters"]} == dict.fromkeys(SHAPES, 5)
    assert rows(found["dmarc"]["sources"], "spf_domain", "dkim_domains") == [(DOMAIN, [DOMAIN])]


def test_unreadable_reports_are_named_and_not_counted(stored, offline):
    good = dmarc()
    archive = zipped({"a.xml": good}, zipfile.ZIP_STORED)
    short_record = b"<record><row><count>1</count><policy_evaluated><spf>pass</spf></policy_evaluated></row></record>"

    def ending(text):
        return good.replace(b"</feedback>", text + b"</feedback>")

    files = {
        "compressed data is truncated": gzip.compress(good)[:-20],
        "compressed data is damaged": gzip.compress(good)[:-8] + bytes(8),
        "unpacks to more than 32 MiB": gzip.compress(bytes(33 << 20), 1),
        "compressed more than 2 times": gzip.compress(gzip.compress(gzip.compress(good))),
        "zip archive is truncated": archive[:-10],
        "zip directory is damaged": archive.replace(b"PK\1\2", b"PK\0\0"),
        "wrong checksum": archive.replace(b"<count>5", b"<count>6"),
        "method 12 is not supported": zipped({"a.xml": good}, zipfile.ZIP_BZIP2),
        "more than 32 files": zipped({f"{number}.xml": b"" for number in range(33)}),
        "neither XML nor": gzip.compress(b"unused"),
        "root element is not feedback": b"<html></html>",
        "DTD is not allowed": good.replace(b"<feedback>", b'<!DOCTYPE feedback [<!ENTITY a "b">]><feedback>'),
        "undefined entity": ending(b"&a;"),
        "XML line 5: not well-formed": good.replace(b"<email>", b"<email><a b>"),
        "document is incomplete": good.replace(b"</feedback>", b""),
        "several reports": good + good,
        "nested too deeply": ending(b"<a>" * 40),
        "too many elements": gzip.compress(ending(b"<a/>" * 1000000), 1),
        "too many records": gzip.compress(ending(short_record * 50000), 1),
        "comment is too long": gzip.compress(ending(b"<!--" + b"a" * 300000 + b"-->")),
        "count of a record": dmarc(records=[record(), record(count=-1)]),
        "no results": dmarc(records=[record(dkim="", spf="")]),
        "report_id is missing": dmarc(""),
        "date_range needs": good.replace(b"</end>", b"000</end>"),
        "JSON line 1": tls()[:-1],
        "maximum parsing depth": b'{"report-id": ' + b"[" * 5000,
        "larger than 2 MiB": gzip.compress(tls(reporter="a" * (2 << 20))),
        "session-count is not a valid count": tls(policies=[policy(), policy(passed=-1)]),
        "start-datetime is missing or not": tls().replace(b"2026-01-01T00", b"yesterday"),
    }
    reasons = list(files)
    found = stored([mail(part(content, name=f"{number}.gz")) for number, content in enumerate(files.values())] + [mail(b"\r\nSorry.\r\n")])
    named = {one["file"]: one["reason"] for one in found["unreadable"]}
    assert named.pop("") == "no report is attached"
    assert len(named) == len(reasons)
    assert [(reason, named[f"{number}.gz"]) for number, reason in enumerate(reasons) if reason not in named[f"{number}.gz"]] == []
    assert found["dmarc"]["reports"] == found["tls"]["reports"] == 0
    one = next(one for one in found["unreadable"] if one["file"] == "")
    assert offline.cli("message", "show", one["user"], one["id"], "--mailbox", one["mailbox"]).stdout.endswith(b"Sorry.\r\n")
    assert one["id"] in offline.cli("reports", DOMAIN).stdout.decode()


def test_other_mail_is_not_listed(stored):
    found = stored([
        mail(multipart(part(zipped({"a.jpg": b"1", "b.jpg": b"2"}), "application/zip", "wow!nice!.zip")), "Photos"),
        mail(multipart(part(b"<invoice><a></invoice>", "text/xml", "invoice.xml"), part(b"{", "application/json", "a.json")), "Invoice"),
        mail(part(b"\x1f\x8bbroken", name="mail.test!example.net!1!2.xml.gz"), "Report Domain: example.net")])
    assert (found["unreadable"], found["other_domains"]) == ([], 1)


def test_a_long_list_is_cut_but_the_totals_are_right(stored, offline):
    row = ("<record><row><source_ip>2001:db8::{:x}</source_ip><count>1</count><policy_evaluated><spf>fail</spf></policy_evaluated>"
           "</row></record>")
    found = stored([report_mail(dmarc(records=map(row.format, range(20001))))])
    assert (found["dmarc"]["failed"], len(found["dmarc"]["sources"]), found["truncated"]) == (20001, 20000, True)


def test_text_stays_text(stored, offline):
    hostile = "\x1b]0;x\x07\x9b2J\u202e\nTLS: forged"
    found = stored([
        report_mail(tls(reporter=hostile, policies=[policy(hostile, failures=[(hostile, hostile, 1)])])),
        report_mail(dmarc(reporter="é" * 2000, policy="&#x9b;2J", records=[record("&#x202e;&#10;x", signers=["&#x9b;"])])),
        mail(part(b'{"report-id": \x1b\x9b', name="=?utf-8?q?=1B[2J?=.json"))])
    assert found["tls"]["reporters"][0]["reporter"] == hostile
    assert found["dmarc"]["reporters"][0]["reporter"] == "é" * 127
    assert len(found["unreadable"]) == 1
    text = offline.cli("reports", DOMAIN).stdout.decode()
    assert text.replace("\n", "").isprintable() and "\nTLS: forged" not in text
    assert offline.cli("--json", "reports", DOMAIN).stdout.isascii()


def test_whose_mail_is_read(offline):
    offline.add_alice().deliver(report_mail(dmarc()), USER)
    assert b"no local user gets the mail for postmaster@example.org" in offline.cli("reports", DOMAIN, check=False).stderr
    assert summary(offline, "--user", USER)["dmarc"]["passed"] == 5
    assert summary(offline, "--set", f"smtp.postmaster={USER}", domain="Example.ORG.")["users"] == [USER]
    offline.user_add("bob@example.org", PASSWORD)
    for member in [USER, "bob@example.org"]:
        offline.alias_add(POSTMASTER, member, "group")
    offline.deliver(report_mail(dmarc("2")), POSTMASTER)
    found = summary(offline)
    assert (found["users"], found["dmarc"]["passed"], found["duplicates"]) == ([USER, "bob@example.org"], 10, 1)
    assert "With p=quarantine, none of these messages would have been affected." in offline.lines("reports", DOMAIN)
    for words in [["example.net"], [DOMAIN, "--user", "nobody@example.org"], [DOMAIN, "--mailbox", "Missing"]]:
        assert offline.error("reports", *words) == (67, "not found")
    for words in [["--since", "yesterday"], ["--since", "1d", "--until", "2d"]]:
        assert offline.error("reports", DOMAIN, *words) == (65, "invalid")


def test_the_api_is_audited_and_changes_no_flag():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "imap")]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.add_alice().deliver(report_mail(dmarc()), USER)
        path = f"/domains/{DOMAIN}/reports?user={USER}&mailbox=INBOX&since=2020-01-01&until=2999-01-01"
        assert Api(server, token(server, "weak", "read")).status("GET", path) == 403
        status, found = Api(server, token(server, "robot", "mail")).ask("GET", path)
        assert (status, found["dmarc"]["passed"]) == (200, 5)
        assert rows(records(server, "--actor", "robot"), "operation", "type", "target") == [("reports", "read", USER)]
        assert found == summary(server, "--user", USER, "--since", "2020-01-01", "--until", "2999-01-01")
        with imaplib.IMAP4(*server.address("imap", "none")) as client:
            client.login(USER, PASSWORD)
            client.select(readonly=True)
            assert client.fetch("1", "FLAGS")[1] == [rb"1 (FLAGS (\Recent))"]


def test_dns_asks_for_both_kinds_of_report(offline):
    offline.domain_add(DOMAIN)
    published = {one["name"]: one for one in offline.json("dns", DOMAIN)["records"]}
    assert published[f"_smtp._tls.{DOMAIN}"]["value"] == f"v=TLSRPTv1; rua=mailto:{POSTMASTER}"
    assert all("posthouse reports" in published[f"{name}.{DOMAIN}"]["comment"] for name in ["_smtp._tls", "_dmarc"])
