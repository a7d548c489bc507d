# SPDX-License-Identifier: Apache-2.0
"""The parts of the admin API that the console needs: search, paging, mailbox counts, task types and the backup state."""

import copy
import time

import pytest
from conftest import SETTINGS, USER, Store

from support import lists
from support.damage import change
from support.process import until

pytestmark = pytest.mark.asan


@pytest.fixture
def server():
    with Store(settings={**SETTINGS, "vault": {"days": 30}}, listeners=lists.ADMIN) as one:
        yield one


def test_search_and_paging(server):
    api = lists.Lists(server)
    lists.check_users(api)
    lists.check_addresses(api)
    lists.check_mailboxes(api, server)


def test_a_late_page_of_100000_users_and_aliases_costs_one_read(server):
    server.domain_add("example.org")
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99999)"
    change(server, f"INSERT INTO user (name, domain) {numbers} SELECT printf('u%05d@example.org', i), 'example.org' FROM n",
           f"INSERT INTO rrt {numbers} SELECT printf('a%05d', i), 'example.org', printf('alias:u%05d@example.org', i) FROM n")  # fmt: skip
    api = lists.Lists(server)
    before = api.statements()
    users = api.get("users", after="u99000@example.org", limit=50)
    aliases = api.get("addresses", type="alias", after="a99000@example.org", limit=50)
    after = api.statements()
    assert [one["username"] for one in users] == [f"u{number}@example.org" for number in range(99001, 99051)]
    assert [one["address"] for one in aliases] == [f"a{number}@example.org" for number in range(99001, 99051)]
    assert [after[name] - before.get(name, 0) for name in ("USER_PAGE", "MAPPING_PAGE")] == [1, 1]
    assert api.get("users", search="U99999", limit=50) == [{"username": "u99999@example.org"}]


def test_a_search_of_display_names_reads_only_the_callers_users_until_the_page_is_full(server):
    for domain in ("example.org", "other.example"):
        server.domain_add(domain)
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999)"
    change(server, f"INSERT INTO user (name, domain) {numbers} SELECT printf('u%03d@example.org', i), 'example.org' FROM n",
           "INSERT INTO user (name, domain) VALUES ('z@other.example', 'other.example')")  # fmt: skip
    kochs = ["u001@example.org", "u070@example.org", "u999@example.org", "z@other.example"]
    for user in kochs:
        server.cli("user", "set", user, "--display-name", "Greta Koch")
    site = lists.Lists(server)
    customer = copy.copy(site)
    customer.token = server.json("token", "create", "customer", "--scope", "all", "--domain", "other.example")["token"]

    def search(api, **query):
        """Returns the users, and the number of records that the server has read, in hundreds."""
        before = site.statements()["ANNOTATION_GET"]
        found = api.get("users", search="greta k", displayNames="true", **query)
        return [one["username"] for one in found], (site.statements()["ANNOTATION_GET"] - before) // 100

    assert search(site) == (kochs, 10)
    assert search(site, limit=1) == (kochs[:1], 0)
    assert search(site, limit=1, offset=1) == (kochs[1:2], 1)
    assert search(site, after="u990@example.org") == (kochs[2:], 0)
    assert search(customer) == (kochs[3:], 0)
    assert customer.status("GET", "users", search="greta", displayNames="true", domain="example.org") == 403


def test_deleted_messages_newest_first(server):
    server.add_alice()
    for subject in (b"first", b"second"):
        server.cli("deliver", USER, stdin=b"Subject: %b\r\n\r\n" % subject)
    first, second = server.json("message", "list", USER)
    server.cli("message", "delete", USER, second["id"])
    deleted_at = int(time.time())
    until(lambda: int(time.time()) > deleted_at)
    server.cli("message", "delete", USER, first["id"])
    api = lists.Lists(server)
    pages = [api.get("deletedMessages", "users", USER, newest="true", limit=1, offset=offset) for offset in range(3)]
    assert [[one["messageId"] for one in page] for page in pages] == [[first["id"]], [second["id"]], []]


def test_only_tasks_of_the_embedded_store_are_offered(server):
    offered = lists.offered_tasks(lists.Lists(server))
    assert offered == {"check": ["dryRun", "repair", "full"], "recompute-quotas": ["dryRun"], "denormalize-metadata": ["dryRun"],
                       "erase": ["dryRun"], "index rebuild": []}  # fmt: skip


def test_backup_state(server):
    server.cli("domain", "add", "example.org")
    api = lists.Lists(server)
    assert api.get("backup") == {"supported": True, "lastSuccess": None, "lastFailure": None}
    directory = server.data_dir / "copies"
    made = server.json("backup", str(directory))
    assert server.code("backup", str(directory)) != 0
    state = api.get("backup")
    assert (state["lastSuccess"]["generation"], state["lastSuccess"]["size"]) == (made["generation"], made["bytes"])
    assert state["lastFailure"]["directory"] == str(directory)
    assert "--incremental" in state["lastFailure"]["error"]

    server.stop()
    made = server.json("backup", str(directory), "--incremental")
    server.start()
    api.url = "http://{}:{}".format(*server.address("admin", "none"))
    state = api.get("backup")
    assert (state["lastSuccess"]["generation"], state["lastFailure"]) == (made["generation"], None)
