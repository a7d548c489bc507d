# SPDX-License-Identifier: Apache-2.0
"""The console in a real browser: every page for every role, its layout, hostile text, and an operator's chores."""

import contextlib
import json
import pathlib
import subprocess

import pytest
from conftest import SETTINGS, USER, Store
from test_console import PLAYWRIGHT

from support.console_site import FAILURES, MARKUP, RECORDS, populate
from support.dns import NameServer
from support.lists import Lists
from support.packages import environment
from support.received_reports import POSTMASTER
from support.sign_in import Console, enrol
from support.smtp_sink import Sink

pytestmark = [pytest.mark.peer, pytest.mark.timeout(900)]

SUPPORT = pathlib.Path(__file__).parents[1] / "support"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("admin", "none"), ("imap", "none"), ("smtp", "starttls"), ("submission", "starttls"),
                                   ("jmap", "implicit"))]  # fmt: skip
CALLERS = {"administrator": ["all"], "helpdesk": ["read,helpdesk"], "auditor": ["read"], "compliance": ["read,compliance"],
           "customer": ["all", "--domain", "example.org"]}  # fmt: skip
HARMLESS = {"Search", "Filter", "Preview", "Next page", "Copy", "DNS record", "Show", "Show as zone file", "Check again"}


@pytest.fixture(params=[(150, 25), pytest.param((10000, 500), marks=pytest.mark.long)], ids=["small", "large"])
def site(request, tmp_path):
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer(RECORDS, "127.0.0.1", 0))
        sink = stack.enter_context(contextlib.closing(Sink("-r", "RCPT", "-b", f"450 4.2.0 {MARKUP} {'W' * 200}")))
        auth = {**SETTINGS["auth"], "failures": FAILURES, "failing_users_per_address": 0, "plaintext_networks": ["127.0.0.0/8"]}
        settings = {"auth": auth, "vault": {"days": 30}, "dns": {"resolvers": [names.endpoint], "dnssec": "off"},
                    "self_service": {"serve_page": True},
                    "outbound": {"mode": "relay", "relay_host": sink.address, "relay_tls": "none"}}  # fmt: skip
        server = Store(settings=settings, listeners=LISTENERS)
        server.config["milters"] = [{"address": f"unix:{server.directory}/none", "protocols": ["smtp"], "default_action": "quarantine"}]
        server.write_config()
        populate(stack.enter_context(server), tmp_path, *request.param)
        yield server


def token_of(site, role):
    return site.json("token", "create", role, "--scope", *CALLERS[role])["token"]


def drive(script, *arguments):
    command = [environment(PLAYWRIGHT) / "python", "-E", "-B", SUPPORT / "console" / script, *arguments]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr[-6000:]
    return result.stdout


def test_every_page_for_every_role(site, tmp_path):
    tokens = [f"{role}={token_of(site, role)}" for role in CALLERS]
    seen = json.loads(drive("tour.py", Lists(site).url + "/", tmp_path, *tokens))
    faults = [f"{role}: {fault}" for role in CALLERS for fault in seen[role]["faults"]]
    assert not faults, "\n".join(faults)
    assert {"Trace", "Quarantine", "Policy", "Retention", "Legal holds", "Certificates"} <= set(seen["administrator"]["sections"])
    assert seen["helpdesk"]["sections"] == ["Overview", "Domains", "Users", "Aliases", "Groups", "Forwards", "Trace", "Queue", "Quarantine",
                                            "Policy", "Lockouts", "Audit log", "Connections"]  # fmt: skip
    assert {"Retention", "Tasks", "Store"} <= set(seen["auditor"]["sections"]) & set(seen["compliance"]["sections"])
    assert set(seen["auditor"]["buttons"]) <= HARMLESS
    assert {"Set password", "Remove user"} & set(seen["helpdesk"]["buttons"]) == {"Set password"}
    assert {"Place hold", "Set password"} & set(seen["compliance"]["buttons"]) == {"Place hold"}
    assert {"Add user", "Add domain", "Change limits"} & set(seen["customer"]["buttons"]) == {"Add user"}
    assert {"Users", "Store", "API tokens"} & set(seen["customer"]["sections"]) == {"Users"}


def test_the_overview(site, tmp_path):
    api = Lists(site)
    site.cli("domain", "set", "example.org", "--customer", "acme")
    drive("overview.py", api.url + "/", api.token, str(len(site.json("domain", "list"))), tmp_path)


@pytest.mark.unencrypted
def test_an_operators_chores(site):
    api = Lists(site)
    site.cli("admin", "add", USER, "--role", "helpdesk")
    site.cli("admin", "add", POSTMASTER, "--role", "administrator")
    enrol(Console(site).sign_in(USER), "/session/second-factor")
    site.cli("token", "create", "forgotten")
    drive("chores.py", api.url + "/", Console(site).sign_in(POSTMASTER).token, token_of(site, "helpdesk"), token_of(site, "customer"))
    assert [one["name"] for one in site.json("token", "list")] == ["customer", "helpdesk", "lists"]
    assert len(site.json("message", "list", USER)) == 2
    assert [(one["destination"], one["action"]) for one in site.json("destination", "list")] == [("busy.test", "soft-bounce")]
    assert [(one["user"], one["deputy"]) for one in site.json("deputy", "list")] == [("u00008@example.org", USER)]
    assert sorted((one["type"], one["address"], one["target"]) for one in site.json("alias", "list")) == [
        ("alias", "info@example.org", USER),
        ("alias", "u00003@example.org", "zoe@example.org"),
        ("forward", USER, USER),
        ("forward", USER, "u00001@example.org"),
        ("forward", "u00006@example.org", USER),
        ("group", "all@example.org", "mallory@example.org"),
        ("group", "team@example.org", "u00002@example.org"),
    ]
    assert api.get("vacation", USER) == {"enabled": True, "fromDate": None, "toDate": "2099-01-02T11:00:00Z", "subject": MARKUP,
                                         "textBody": "Back soon.\nAlice", "htmlBody": None}  # fmt: skip
    site.cli("user", "verify", "zoe@example.org", "--password-stdin", stdin=b" spaces count ")
