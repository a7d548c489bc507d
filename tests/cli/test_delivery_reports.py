# SPDX-License-Identifier: Apache-2.0
"""Delivery reports, the operator's catalogs, and the header fields in the log. cassandra/test_delivery_reports.py has the cluster."""

import contextlib
import json

import pytest

from support import reports
from support.mail_path import ANN, BOB, OK, receive
from support.posthouse import Server
from support.process import until
from support.reports import SETTINGS, parsed, request_report
from support.self_service import Page
from support.site import Site

pytestmark = pytest.mark.asan
SUBJECT = "Successful delivery report"


@pytest.fixture
def make_site():
    with contextlib.ExitStack() as stack:
        yield lambda **settings: Site(stack, SETTINGS | settings)


@pytest.mark.parametrize("check", reports.CHECKS)
def test_in_one_store(make_site, check):
    check(make_site())


def test_an_operator_overrides_texts_and_adds_a_language(make_site, tmp_path):
    (tmp_path / "en.json").write_text(json.dumps({SUBJECT: "Receipt"}), "utf-16")
    (tmp_path / "nl.json").write_text(json.dumps({"_language": "Nederlands", SUBJECT: "Bezorgd\r\nBcc: x@example.net"}), "utf-8-sig")
    site = make_site(texts={"catalogs": [str(tmp_path / "en.json"), str(tmp_path / "nl.json")]})
    site.add(ANN, BOB)
    Page(site.server).sign_in(BOB).call("PUT", "language", {"language": "nl"})
    for user in (ANN, BOB):
        request_report(site, user, [user], user)
    site.flush()
    english, dutch = (parsed(text) for user in (ANN, BOB) for text in site.folders(user)["INBOX"] if b"multipart/report" in text)
    assert (english["Subject"], dutch["Subject"].split(), dutch["Bcc"]) == ("Receipt", ["Bezorgd", "Bcc:", "x@example.net"], None)
    assert "Your message was delivered" in next(dutch.iter_parts()).get_content()
    texts = Page(site.server).call("POST", "texts", {"languages": ["xx", "nl-BE", "de"]})
    assert (texts["language"], texts["languages"]["nl"]) == ("nl", "Nederlands")

    site.run("policy", "set", "example.org", "language", "de")
    site.server.config["texts"] = {}
    site.server.write_config()
    site.server.restart()
    assert Page(site.server).sign_in(BOB).call("GET", "account")["language"] == "de"


@pytest.mark.parametrize(
    ("name", "content", "code", "problem"),
    [
        ("de.json", '{"Sign out": "Ende",}', 78, "de.json:1:"),
        ("de.json", '{"The server {{host}} replied:": "{{Rechner}} sagt:"}', 78, "Rechner"),
        ("my texts.json", "{}", 78, "language"),
        ("de.json", '{"Log out": "Ende"}', 0, "Log out"),
    ],
)
def test_a_mistake_in_a_catalog_is_named(tmp_path, name, content, code, problem):
    (tmp_path / name).write_text(content)
    with contextlib.closing(Server({"texts": {"catalogs": [str(tmp_path / name)]}})) as server:
        result = server.cli("check-config", check=False)
        assert result.returncode == code and name in result.stderr.decode() and problem in result.stderr.decode(), result.stderr


def test_a_quota_warning_is_in_the_language_of_the_user(make_site):
    site = make_site(quota={"messages": 2, "warnings": [50]})
    site.add(ANN)
    site.run("policy", "set", ANN, "language", "de")
    assert receive(site, ANN, "hello") == OK
    until(lambda: len(site.inbox(ANN)) == 2)
    [warning] = [parsed(text) for text in site.folders(ANN)["INBOX"] if b"hello" not in text]
    assert "Postfach" in warning["Subject"] and "help@example.org" in warning.get_content()


def test_only_the_chosen_header_fields_are_logged_and_they_stay_text(make_site):
    fields = 'X-Service: Arztbrief;\r\n V1\r\nX-Secret: a\r\nx-service: =?utf-8?q?a=0A_event=3Dlogin?= "\x1b"\r\n'
    for chosen in ([], ["X-Service", "X-Absent"]):
        site = make_site(log={"header_fields": chosen})
        site.add(ANN)
        assert receive(site, ANN, "hello", fields) == OK
        [message] = until(lambda site=site: [one for one in site.server.events("message") if "size" in one])
        found = [(one["id"], one["name"], one["value"]) for one in site.server.events("message-header")]
        assert found == [(message["id"], "X-Service", value) for value in ("Arztbrief; V1", 'a event=login "\\u001b"') if chosen]
        assert not site.server.events("login")
