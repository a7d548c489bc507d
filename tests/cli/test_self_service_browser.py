# SPDX-License-Identifier: Apache-2.0
"""The self-service page in Chromium. Every view is saved as a screenshot at desktop and at phone width, light and dark."""

import json
import subprocess

import pytest
from conftest import PASSWORD, USER, Store
from test_console import PLAYWRIGHT

from support.packages import environment
from support.self_service import LISTENERS, SETTINGS, deliver_junk, pop3_count, pop3_login

MARKUP = "<img src=x onerror=alert(1)>"

# Runs in the environment that has Playwright, and prints the app password and the problems as JSON.
SCRIPT = r'''
import json, sys
from playwright.sync_api import expect, sync_playwright

address, user, password, markup, directory = sys.argv[1:]
problems = []
expect.set_options(timeout=60000)
with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
    page = browser.new_page(ignore_https_errors=True, timezone_id="Europe/Berlin")
    page.set_default_timeout(120000)
    page.on("console", lambda message: message.type == "error" and "status of 40" not in message.text and problems.append(message.text))
    page.on("pageerror", lambda error: problems.append(str(error)))

    def photograph(name):
        for width, scheme in ((1280, "dark"), (390, "dark"), (1280, "light"), (390, "light"), (360, "light")):
            page.set_viewport_size({"width": width, "height": 700})
            page.emulate_media(color_scheme=scheme)
            page.screenshot(path=f"{directory}/{name}-{width}-{scheme}.png", full_page=True)
            if page.locator("html").evaluate("html => html.scrollWidth") > width:
                problems.append(f"{name} is wider than {width}")
            if width < 400 and page.locator("nav").evaluate("nav => nav.offsetHeight") > 60:
                problems.append(f"the tabs of {name} take more than one line at {width}")

    def visit(name):
        page.get_by_role("link", name=name, exact=True).press("Enter")
        expect(page.get_by_role("heading", name=name, exact=True)).to_be_visible()
        expect(page.locator("main")).to_be_focused()
        expect(page.get_by_role("link", name=name, exact=True)).to_be_in_viewport(ratio=0.9)

    def submit(verb, outcome, role="status"):
        page.get_by_role("button", name=verb, exact=True).press("Enter")
        expect(page.get_by_role(role).filter(has_text=outcome)).to_be_visible()

    def tab_and_type(*texts):
        for text in texts:
            page.keyboard.press("Tab")
            page.keyboard.type(text)
        page.keyboard.press("Enter")

    page.goto(address)
    expect(page.get_by_label("Email address")).to_be_focused()
    page.keyboard.type(user)
    tab_and_type("wrong")
    expect(page.get_by_role("alert")).to_contain_text("The address or the password is wrong.")
    photograph("sign-in")
    page.get_by_label("Password").fill(password)
    page.keyboard.press("Enter")
    expect(page.get_by_text(" of 1.0 GiB")).to_be_visible()
    expect(page.get_by_text("Messages of everyone in your domain")).to_contain_text(" of 500")
    expect(page.get_by_text("no limit")).to_have_count(0)

    visit("Password")
    tab_and_type(password, "short", "short")
    expect(page.get_by_role("alert")).to_contain_text("at least 8 characters")
    photograph("password")
    page.get_by_label("New password", exact=True).fill("a new password")
    submit("Change password", "differ", "alert")
    page.get_by_label("Repeat the new password").fill("a new password")
    submit("Change password", "has been changed")

    visit("App passwords")
    for name in (markup, "Phone"):
        page.get_by_label("Name").fill(name)
        page.get_by_label("Download mail (POP3)").check()
        page.get_by_role("button", name="Create").click()
        expect(page.get_by_role("button", name=f"Revoke {name}")).to_be_visible()
    secret = page.locator(".secret").inner_text()
    photograph("app-passwords")
    page.get_by_role("button", name=f"Revoke {markup}").press("Enter")
    page.get_by_role("dialog").get_by_role("button", name="Revoke").press("Enter")
    expect(page.get_by_role("listitem")).to_have_count(1)

    visit("Out of office")
    page.get_by_label("Send an automatic reply").check()
    page.get_by_label("First day").fill("2090-01-02")
    page.get_by_label("Last day").fill("2090-01-09")
    page.get_by_label("Subject").fill(markup)
    page.get_by_label("Message").fill("Back on Tuesday.")
    submit("Save", "reply is on")
    page.reload()
    expect(page.get_by_label("Last day")).to_have_value("2090-01-09")
    photograph("out-of-office")

    visit("Forwarding")
    page.get_by_label("Forward to").fill("home@example.net")
    submit("Save", "outside address", "alert")
    photograph("forwarding")
    page.get_by_label("Forward to").fill('"Smith, Bob" <bob@example.org>; Bob@example.org\n')
    submit("Save", "you keep a copy")

    visit("Deleted mail")
    expect(page.get_by_role("listitem")).to_have_count(2)
    photograph("deleted")
    page.get_by_label(markup).check()
    submit("Restore selected", "Restored 1 message.")
    expect(page.get_by_role("listitem")).to_have_count(1)

    visit("Junk")
    rows = page.get_by_role("listitem")
    expect(rows).to_have_count(3)
    expect(rows.first).to_contain_text(f"{markup}{markup}pat@example.net")
    expect(rows.last.get_by_role("button")).to_have_text(["Move to inbox"])
    photograph("junk")
    for key in ("Tab", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(page.get_by_role("status")).to_have_text("Moved to your inbox. pat@example.net is now allowed.")
    expect(rows.first.get_by_role("button").first).to_be_focused()
    page.keyboard.press("Enter")
    expect(rows).to_have_count(1)

    visit("Senders")
    tab_and_type("192.0.2.1")
    expect(page.get_by_role("alert")).to_contain_text("Expected an email address or a domain")
    for pattern in ("Pest <PEST@example.com>", f"{'long' * 15}.{'name' * 15}.example"):
        page.get_by_label("Address or domain").fill(pattern)
        submit("Add", "Blocked")
    expect(rows).to_have_text([f"{pattern}Remove", "pest@example.comRemove", "pat@example.netRemove"])
    photograph("senders")
    submit(f"Remove {pattern}", "Removed")
    expect(page.get_by_role("button", name="Remove pest@example.com")).to_be_focused()

    visit("Recent logins")
    expect(rows).to_contain_text(["This page from 127.0.0.1With your password", "(POP3) from 127.0.0.2With the app password “<b>x”"])
    expect(page.locator("main img, main b")).to_have_count(0)
    photograph("logins")

    visit("Mail program")
    expect(page.get_by_role("heading", name="Outgoing mail (SMTP)")).to_be_visible()
    photograph("mail-program")
    visit("Overview")
    expect(page.get_by_text("Your mail goes to bob@example.org. You keep a copy.")).to_be_visible()
    photograph("overview")

    page.get_by_role("button", name="Sign out").click()
    expect(page.get_by_text("You are signed out.")).to_be_visible()
    page.go_back()
    expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
    expect(page.locator("body")).not_to_contain_text(user)
    browser.close()
print(json.dumps([secret, problems]))
'''


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_a_user_visits_every_view(tmp_path):
    python = environment(PLAYWRIGHT) / "python"
    with Store(settings=SETTINGS, listeners=LISTENERS) as server:
        server.add_alice()
        server.user_add("bob@example.org", PASSWORD)
        server.cli("quota", "set", USER, "--bytes", "1G")
        server.cli("domain", "set", "example.org", "--total-messages", "500")
        for subject in (MARKUP, "Minutes" * 20):
            server.deliver(f"From: Bob <bob@example.net>\r\nSubject: {subject}\r\n\r\n".encode(), USER)
        server.cli("message", "delete", USER, *(message["id"] for message in server.json("message", "list", USER)))
        deliver_junk(server, USER, "", "nobody")
        deliver_junk(server, USER, "\u202egpj.exe " + "Z\u0351\u036b\u0343" * 9 + "Winner" * 60, f"{'N' * 200} <{'a' * 60}@example.com>")
        deliver_junk(server, USER, MARKUP, f'"{MARKUP}" <pat@example.net>')
        assert pop3_login(server, "127.0.0.2", USER, server.json("app-password", "create", USER, "<b>x")["password"])
        server.cli("app-password", "revoke", USER, "<b>x")
        address = "https://{}:{}/".format(*server.address("jmap", "implicit"))
        result = subprocess.run([python, "-c", SCRIPT, address, USER, PASSWORD, MARKUP, tmp_path],
                                stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)  # fmt: skip
        assert result.returncode == 0, result.stderr[-6000:]
        secret, problems = json.loads(result.stdout)
        assert problems == []
        assert [pop3_count(server, USER, password) for password in (secret, "a new password")] == [3, 3]
        [reply] = server.json("vacation", "show", USER)
        assert (reply["from"], reply["until"], reply["subject"]) == ("2090-01-01T23:00:00Z", "2090-01-09T23:00:00Z", MARKUP)
