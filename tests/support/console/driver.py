# SPDX-License-Identifier: Apache-2.0
"""What the scripts that drive the console have in common. They run in the environment that has Playwright."""

import contextlib
from collections.abc import Iterator
from typing import Any

from playwright.sync_api import expect, sync_playwright

TIMEOUT_MS = 60000


@contextlib.contextmanager
def chromium() -> Iterator[Any]:
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])


@contextlib.contextmanager
def signed_in(browser: Any, address: str, token: str) -> Iterator[Any]:
    """Yields a page. It must have no script error, open no alert box, and never be refused for lack of rights."""
    trouble: list[str] = []
    context = browser.new_context(viewport={"width": 1280, "height": 800}, timezone_id="Europe/Berlin", locale="en-US",
                                  permissions=["clipboard-read", "clipboard-write"])  # fmt: skip
    page = context.new_page()
    page.set_default_timeout(TIMEOUT_MS)
    page.on("pageerror", lambda error: trouble.append(str(error)))
    page.on("dialog", lambda dialog: trouble.append(dialog.message))
    page.on("console", lambda message: "Content Security Policy" in message.text and trouble.append(message.text))
    page.on("response", lambda response: response.status == 403 and trouble.append(f"403 for {response.url}"))
    page.goto(address)
    page.evaluate("token => sessionStorage.setItem('posthouse-token', token)", token)
    page.reload()
    expect(page.locator("#sections a").first).to_be_visible()
    expect(page.locator("h1")).to_be_visible()
    yield page
    context.close()
    assert trouble == [], trouble


def visit(page: Any, place: str) -> None:
    """Opens a page of the console, and waits until it has replaced the current one."""
    page.evaluate("""place => new Promise((resolve) => {
        addEventListener('hashchange', resolve, { once: true });
        if (location.hash === place) dispatchEvent(new Event('hashchange'));
        else location.hash = place;
    })""", f"#/{place}")  # fmt: skip
    page.wait_for_function("() => document.querySelector('main h1')")


def press(scope: Any, name: str) -> None:
    scope.get_by_role("button", name=name, exact=True).click()


def part(page: Any, title: str) -> Any:
    return page.locator("section.card", has=page.get_by_role("heading", name=title, exact=True))


def search(scope: Any, text: str) -> None:
    scope.get_by_label("Search").fill(text)
    press(scope, "Search")


def answer(page: Any, verb: str, fields: dict[str, str] | None = None) -> None:
    """Fills in the open dialog, submits it, and waits until it has closed."""
    dialog = page.get_by_role("dialog")
    handle = dialog.element_handle()
    for label, value in (fields or {}).items():
        dialog.get_by_label(label, exact=True).fill(value)
    press(dialog, verb)
    page.wait_for_function("one => !one.isConnected || one.querySelector('[role=alert]')?.textContent", arg=handle)
    assert not handle.evaluate("one => one.isConnected"), handle.inner_text()


def change(page: Any, label: str, verb: str, fields: dict[str, str] | None = None, scope: Any = None) -> None:
    """Presses a button, answers its dialog, and waits until the page shows the result."""
    page.evaluate("document.getElementById('status').replaceChildren()")
    press(scope or page.locator("main"), label)
    answer(page, verb, fields)
    expect(page.locator("#status")).to_contain_text("Done.")
