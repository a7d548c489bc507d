# SPDX-License-Identifier: Apache-2.0
"""The console in a real browser, with many users and folders: lists, addresses, late responses and a phone's screen."""

import pathlib
import subprocess

import pytest
from conftest import SETTINGS, USER, Store
from test_console import PLAYWRIGHT

from support.damage import change
from support.lists import ADMIN, Lists
from support.packages import environment

pytestmark = pytest.mark.peer

SCRIPT = pathlib.Path(__file__).parents[1] / "support" / "console_browser.py"
MARKUP = "<img src=x onerror=alert(1)>"


def populate(server):
    server.add_alice()
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99999)"
    change(server, f"INSERT INTO user (name, domain) {numbers} SELECT printf('u%05d@example.org', i), 'example.org' FROM n")
    with server.admin() as admin:
        for name in [MARKUP, *(f"Folder {number:03}" for number in range(999))]:
            assert "error" not in admin.ask("mailbox create", {"user": USER, "name": name})
    for subject in ("older", MARKUP):
        server.cli("deliver", USER, stdin=f"Subject: {subject}\r\n\r\n".encode())
        [message] = server.json("message", "list", USER)
        server.cli("message", "delete", USER, message["id"])
    server.cli("backup", server.data_dir / "copies")
    assert server.code("backup", server.data_dir / "copies") != 0


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.peer
def test_every_page(tmp_path):
    python = environment(PLAYWRIGHT) / "python"
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=ADMIN) as server:
        populate(server)
        api = Lists(server)
        for name in ("laptop", "old phone"):
            api.request("POST", "users", USER, "app-passwords", body={"name": name})
        command = [python, "-I", SCRIPT, api.url + "/", api.token, tmp_path]
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr[-6000:]
        assert sorted((one["type"], one["address"], one["target"]) for one in server.json("alias", "list")) == [
            ("alias", "info@example.org", USER),
            ("forward", USER, USER),
            ("forward", USER, "u00001@example.org"),
            ("group", "team@example.org", "u00002@example.org"),
        ]
        assert api.get("vacation", USER) == {"enabled": True, "fromDate": None, "toDate": "2099-01-02T11:00:00Z", "subject": MARKUP,
                                             "textBody": "Back soon.\nAlice", "htmlBody": None}  # fmt: skip
