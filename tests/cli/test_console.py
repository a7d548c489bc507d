# SPDX-License-Identifier: Apache-2.0
"""The web console in a real browser: an operator signs in, looks around, adds a user and removes him, by keyboard where it matters."""

import json
import subprocess

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.dns import NameServer
from support.packages import environment

PLAYWRIGHT = "playwright==1.66.0"

# Runs in the environment that has Playwright; says what it saw as JSON.
SCRIPT = r'''
import json, sys
from playwright.sync_api import expect, sync_playwright

address, token, picture = sys.argv[1:]
trouble = []
expect.set_options(timeout=60000)
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
    page = browser.new_page(viewport={"width": 1200, "height": 800})
    page.on("console", lambda message: trouble.append(message.text) if message.type == "error" and "401" not in message.text else None)
    # The wrong token causes several 401 replies, and some can arrive late. Any other is an error.
    page.on("response", lambda response: trouble.append(f"401 for {response.url}")
            if response.status == 401 and response.request.headers.get("authorization") != "Bearer posthouse_wrong" else None)
    page.on("pageerror", lambda error: trouble.append(str(error)))

    page.goto(address)
    page.get_by_label("Token").fill("posthouse_wrong")
    page.keyboard.press("Enter")
    expect(page.get_by_role("status")).to_contain_text("unknown token")
    page.get_by_label("Token").fill(token)
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Overview")).to_be_visible()
    expect(page.get_by_role("heading", name="Needs attention")).to_be_visible()
    page.screenshot(path=picture)

    dialog = page.get_by_role("dialog")
    page.get_by_role("link", name="Domains", exact=True).click()
    page.get_by_role("button", name="Add domain").click()
    dialog.get_by_label("Domain").fill("example.net")
    page.keyboard.press("Enter")
    expect(page.get_by_text("Publish them at your DNS provider")).to_be_visible()
    page.get_by_role("link", name="Summary").click()
    page.get_by_role("button", name="Add user").click()
    dialog.get_by_label("Address").fill("bob")
    dialog.get_by_label("Password").fill("a password")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="bob@example.net")).to_be_visible()
    page.get_by_role("button", name="Remove user").click()
    dialog.get_by_role("button", name="Remove").click()
    expect(page.get_by_role("heading", name="Users")).to_be_visible()

    page.get_by_role("link", name="alice@example.org").click()
    page.get_by_role("link", name="History").click()
    expect(page.get_by_role("cell", name="Stored INBOX")).to_be_visible()
    expect(page.get_by_role("columnheader", name="Recipient")).to_be_visible()
    page.get_by_role("link", name="Deleted mail").click()
    page.get_by_role("button", name="Restore", exact=True).click()
    expect(page.get_by_role("status")).to_contain_text("Done")

    for part in ("Connections", "Tasks", "Store"):
        page.get_by_role("link", name=part, exact=True).click()
        expect(page.get_by_role("heading", name=part, exact=True)).to_be_visible()
    expect(page.get_by_text("The schema is complete.")).to_be_visible()
    page.get_by_role("link", name="Tasks", exact=True).click()
    expect(page.get_by_role("heading", name="Tasks", exact=True)).to_be_visible()
    page.get_by_role("button", name="Sign out").click()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    page.wait_for_timeout(2500)  # the list of tasks would be asked for again by now
    page.reload()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    browser.close()
print(json.dumps(trouble))
'''


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_an_operator_works_with_it(tmp_path):
    python = environment(PLAYWRIGHT) / "python"
    listeners = [{"protocol": name, "address": "127.0.0.1:0", "tls": "none"} for name in ("admin", "lmtp")]
    names = NameServer({}, "127.0.0.1", 0)
    settings = {**SETTINGS, "vault": {"days": 30}, "dns": {"resolvers": [names.endpoint], "dnssec": "off"}}
    with names, Store(settings=settings, listeners=listeners) as server:
        server.add_alice()
        server.deliver(b"Subject: tea\r\n\r\n", USER)
        [message] = server.json("message", "list", USER)
        server.cli("message", "delete", USER, message["id"])
        given = server.json("token", "create", "console", "--scope", "all")["token"]
        address = "http://{}:{}/".format(*server.address("admin", "none"))
        result = subprocess.run([python, "-c", SCRIPT, address, given, tmp_path / "console.png"],
                                stdin=subprocess.DEVNULL, capture_output=True, text=True)  # fmt: skip
        assert result.returncode == 0, result.stderr[-6000:]
        assert json.loads(result.stdout) == []
        assert server.json("user", "list") == [{"user": USER}]
        assert server.json("message", "list", USER) == [message]  # the console brought it back
        assert {"domain": "example.net"} in server.json("domain", "list")
        assert server.error("user", "verify", "bob@example.net", "--password-stdin", stdin=PASSWORD.encode()) == (67, "not found")
