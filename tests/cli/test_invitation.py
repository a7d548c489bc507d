# SPDX-License-Identifier: Apache-2.0
# SPDX-License-Identifier: Apache-2.0
"""`user invite`, next to the commands that end a user's access. support/self_service.py has the usual case, on both engines."""

import json
import subprocess

import pytest
from conftest import Store
from test_console import PLAYWRIGHT

from support.packages import environment
from support.process import until
from support.self_service import LISTENERS, PASSWORD, SETTINGS, Page, invitation_of, sign_in_status


@pytest.fixture(scope="module")
def server():
    listeners = [*LISTENERS, {"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]
    with Store(settings=SETTINGS | {"jmap": {"url": "https://mail.example.org/post"}}, listeners=listeners) as one:
        one.domain_add("example.org")
        yield one


def invite(server, user, *options):
    return invitation_of(server.json("user", "invite", user, *options)["link"])


def works(server, link):
    status = Page(server).send("POST", "invitation", link)[0]
    assert status in (200, 403)
    return status == 200


ENDINGS = {
    "revoke": ["user revoke-tokens {}"],
    "lockdown": ["user lockdown {}", "user passwd {} --password-stdin", "user resume {}"],
    "leave": ["user leave {}", "user resume {}"],
    "suspend": ["user suspend {}", "user resume {}"],
    "customer": ["domain set example.org --customer another"],
    "promote": ["admin add {} --role administrator"],
    "remove": ["user remove {} --yes", "user add {} --invite"],
}


@pytest.mark.parametrize("name", ENDINGS)
def test_a_link_ends_with_the_access_that_it_was_made_for(server, name):
    user = f"{name}@example.org"
    server.user_add(user, PASSWORD)
    link = invite(server, user)
    assert works(server, link)
    for command in ENDINGS[name]:
        server.cli(*command.format(user).split(), stdin=b"a new password")
    assert not works(server, link)


def test_a_link_follows_its_user_and_not_the_address(server):
    user, renamed = "moved@example.org", "moved-on@example.org"
    server.user_add(user, PASSWORD)
    link = invite(server, user)
    server.cli("user", "rename", user, renamed, "--no-alias")
    server.user_add(user, PASSWORD)
    Page(server).call("POST", "invitation/accept", {**link, "new": "a new password"})
    assert [sign_in_status(server, name, "a new password") for name in (renamed, user)] == [200, 403]


def test_a_link_expires_leaves_the_old_password_and_is_not_recorded(server):
    user = "forgetful@example.org"
    server.user_add(user, PASSWORD)
    brief = invite(server, user, "--for", "1s")
    until(lambda: not works(server, brief))
    printed = server.cli("user", "invite", user).stdout.decode()
    assert printed.startswith("https://mail.example.org/post/account/#/invitation/invite_")
    assert works(server, invitation_of(printed))
    assert sign_in_status(server, user) == 200
    records = server.json("audit", "--user", user, "--type", "access")
    assert [record["operation"] for record in records] == ["user invite", "user invite"]
    assert "invite_" not in json.dumps(records)


def test_a_link_that_could_not_work_is_refused(server):
    def refusal(site, *words):
        result = site.cli(*words, check=False)
        assert result.returncode != 0
        return result.stderr.decode()

    server.user_add("away@example.org", PASSWORD)
    assert "of up to 30d" in refusal(server, "user", "invite", "away@example.org", "--for", "31d")
    server.cli("user", "suspend", "away@example.org")
    assert "is suspended" in refusal(server, "user", "invite", "away@example.org")
    assert "nobody@example.org" in refusal(server, "user", "invite", "nobody@example.org")
    assert "either --invite or" in refusal(server, "user", "add", "both@example.org", "--invite", "--password-stdin")
    with Store(settings=SETTINGS | {"self_service": {"serve_page": False}}, listeners=LISTENERS) as without:
        without.domain_add("example.org")
        assert "needs the self-service page" in refusal(without, "user", "add", "new@example.org", "--invite")
        assert without.json("user", "list") == []


SCRIPT = r"""
import sys
from playwright.sync_api import expect, sync_playwright

console, token, address, password, directory = sys.argv[1:]
expect.set_options(timeout=60000)
with sync_playwright() as playwright:
    page = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"]).new_page()
    page.set_default_timeout(120000)
    page.goto(console)
    page.get_by_label("Token").fill(token)
    page.keyboard.press("Enter")
    page.get_by_role("link", name="Users", exact=True).click()
    page.get_by_role("button", name="Add user").click()
    page.get_by_role("dialog").get_by_label("Address").fill("newcomer@example.org")
    page.keyboard.press("Enter")
    fragment = page.get_by_text("#/invitation/").inner_text().partition("/account/")[2]
    page.screenshot(path=f"{directory}/console.png")

    page.goto(address + fragment)
    page.get_by_label("New password", exact=True).fill(password)
    page.get_by_label("Repeat the new password").fill(password)
    page.screenshot(path=f"{directory}/invitation.png")
    page.keyboard.press("Enter")
    expect(page.get_by_text("Your password is set.")).to_be_visible()
    assert "invite_" not in page.url
    page.goto(address + fragment)
    expect(page.get_by_role("alert")).to_contain_text("This link has expired")
"""


@pytest.mark.timeout(900)
@pytest.mark.peer
def test_in_the_browser(server, tmp_path):
    token = server.json("token", "create", "console", "--scope", "all")["token"]
    console = "http://{}:{}/".format(*server.address("admin", "none"))
    page = "http://{}:{}/account/".format(*server.address("jmap", "none"))
    result = subprocess.run([environment(PLAYWRIGHT) / "python", "-c", SCRIPT, console, token, page, PASSWORD, tmp_path],
                            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)  # fmt: skip
    assert result.returncode == 0, result.stderr[-6000:]
    assert sign_in_status(server, "newcomer@example.org") == 200
