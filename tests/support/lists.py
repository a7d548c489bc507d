# SPDX-License-Identifier: Apache-2.0
"""Checks of the admin API's search and paging that hold on both engines."""

import json
import urllib.error
import urllib.parse
import urllib.request

ADMIN = [{"protocol": "admin", "address": "127.0.0.1:0", "tls": "none"}]


class Lists:
    """A client of the admin API with a token for everything."""

    def __init__(self, server):
        self.url = "http://{}:{}".format(*server.address("admin", "none"))
        self.token = json.loads(server.cli("--json", "token", "create", "lists", "--scope", "all").stdout)["token"]
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def request(self, method, *segments, body=None, **query):
        path = "".join("/" + urllib.parse.quote(segment, safe="") for segment in segments)
        request = urllib.request.Request(f"{self.url}{path}?{urllib.parse.urlencode(query)}".rstrip("?"), method=method,
                                         data=body and json.dumps(body).encode(),
                                         headers={"Authorization": f"Bearer {self.token}"})  # fmt: skip
        with self.opener.open(request, timeout=120) as response:
            return json.loads(response.read() or "null")

    def get(self, *segments, **query):
        return self.request("GET", *segments, **query)

    def status(self, method, *segments, **query):
        """Returns the status of a request that is expected to fail, or None if it succeeded."""
        try:
            self.request(method, *segments, **query)
        except urllib.error.HTTPError as error:
            with error:
                return error.code
        return None

    def walk(self, path, key, **query):
        """Returns all items of a list, fetched two at a time with `after`."""
        items = self.get(path, limit=2, **query)
        while page := items and self.get(path, limit=2, after=items[-1][key], **query):
            assert len(page) <= 2
            assert page[0] not in items
            items += page
        return items

    def statements(self):
        """Returns how often the server has run each statement."""
        return {name: one["count"] for name, one in self.get("status")["statements"].items()}


def check_users(api):
    names = ["ann@one.example", "joanna@one.example", "bob@one.example", "ann@two.example", "zoë@two.example"]
    for domain in ("one.example", "two.example"):
        api.request("PUT", "domains", domain)
    for name in names:
        api.request("PUT", "users", name, body={"password": "correct-horse-battery"})

    def found(**query):
        return sorted(user["username"] for user in api.walk("users", "username", **query))

    assert api.walk("users", "username") == api.get("users")
    assert found(domain="one.example") == sorted(names[:3])
    assert found(search="ANN") == ["ann@one.example", "ann@two.example", "joanna@one.example"]
    assert found(search="ann", domain="two.example") == ["ann@two.example"]
    assert found(search="ZOË") == ["zoë@two.example"]
    assert found(search="%") == []
    api.request("PUT", "users", "bob@one.example", "display-name", displayName="Hanna Köch")
    assert found(search="HANNA KÖCH") == []
    assert found(search="HANNA KÖCH", displayNames="true") == ["bob@one.example"]
    assert found(search="ann", displayNames="true") == sorted(names[:4])
    assert found(search="köch", displayNames="true", domain="two.example") == []
    assert api.get("domains", search="TWO") == ["two.example"]
    first, *rest = api.get("users")
    api.request("DELETE", "users", first["username"])
    assert api.get("users", after=first["username"]) == rest


def check_addresses(api):
    for domain in ("three.example", "four.example"):
        api.request("PUT", "domains", domain)
    user = "carol@three.example"
    api.request("PUT", "users", user, body={"password": "correct-horse-battery"})
    aliases = ["@four.example", "info@four.example", "info@three.example", "sales@three.example", "team@three.example"]
    for alias in aliases:
        api.request("PUT", "address", "aliases", user, "sources", alias)
    members = [f"member{number:02}@three.example" for number in range(12)]
    for member in members:
        api.request("PUT", "users", member, body={"password": "correct-horse-battery"})
        api.request("PUT", "address", "groups", "team@three.example", member)
    api.request("PUT", "address", "forwards", user, "targets", members[0])

    def found(**query):
        return sorted(one["address"] for one in api.walk("addresses", "address", **query))

    assert found(type="alias") == aliases
    assert found(type="alias", search="INFO") == aliases[1:3]
    assert found(type="alias", search="carol") == aliases
    assert api.get("addresses", type="forward") == [{"address": user, "targets": members[:1], "targetCount": 1}]
    assert api.get("addresses", type="group", search="member11") == [
        {"address": "team@three.example", "targets": members[:10], "targetCount": 12}]  # fmt: skip
    assert api.get("addresses", type="group", search="carol") == []
    assert api.status("GET", "addresses") == api.status("GET", "addresses", type="alias", after="word") == 400


def check_mailboxes(api, server, unseen=1):
    """UNSEEN is the expected count for one new message: None in a profile that keeps no flags."""
    user = "dave@five.example"
    api.request("PUT", "domains", "five.example")
    api.request("PUT", "users", user, body={"password": "correct-horse-battery"})
    api.request("PUT", "users", user, "mailboxes", "Entwürfe")
    server.cli("deliver", user, stdin=b"Subject: tea\r\n\r\n")
    plain = api.get("users", user, "mailboxes")
    assert {tuple(one) for one in plain} == {("mailboxName", "mailboxId")}
    inbox, *others = api.get("users", user, "mailboxes", counts="true")
    assert (inbox["mailboxName"], inbox["messageCount"], inbox["unseenMessageCount"]) == ("INBOX", 1, unseen)
    assert inbox["size"] == api.get("users", user, "mailboxes", "INBOX", "messages")[0]["size"]
    assert [(one["mailboxName"], one["messageCount"]) for one in others] == [(one["mailboxName"], 0) for one in plain[1:]]
    assert api.get("users", user, "mailboxes", counts="true", offset=1, limit=1) == others[:1]
    assert [one["mailboxName"] for one in api.get("users", user, "mailboxes", search="WÜR")] == ["Entwürfe"]
    assert api.status("GET", "users", "nobody@five.example", "mailboxes", counts="true") == 404


def offered_tasks(api):
    """Runs each task that the API offers, with all of its flags. Returns the flags by task."""
    offered = {one["task"]: one["flags"] for one in api.get("taskTypes")}
    for task, flags in offered.items():
        submitted = api.request("POST", "tasks", task=task, **dict.fromkeys(flags, "true"))
        assert api.get("tasks", submitted["taskId"], "await")["status"] == "completed", task
    return offered
