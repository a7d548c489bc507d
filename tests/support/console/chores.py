# SPDX-License-Identifier: Apache-2.0
"""An operator's chores in the console, on the site of console_site.py. It runs in the environment that has Playwright.

Usage: chores.py ADDRESS TOKEN HELP_DESK_TOKEN CUSTOMER_TOKEN
"""

import re
import sys

from driver import answer, change, chromium, part, press, search, signed_in, visit
from playwright.sync_api import expect

ALICE, MALLORY = "users/alice%40example.org", "users/mallory%40example.org"
MARKUP = "<img src=x onerror=alert(1)>"


def requests_of(page, place):
    requests = []

    def record(request):
        requests.append(request.url)

    page.on("request", record)
    visit(page, place)
    page.remove_listener("request", record)
    return requests


def page_through_users(page):
    names = page.locator("tbody a")
    assert len(requests_of(page, "domains")) == 1
    assert len(requests_of(page, "users")) == 1 + 2 * 20
    expect(page.get_by_role("row", name="alice")).to_contain_text(re.compile("Alice Liddell.*Active.* of 20.0 KiB"))
    expect(page.get_by_role("row", name="u00004")).to_contain_text(re.compile("Suspended.*Never"))
    visit(page, "domains/example.org/users")
    expect(names).to_have_count(20)
    for name, first in (("Next page", "u00017"), ("Next page", "u00037"), ("Previous page", "u00017")):
        press(page, name)
        expect(names.first).to_have_text(f"{first}@example.org")
    page.reload()
    expect(names.first).to_have_text("u00017@example.org")
    search(page, "U0009")
    expect(names).to_have_count(10)
    page.go_back()
    expect(names.first).to_have_text("u00017@example.org")


def find_users(page):
    names = page.locator("tbody a")
    visit(page, "users")
    search(page, "alice lidd")
    expect(names).to_have_text(["alice@example.org"])
    page.get_by_role("link", name="Show the largest users").click()
    expect(names.first).to_have_text("postmaster@example.org")  # who has the reports
    visit(page, "domains/shop001.example/users?show=largest")
    assert {name.split("@")[1] for name in names.all_text_contents()} == {"shop001.example"}


def sort_a_list(page):
    names = page.locator("tbody a")
    visit(page, "domains/example.org/users?show=largest")
    press(page, "Next page")
    for title, order, first in (("User", "ascending", "alice"), ("Size", "descending", "postmaster"),
                                ("State", "ascending", "postmaster"), ("State", "descending", "u00004")):  # fmt: skip
        press(page, title)
        expect(page.get_by_role("columnheader", name=title)).to_have_attribute("aria-sort", order)
        expect(names.first).to_have_text(f"{first}@example.org")
        expect(page.locator(":focus")).to_have_text(title)
    page.reload()
    expect(names.first).to_have_text("u00004@example.org")
    press(page, "Last login")
    expect(page.locator("td[data-label='Last login']").first.locator("time")).to_be_visible()
    visit(page, "users")
    expect(page.locator("th button")).to_have_count(0)  # the browser has only one page of this list


def read_the_audit_log(page):
    visit(page, "audit?operation=sign-in")
    expect(page.locator("td[data-label=Operation]").first).to_have_text("Sign-in")
    expect(page.locator("td[data-label=Actor]").first).to_contain_text("postmaster@example.org")


def pause_destinations(page):
    visit(page, "queue")
    page.get_by_role("link", name="Paused destinations").click()
    change(page, "Add rule", "Save", {"Destination": "all"})
    press(page, "Add rule")
    page.get_by_label("Action", exact=True).select_option("soft-bounce")
    answer(page, "Save", {"Destination": "busy.test"})
    expect(page.get_by_role("row", name="busy.test")).to_contain_text("Soft bounce")
    expect(page.get_by_role("row", name="All destinations")).to_contain_text("Paused")
    change(page, "Resume", "Resume", scope=page.get_by_role("row", name="All destinations"))
    expect(page.locator("tbody tr")).to_have_count(1)


def name_deputies(page):
    deputies = part(page, "Deputies")
    visit(page, "users/u00008%40example.org/access")
    expect(deputies).to_contain_text("This user has no deputy.")
    press(page, "Add deputy")
    page.get_by_label("Only read").check()
    page.get_by_label("May send from this address").check()
    answer(page, "Save", {"Deputy": "alice@example.org", "Last day": "2099-01-02"})
    expect(deputies.get_by_role("row", name="alice")).to_contain_text(re.compile("read.*send-as.*2099-01-02"))
    change(page, "Add deputy", "Save", {"Deputy": "u00009@example.org"})
    press(deputies.get_by_role("row", name="u00009"), "Remove")
    expect(deputies.locator("tbody tr")).to_have_count(1)


def list_folders_with_one_request(page):
    assert len([url for url in requests_of(page, f"{ALICE}/mailboxes") if "/mailboxes" in url]) == 1
    folders = part(page, "Folders")
    expect(folders.locator("tbody tr")).to_have_count(10)
    search(folders, "folder 049")
    expect(folders.locator("tbody td")).to_have_text(["Folder 049", "0", "0", "0 B"])
    search(folders, "<img")
    expect(folders.locator("tbody td").first).to_have_text(MARKUP)


def drop_late_responses(page):
    held = []
    pattern = f"**/{ALICE}/mailboxes?*"
    visit(page, "users/u00001%40example.org")
    page.route(pattern, lambda route: held.append(route))
    with page.expect_request(pattern):
        page.evaluate(f"location.hash = '#/{ALICE}/mailboxes'")
    expect(page.locator("main")).to_have_text("Loading…")
    visit(page, "users/u00002%40example.org/mailboxes")
    with page.expect_response(pattern) as late:
        held[0].continue_()
    late.value.finished()
    page.unroute(pattern)
    search(part(page, "Folders"), "folder")  # a later round trip, so the late response has been handled
    expect(part(page, "Folders")).to_contain_text("Nothing matches")
    expect(page.locator("h1")).to_have_text("u00002@example.org")

    visit(page, "users/u00002%40example.org")
    press(page, "Remove user")
    page.evaluate("location.hash = '#/users/nobody%40example.org'")
    expect(page.get_by_role("alert")).to_contain_text("nobody@example.org")
    expect(page.get_by_role("dialog")).to_have_count(0)
    expect(page.locator("main")).not_to_contain_text("u00002")


def report_an_outage(page):
    visit(page, ALICE)
    page.route(f"**/{ALICE}", lambda route: route.fulfill(status=503, json={"detail": "the store is unavailable"}))
    press(page, "Remove user")
    press(page.get_by_role("dialog"), "Remove")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_have_text("the store is unavailable")
    page.keyboard.press("Escape")
    page.unroute(f"**/{ALICE}")


def tab_to(page, text):
    for _ in range(60):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.textContent") == text:
            return
    raise AssertionError(f"Tab does not reach {text}")


def work_by_keyboard_on_a_phone(page):
    focused = page.locator(":focus")
    page.set_viewport_size({"width": 390, "height": 800})
    visit(page, "store")
    for text, title in (("Menu", None), ("Policy", "Policy"), ("Senders", "Policy"), ("Add rule", None)):
        tab_to(page, text)
        page.keyboard.press("Enter")
        if title:
            expect(page.locator(".tabs [aria-current]")).to_have_text("Settings" if text == "Policy" else text)
    expect(page.locator("#sections")).to_be_hidden()
    page.keyboard.type("192.0.2.0/24")
    page.keyboard.press("Enter")
    expect(page.get_by_role("row", name="192.0.2.0/24")).to_contain_text(re.compile("Blocked.*Everyone"))
    expect(focused).to_have_text("Add rule")
    page.keyboard.press("Enter")
    page.keyboard.press("Escape")
    expect(focused).to_have_text("Add rule")
    page.set_viewport_size({"width": 1280, "height": 800})
    change(page, "Remove", "Remove", scope=page.get_by_role("row", name="192.0.2.0/24"))
    change(page, "Remove", "Remove", scope=page.get_by_role("row", name="spam.example"))
    expect(page.locator(".empty")).to_contain_text("Add a rule")


def manage_addresses(page):
    visit(page, "aliases")
    change(page, "Add alias", "Add", {"Alias": "info@example.org", "Target": "alice@example.org"})
    expect(page.locator("tbody td")).to_have_text(["info@example.org", "alice@example.org"])
    visit(page, "groups")
    change(page, "Add group", "Add", {"Group": "team@example.org", "Member": "alice@example.org"})
    page.get_by_role("link", name="team@example.org").click()
    change(page, "Add member", "Add", {"Member": "u00002@example.org"})
    change(page, "Remove", "Remove", scope=page.get_by_role("row", name="alice"))
    expect(page.locator("tbody tr")).to_have_count(1)

    visit(page, f"{ALICE}/delivery")
    change(page, "Add target", "Add", {"Forward to": "u00001@example.org"})
    expect(page.get_by_role("cell", name="alice@example.org (keeps a copy)")).to_be_visible()
    press(page, "Change reply")
    page.get_by_label("Send an automatic reply").check()
    answer(page, "Save", {"Until (optional)": "2099-01-02T12:00", "Subject": MARKUP, "Text": "Back soon.\nAlice"})
    expect(part(page, "Out of office")).to_contain_text(re.compile(rf"Jan 2, 2099, 12:00\sPM.*{re.escape(MARKUP)}"))


def manage_the_account(page):
    visit(page, "users/u00003%40example.org")
    change(page, "Change name", "Save", {"Display name": "Zoë & Co + 1"})
    expect(part(page, "Account")).to_contain_text("Zoë & Co + 1")
    change(page, "Suspend user", "Suspend")
    expect(page.locator("main")).to_contain_text("This user is suspended")
    press(page, "Resume user")
    expect(page.locator("main")).not_to_contain_text("This user is suspended")
    page.get_by_role("link", name="Audit records").click()
    expect(page.locator("td[data-label=Operation]")).to_contain_text(["user resume", "user suspend", "user set"])
    expect(page.locator("td[data-label=Actor]")).to_contain_text(["postmaster@example.org"] * 3)
    page.get_by_label("Until").fill("2020-01-01")
    press(page, "Filter")
    expect(page.locator(".empty")).to_contain_text("No record matches")

    visit(page, "users/u00003%40example.org")
    change(page, "Change quota", "Save", {"Storage": "1.5 GiB"})
    expect(part(page, "Storage")).to_contain_text("of 1.5 GiB")
    press(page, "Change address")
    answer(page, "Rename", {"New address": "zoe@example.org"})
    expect(page.locator("h1")).to_have_text("zoe@example.org")
    visit(page, "users/zoe%40example.org/access")
    change(page, "Set password", "Set password", {"New password": " spaces count "})
    change(page, "Limit logins", "Save", {"Protocols": "imap"})
    press(page, "Create app password")
    answer(page, "Create", {"Name": "old phone"})
    answer(page, "Close")
    change(page, "Revoke", "Revoke", scope=page.get_by_role("row", name="old phone"))
    expect(part(page, "App passwords")).to_contain_text("None.")
    change(page, "Grant access", "Grant", {"Administrator": "alice@example.org", "Reason": MARKUP})
    press(page.get_by_role("row", name=MARKUP), "Revoke")
    expect(part(page, "Support access")).to_contain_text("Nobody may log in")


def secure_a_stolen_account(page):
    dialog = page.get_by_role("dialog")
    visit(page, f"{MALLORY}/delivery")
    press(page.get_by_role("row", name=MARKUP), "Show")
    expect(dialog.locator("pre")).to_contain_text(f"</pre>{MARKUP}")
    answer(page, "Close")
    press(page, "Delete")  # the script named ".."
    press(dialog, "Delete")
    expect(dialog.get_by_role("alert")).to_contain_text("Use the command line")
    visit(page, f"{MALLORY}/mailboxes")
    change(page, "Stop sharing", "Stop sharing")
    expect(part(page, "Shared with others")).to_contain_text("shares no mailbox")
    for is_sure in (False, True):
        visit(page, MALLORY)
        expect(part(page, "Addresses and rules")).to_contain_text(re.compile("Forwards to.*thief@example.net"))
        press(page, "Lock down")
        expect(dialog).to_contain_text(re.compile(f"Nothing has changed yet.*{re.escape(MARKUP)}.*thief@example.net"))
        answer(page, "Lock down" if is_sure else "Cancel")
    answer(page, "Close")
    expect(page.locator("main")).to_contain_text("This user is suspended")

    visit(page, "users/u00006%40example.org")
    press(page, "Close account")
    answer(page, "Preview", {"Forward new mail to": "alice@example.org"})
    expect(dialog).to_contain_text("New mail will go to alice@example.org")
    answer(page, "Close account")
    answer(page, "Close")
    expect(page.locator("main")).to_contain_text("This account is closed")


def manage_a_domain(page):
    visit(page, "domains/example.org/dns")
    record = page.locator("details", has_text="elsewhere.example.net")
    expect(record).to_contain_text("Wrong")
    record.evaluate("one => { one.open = true; }")
    press(record, "Copy the name example.org")
    expect(record).to_contain_text("Copied")
    assert page.evaluate("navigator.clipboard.readText()") == "example.org"
    visit(page, "domains/example.org/dkim")
    press(page.get_by_role("row", name="key1"), "Activate")
    press(page.get_by_role("dialog"), "Activate")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("key1")
    page.get_by_label("Skip the DNS check").check()
    answer(page, "Activate")
    expect(page.get_by_role("row", name="key0")).to_contain_text("Retired")
    visit(page, "domains/example.org/reports")
    expect(page.get_by_role("row", name="203.0.113.9")).to_contain_text("38")

    visit(page, "domains/shop003.example")
    change(page, "Change limits", "Save", {"Users": "900", "Storage, such as 50G": "2G"})
    expect(part(page, "Usage and limits")).to_contain_text(re.compile("of 900.*of 2.0 GiB"))
    change(page, "Suspend domain", "Suspend")
    press(page, "Change isolation")
    page.get_by_role("combobox").select_option("on")
    answer(page, "Save")
    expect(part(page, "State")).to_contain_text("Suspended Isolated")
    press(page, "Remove domain")
    answer(page, "Remove", {"Type the domain's name to confirm": "shop003.example"})
    expect(page.locator("h1")).to_have_text("Domains")
    expect(page.locator("main")).not_to_contain_text("shop003")


def follow_mail(page):
    visit(page, "trace")
    page.get_by_label("Message-ID or trace id").fill("<tea@example.org>")
    press(page, "Search")
    expect(page.locator("tbody tr")).to_have_count(1)
    page.locator("tbody a").click()
    expect(part(page, "bob@example.net").locator("li strong")).to_have_text(["Queued", "Deferred"])
    expect(part(page, "bob@example.net")).to_contain_text(MARKUP)
    expect(part(page, "u00001@example.org").locator("li strong")).to_have_text(["Stored"])
    visit(page, f"{ALICE}/history")
    expect(page.get_by_role("row", name="Deleted INBOX").locator("[data-label=Sender]")).to_have_text(["sam@example.net"] * 2)
    page.get_by_role("combobox").select_option("deleted")
    press(page, "Filter")
    expect(page.locator("td[data-label=Event]")).to_have_text(["Deleted INBOX"] * 2)
    expect(page.locator("td[data-label=Sender]")).to_have_text(["sam@example.net"] * 2)
    visit(page, f"{ALICE}/deleted")
    search(page, "onerror")
    expect(page.locator("td[data-label=Subject]")).to_have_text([MARKUP])
    visit(page, "quarantine")
    page.locator("tbody a").click()
    expect(part(page, "Header")).to_contain_text(f"Subject: {MARKUP}")
    press(page, "Delete")
    answer(page, "Delete")
    expect(page.locator(".empty")).to_contain_text("No mail is quarantined")


def manage_rules(page):
    for place, label, fields, key in (
        ("policy", "Add setting", {"Value": "file"}, "Everyone"),
        ("policy/send-as", "Add grant", {"Address to send from": "team@example.org", "User or group": "alice@example.org"}, "team@"),
        ("policy/posters", "Add poster", {"Group": "team@example.org", "Poster": "10.0.0.0/8"}, "team@"),
        ("policy/forwarding", "Add exception", {"Outside address or domain": "partner.test", "Applies to": "example.org"}, "partner"),
        ("routing/routes", "Add route", {"Address or domain": "tickets@example.org", "Next hop": "default"}, "tickets"),
        ("routing/relay", "Add recipient", {"Outside address or domain": "branch.test"}, "branch"),
    ):
        visit(page, place)
        change(page, label, "Save", fields)
        change(page, "Remove", "Remove", scope=page.get_by_role("row", name=key))
        if place == "policy/posters":  # the group stays closed until this entry is removed too
            expect(page.get_by_role("row", name=key)).to_contain_text("Removed")
            change(page, "Remove", "Remove", scope=page.get_by_role("row", name=key))
        expect(page.get_by_role("row", name=key)).to_have_count(0)
    visit(page, "routing/test?from=sam@example.net&to=team@example.org")
    expect(page.get_by_role("row", name="u00002")).to_contain_text("Stored")
    visit(page, "retention")
    press(page, "Add rule")
    answer(page, "Preview", {"Applies to": "u00005@example.org", "Days to keep": "365"})
    expect(page.get_by_role("dialog")).to_contain_text("Later runs delete 1 old message")
    answer(page, "Save")
    expect(page.get_by_role("row", name="u00005")).to_contain_text("All mailboxes365 days")
    visit(page, "retention/preview?name=example.org")
    expect(page.get_by_role("row", name="u00005").locator("[data-label=Later]")).to_have_text("1")
    visit(page, "retention")
    change(page, "Remove", "Remove", scope=page.get_by_role("row", name="u00005"))
    visit(page, "holds")
    change(page, "Place hold", "Place hold", {"User or domain": "alice@example.org", "Reason": "Case 7"})
    change(page, "End hold", "End hold", scope=page.get_by_role("row", name="Case 7"))
    expect(page.locator("tbody tr")).to_have_count(1)


def run_the_server(page):
    visit(page, f"{ALICE}/access")
    change(page, "Reset second factor", "Reset")
    expect(part(page, "Sign-in")).to_contain_text("Second factorOff")
    visit(page, "tokens")
    change(page, "Revoke", "Revoke", scope=page.get_by_role("row", name="forgotten"))
    visit(page, "lockouts")
    press(page.get_by_role("row", name="127.0.0.9").first, "Unlock")
    expect(page.locator("#status")).to_have_text("Done.")
    change(page, "Unlock all", "Unlock all")
    expect(page.locator(".empty")).to_contain_text("Nobody is locked out")
    visit(page, "certificates")
    expect(page.get_by_role("row", name="mail.example.org")).to_contain_text(f"Failed{MARKUP}")
    change(page, "Renew", "Renew")
    visit(page, "tasks")
    expect(page.get_by_role("option")).to_have_text(["check", "recompute-quotas", "denormalize-metadata", "erase", "index rebuild"])
    page.get_by_label("Dry run").check()
    page.get_by_role("combobox").select_option("index rebuild")
    expect(page.get_by_label("Dry run")).to_be_hidden()
    press(page, "Start")
    expect(page.get_by_role("row", name="index rebuild")).to_be_visible()


def help_a_user(page):
    visit(page, f"{ALICE}/deleted")
    expect(page.locator("table")).to_have_count(0)
    change(page, "Restore by date", "Restore")
    visit(page, "users/u00007%40example.org/access")
    change(page, "Set password", "Set password", {"New password": "another password"})
    press(page, "Create reset link")
    answer(page, "Create")
    expect(page.get_by_role("dialog")).to_contain_text("Give this link to u00007@example.org")
    expect(page.get_by_role("dialog").locator("code")).to_have_text(re.compile(r"^https://\S+#\S{20,}$"))
    answer(page, "Close")
    visit(page, "store")  # not in the help desk's menu, but the overview links to it
    expect(page.locator("#sections [aria-current]")).to_have_text("Store")


def manage_the_own_domain(page):
    visit(page, "domains")
    expect(page.locator("tbody a")).to_have_text(["example.org"])
    visit(page, "domains/example.org")
    press(page, "Add user")
    answer(page, "Add", {"Address": "newcomer", "Password": "a password"})
    expect(page.locator("h1")).to_have_text("newcomer@example.org")
    change(page, "Change quota", "Save", {"Storage": "1G"})
    visit(page, "policy/senders")
    change(page, "Add rule", "Save", {"Sender": "spam.example", "Applies to": "example.org"})
    change(page, "Remove", "Remove")


def main():
    address, *tokens = sys.argv[1:]
    chores = (page_through_users, find_users, sort_a_list, read_the_audit_log, list_folders_with_one_request, drop_late_responses,
              report_an_outage, follow_mail, pause_destinations, name_deputies,
              work_by_keyboard_on_a_phone, manage_addresses, manage_the_account, secure_a_stolen_account, manage_a_domain,
              manage_rules, run_the_server)  # fmt: skip
    with chromium() as browser:
        for token, steps in zip(tokens, (chores, [help_a_user], [manage_the_own_domain]), strict=True):
            with signed_in(browser, address, token) as page:
                for step in steps:
                    step(page)


if __name__ == "__main__":
    main()
