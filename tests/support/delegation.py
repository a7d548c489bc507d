# SPDX-License-Identifier: Apache-2.0
"""Walks every route of the admin API as the administrator of one domain, on a site whose other domain has a marker in all its data.

The routes and operations come from their tables. A new route needs an entry here only if a request with the usual values cannot succeed."""

import dataclasses
import http.client
import itertools
import json
import re
import urllib.parse
import uuid

from support import logins
from support.dns import NameServer
from support.posthouse import ROOT
from support.process import until
from support.site import PASSWORD, SLOW, Site, is_open, letter

MARKER = "zebra"
OWN, OTHER = "example.org", f"{MARKER}.example"
SECOND = "second.example"  # the caller's too
SETTINGS = {"vault": {"days": 7}}
NAMES = ("user", "domain", "address", "target", "group", "who", "source", "identifier", "deputy")


@dataclasses.dataclass
class Route:
    method: str
    path: str
    operation: str
    schema: str | None

    def __str__(self):
        return f"{self.method} {self.path}"

    @property
    def names(self):
        return re.findall(r"\{(\w+)\}", self.path)


def routes():
    """Returns the routes that need a token."""
    text = (ROOT / "src/api/routes.def").read_text().replace("PH_API_MIRROR_PATH", '"/mirror"')
    found = re.findall(r'^ROUTE\((\w+),\s*"([^"]+)",\s*(?:"([^"]+)"|NULL),[^,]+,\s*\w+,\s*(?:"(\w+)"|NULL),', text, re.MULTILINE)
    assert len(found) == text.count("\nROUTE(")
    return [Route(method, path, operation, schema or None) for method, path, operation, schema in found if operation]


class Client:
    def __init__(self, server, token):
        self.address, self.token = server.address("admin", "none"), token

    def send(self, method, path, body=None):
        """Returns the status and the text of the answer."""
        connection = http.client.HTTPConnection(*self.address, timeout=120)
        content = body if body is None or isinstance(body, bytes) else json.dumps(body)
        connection.request(method, path, content, {"Authorization": f"Bearer {self.token}"})
        response = connection.getresponse()
        answer = response.status, response.read().decode()
        connection.close()
        return answer

    def status(self, method, path, body=None):
        return self.send(method, path, body)[0]

    def get(self, path):
        status, text = self.send("GET", path)
        assert status == 200, text
        return json.loads(text)

    def finish(self, answer):
        """Waits for the task that an answer names, and returns it."""
        return self.get(f"/tasks/{json.loads(answer[1])['taskId']}/await")


def client(server, name, scopes="all", domains=()):
    options = [word for domain in domains for word in ("--domain", domain)]
    return Client(server, server.cli("token", "create", name, "--scope", scopes, *options).stdout.decode().strip())


# ---- Requests ----

BODIES = {
    "Password": {"password": PASSWORD}, "DkimOptions": {"algorithm": "ed25519"}, "LoginSettings": {"protocols": "all"},
    "AppPasswordOptions": {"name": "tablet"}, "SenderAction": {"action": "block"}, "PolicyValue": {"value": "tag"},
    "RetentionDays": {"days": "400"}, "NextHop": {"hop": "default"}, "SearchCriteria": {"text": "Text"}, "Vacation": {"textBody": "Away"},
    "SieveScript": b"keep;", "Message": letter("test"), "DeletedQuery": {"criteria": []}, "HoldReason": {"reason": "a lawsuit"},
    "Quota": {"count": 50}, "Limit": 50, "QueueFlush": {"delayed": False}, "Names": ["{user}"], "DomainName": b"{domain}",
    "RouteTest": {"from": "zed@example.net", "to": "{user}"}, "DkimImport": {"privateKey": "{private_key}"},
}  # fmt: skip
# The values of a path that differ from those of their name, by a part of "METHOD path". Later entries win.
VALUES = [
    ("/address/forwards", {"address": "{user}"}), ("/address/aliases", {"address": "{alias}"}),
    ("/mappings/address", {"address": "{user}"}), ("/domainMappings", {"domain": "{source}"}),
    ("/shared-mailboxes", {"address": "{shared}"}), ("/rename", {"address": "{free}"}),
    ("/policy/send-as", {"address": "{target}"}), ("/quota/domains", {"name": "{domain}"}),
    ("/rights", {"name": "Work"}), ("/app-passwords", {"name": "phone"}), ("/sieve", {"name": "spare"}),
    ("/mailQueues", {"id": "{queued}"}),
    ("/holds", {"name": "{target}", "id": "{hold}"}), ("DELETE /deletedMessages", {"id": "{deleted}"}),
    ("POST /domains/{domain}/dkim/{selector}", {"selector": "imported"}), ("DELETE /policy/forwarding", {"target": "example.net"}),
]  # fmt: skip
QUERIES = {
    "PUT /users/{user}": "force", "PUT /users/{user}/display-name": "displayName=Name", "GET /addresses": "type=forward",
    "POST /domains/{domain}/dkim/{selector}/activate": "force", "GET /domains/{domain}/reports": "user={user}&mailbox=INBOX",
    "GET /mappings/sources/{target}": "type=group", "DELETE /mappings/sources/{target}": "type=alias",
    "PUT /policy/senders/{pattern}": "user={user}", "DELETE /policy/senders/{pattern}": "user={user}",
    "PUT /policy/forwarding/{target}": "user={user}", "DELETE /policy/forwarding/{target}": "user={user}",
    "POST /users/{user}/mailboxes": "action=export", "GET /users/{user}/mailboxes": "counts", "GET /trace": "since=1h",
    "GET /trace/matches": "since=1h", "GET /trace/events": "message={id}", "POST /deletedMessages/users/{user}": "action=restore",
    "DELETE /deletedMessages": "scope=expired", "POST /mailQueues/{queue}/mails": "action=retry&user={user}",
    "DELETE /mailQueues/{queue}/mails": "user={target}", "PATCH /mailQueues/{queue}/mails": "delayed=true",
    "POST /mailQueues/{queue}/mails/{id}": "action=hold", "POST /tasks": "task=recompute-quotas", "DELETE /tasks": "olderThan=1d",
    "POST /mailboxes": "task=RecomputeMailboxCounters", "POST /messages": "task=SolveInconsistencies",
    "POST /quota/users": "task=RecomputeCurrentQuotas", "DELETE /messages": "olderThan=1d&user={user}",
    "GET /audit": "limit=1000", "DELETE /blobs": "scope=unreferenced", "POST /servers": "reload-certificate",
    "PUT /users/{user}/rename/{address}": "dryRun",
}  # fmt: skip
# An Ed25519 key in PKCS #8 whose bytes are all zero.
PRIVATE_KEY = "-----BEGIN PRIVATE KEY-----\\nMC4CAQAwBQYDK2VwBCIEI" + "A" * 43 + "\\n-----END PRIVATE KEY-----\\n"


def values_of(domain, stem):
    """Returns the values of requests. The ids are those of nothing."""
    names = {key: f"{stem}-{key}@{domain}" for key in ("user", "target", "group", "alias", "shared", "free")}
    ids = {key: str(uuid.uuid1(node=1)) for key in ("id", "queued", "deleted", "task")}
    return {**names, **ids, "domain": domain, "source": domain, "name": names["user"], "who": names["user"], "address": names["group"],
            "hold": "0123456789ab", "mailbox": "Work", "selector": "first", "pattern": "example.com", "key": "spam", "part": "count",
            "deputy": names["target"], "queue": "outgoing", "check": "store", "private_key": PRIVATE_KEY}


def request_of(route, values, replaced=None):
    """Returns the method, path and body. `replaced` has other values for single names of the path."""
    def fill(text, source=values):
        return re.sub(r"\{(\w+)\}", lambda name: source.get(name[1], values["user"]), text)

    special = {name: text for part, entry in VALUES if part in str(route) for name, text in entry.items()}
    path = route.path
    for name in route.names:
        value = fill(special.get(name, f"{{{name}}}"), replaced[name] if name in (replaced or {}) else values)
        path = path.replace(f"{{{name}}}", urllib.parse.quote(value, safe="@"))
    body = BODIES.get(route.schema, {} if route.schema else None)
    if body is not None:
        body = fill(body.decode() if isinstance(body, bytes) else json.dumps(body)).encode()
    return route.method, path + (f"?{fill(QUERIES[str(route)])}" if str(route) in QUERIES else ""), body


# ---- The site ----

def populate(site, host, domain, stem):
    """Gives the domain data of every kind, with `stem` in its names and texts. Returns the values of requests."""
    values = values_of(domain, stem)
    user, target, group = values["user"], values["target"], values["group"]
    site.add(user, target)
    owner = client(site.server, f"{stem}-owner", domains=[domain])
    for path, body in [
        (f"/address/groups/{group}/{target}", None), (f"/address/aliases/{target}/sources/{values['alias']}", None),
        (f"/shared-mailboxes/{values['shared']}/groups/{group}", None), (f"/users/{user}/mailboxes/Work", None),
        (f"/users/{user}/mailboxes/{stem}", None), (f"/policy/send-as/{target}/{user}", None), (f"/policy/posters/{group}/{user}", None),
        (f"/policy/senders/{stem}.example.com?user={user}", {"action": "block"}), (f"/policy/settings/{user}/spam", {"value": "file"}),
        (f"/policy/retention/{domain}", {"days": "500"}), (f"/policy/forwarding/example.net?user={user}", None),
        (f"/quota/users/{user}", {"count": 90}), (f"/quota/domains/{domain}", {"count": 100}), (f"/sieve/{user}/scripts/spare", b"keep;"),
        (f"/sieve/{user}/scripts/{stem}?activate", b'require "fileinto"; fileinto "Work";'),
    ]:  # fmt: skip
        assert (owner if re.match("/policy/(?!forwarding)|/quota/users", path) else host).status("PUT", path, body) < 300, path
    for path, body in [
        (f"/domains/{domain}/dkim", {"selector": "first", "algorithm": "ed25519"}), (f"/users/{user}/app-passwords", {"name": "phone"}),
        (f"/vacation/{user}", {"enabled": False, "textBody": stem}),
    ]:  # fmt: skip
        assert host.status("POST", path, body) < 300, path
    values["hold"] = json.loads(owner.send("POST", f"/holds/{target}", {"reason": stem})[1])["id"]
    assert [site.receive(user, f"{stem} {number}") for number in range(3)] == [250] * 3
    values["id"], *deleted = (one["messageId"] for one in host.get(f"/users/{user}/mailboxes/Work/messages"))
    for one in deleted:
        assert host.status("DELETE", f"/users/{user}/mailboxes/Work/messages/{one}") == 204
    values["deleted"] = deleted[0]
    assert site.submit(user, SLOW, stem) == 250
    values["queued"] = until(lambda: site.queue("--user", user, "--state", "deferred"))[0]["id"]
    for path in (f"/address/forwards/{user}/targets/{target}", f"/address/forwards/{user}/targets/{user}"):
        assert host.status("PUT", path) == 204
    return values


class Hosting:
    """The caller administers OWN and SECOND. The site has linked them with OTHER in every way that it can."""

    def __init__(self, stack, settings=None):
        resolver = "{}:{}".format(*stack.enter_context(NameServer({}, "127.0.0.1", 0)).socket.getsockname())
        settings = {**SETTINGS, "dns": {"resolvers": [resolver], "dnssec": "off"}, **(settings or {})}
        self.site = site = Site(stack, settings, protocols=("smtp", "admin"))
        for domain in (OTHER, SECOND):
            site.server.domain_add(domain)
        self.host = client(site.server, "host")
        self.caller = client(site.server, "customer", domains=[OWN, SECOND])
        self.own = {**populate(site, self.host, OWN, "own"), "source": SECOND}
        self.other = populate(site, self.host, OTHER, MARKER)
        for values, who in ((self.own, self.caller), (self.other, client(site.server, MARKER, domains=[OTHER]))):
            values["task"] = who.finish(who.send("POST", f"/policy/retention/{values['user']}/apply?dryRun"))["taskId"]
        self.link()
        self.session = site.session(self.other["user"])

    def link(self):
        site, user, friend = self.site, self.own["user"], f"{MARKER}-friend@{OTHER}"
        site.add(friend, f"mover@{OWN}", f"{MARKER}-former@{OTHER}")
        site.run("mailbox", "create", friend, MARKER)
        site.run("mailbox", "grant", friend, MARKER, user, "lr")
        site.run("mailbox", "grant", user, "Work", friend, "lr")
        site.run("send-as", "grant", friend, user)
        site.run("send-as", "grant", user, friend)
        site.server.alias_add(self.own["group"], friend, "group")
        site.server.alias_add(f"{MARKER}-link@{OTHER}", user)
        assert site.send("zed@example.net", [self.own["target"], friend], letter("both")).startswith("250")
        assert site.receive(f"{MARKER}-former@{OTHER}") == 250
        site.run("user", "rename", f"{MARKER}-former@{OTHER}", f"newcomer@{OWN}", "--no-alias")
        site.run("user", "rename", f"mover@{OWN}", f"{MARKER}-moved@{OTHER}", "--no-alias")
        assert site.receive(f"{MARKER}-moved@{OTHER}") == 250

    def snapshot(self):
        """Returns the site's view of all that the caller must not change."""
        user = self.other["user"]
        paths = ["/domains", "/users", "/mappings", "/quota", "/quota/users", "/holds", "/tokens", "/tasks", f"/domains/{OTHER}/dkim",
                 *(f"/policy/{kind}" for kind in ("send-as", "senders", "posters", "settings", "retention", "forwarding", "routes",
                                                  "relay-recipients", "destinations")),
                 f"/users/{user}/account", f"/users/{user}/mailboxes?counts", f"/users/{user}/app-passwords", f"/vacation/{user}",
                 f"/sieve/{user}/scripts", f"/deletedMessages/users/{user}", f"/mailQueues/outgoing/mails?user={user}"]  # fmt: skip
        return {path: self.host.get(path) for path in paths}


# ---- The walks ----

def anonymous(answer, values):
    """Removes the ids that an error repeats."""
    status, text = answer
    for key in ("id", "queued", "deleted", "task"):
        text = text.replace(values[key], "ID")
    return status, text


def check_another_domain_is_closed(hosting):
    before = hosting.snapshot()
    missing = values_of(OTHER, "nobody")
    for route in routes():
        request = request_of(route, hosting.other)
        answer = hosting.caller.send(*request)
        assert answer[0] < 500 and MARKER not in answer[1].lower(), (request, answer)
        if request != request_of(route, missing):
            assert anonymous(answer, hosting.other) == anonymous(hosting.caller.send(*request_of(route, missing)), missing), request
            # That route removes only the caller's own mappings to the target.
            assert answer[0] in (403, 404) or str(route) == "DELETE /mappings/sources/{target}", (request, answer)
        # One end in each domain. Removing a link from one's own end is allowed, and there is none to remove.
        ends = [name for name in route.names if name in NAMES]
        for name in ends if len(ends) > 1 else []:
            answer = hosting.caller.send(*request_of(route, hosting.own, {name: hosting.other}))
            assert answer[0] == 403 or route.method == "DELETE", (str(route), name, answer)
            assert MARKER not in answer[1].lower(), (str(route), name, answer)
    assert hosting.snapshot() == before
    assert is_open(hosting.session) and hosting.site.login(hosting.other["user"]) == logins.OK


# Their operation suits a domain, but the route is about the whole site, the domain's own quota, or a rule that only the site makes.
OF_THE_SITE = re.compile(r"(GET|PUT|DELETE) /quota(/\{part\})?|(PUT|DELETE) /quota/domains/.*|"
                         r"DELETE /(deletedMessages|servers/lockouts|policy/forwarding/.*)")
# These get a user of their own.
ENDS_A_USER = re.compile(r"PUT /users/\{user\}|DELETE /users/\{user\}(/mailboxes|/tokens)?|"
                         r".*/(leave|lockdown|suspended|second-factor/oidc|rename/\{address\})")


def in_working_order(route):
    """Reads come first and removals last, the small ones before the large. An active script cannot be deleted."""
    is_first = route.path.endswith("/active") or "/messages/{id}" in route.path
    return {"GET": 0, "PUT": 1, "DELETE": 3}.get(route.method, 2), not is_first, -len(route.path) if route.method == "DELETE" else 0


def check_the_own_domain_is_open(hosting):
    caller, numbers = hosting.caller, itertools.count()
    usable = caller.get("/session")["operations"]
    assert caller.status("PUT", f"/domainMappings/{SECOND}", OWN.encode()) == 204
    failures = []
    for route in sorted(routes(), key=in_working_order):
        values = hosting.own
        if ENDS_A_USER.fullmatch(str(route)):
            values = {**values, "user": f"temporary{next(numbers)}@{OWN}"}
            assert caller.status("PUT", f"/users/{values['user']}", BODIES["Password"]) == 204
        answer = caller.send(*request_of(route, values))
        if answer[0] == 201 and "taskId" in answer[1]:
            task = caller.finish(answer)
            answer = 201 if task["status"] == "completed" else 500, json.dumps(task)
        if route.operation not in usable or OF_THE_SITE.fullmatch(str(route)):
            is_expected = answer[0] == 403
        elif route.schema not in (None, *BODIES) or not set(route.names) <= set(values) or route.operation == "support revoke":
            is_expected = answer[0] < 300 or answer[0] in (400, 404, 409)  # the walk has no values for it
        else:
            is_expected = answer[0] < 300
        failures += [] if is_expected and MARKER not in answer[1].lower() else [(str(route), answer)]
    assert failures == []
