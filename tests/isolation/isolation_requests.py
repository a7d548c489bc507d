# SPDX-License-Identifier: Apache-2.0
"""Draws requests for the routes of the admin API. The routes come from routes.def, and their arguments from the OpenAPI document."""

import json
import re
import urllib.parse
import uuid

from isolation_site import ACME, ACME_ALIAS, ACME_GROUP, BANK, BEA, FRIEND, GONE, LATE, QUIET, RANDOM, REACH, STAFF, is_in, message

from support import delegation
from support.site import PASSWORD

# The operations that a customer may run, and that routes.def does not name.
OTHER_OPERATIONS = {
    "user add": "PUT /users/{user} runs it",
    "sender allow": "PUT /policy/senders/{pattern} runs it",
    "queue hold": "POST /mailQueues/{queue}/mails runs it",
    "queue release": "POST /mailQueues/{queue}/mails runs it",
    "quota list": "the routes of quotas use `quota show` and `quota limits`",
    "vacation end": "DELETE /vacation/{user} uses `vacation set`",
    "mailbox subscribe-all": "POST /users/{user}/mailboxes runs it",
    "mailbox rights": "it has no route; users run GETACL",
    "mailbox grant": "it has no route; users run SETACL",
    "shared-mailbox revoke": "it has no route; users run DELETEACL",
}
# Addresses that acme can give away. The postmaster of a customer must not get the site's mail.
SPARE = ["postmaster@acme.test", "log@acme.test", "desk@acme-shop.test", "bea@acme.test", "new@acme-shop.test"]
SETTINGS = {"spam": ["file", "tag"], "spam-forwarding": ["never", "always"], "outside-forwarding": ["deny", "allow"],
            "hold-notice": ["on", "off"], "total-per-day": ["1"], "journal": None}
# The values of an argument, by its name. A string names a method of Requests.
VALUES = {
    **dict.fromkeys(["user", "rcptTo", "deputy"], "user"),
    **dict.fromkeys(["address", "group"], "address"),
    **dict.fromkeys(["target", "who", "identifier", "forward", "sender", "recipient", "mailFrom", "from", "to"], "anybody"),
    **dict.fromkeys(["domain", "source", "new"], "domain"),
    **dict.fromkeys(["id", "message", "task"], "some_id"),
    "larger": ["1"], "smaller": ["10M"],
    **dict.fromkeys(["since", "olderThan", "for", "timeout"], ["1d"]),
    **dict.fromkeys(["until", "fromDate", "submittedAfter", "startedAfter", "completedAfter", "failedAfter"], ["2020-01-01T00:00:00Z"]),
    **dict.fromkeys(["toDate", "submittedBefore", "startedBefore", "completedBefore", "failedBefore"], ["2099-01-01T00:00:00Z"]),
    **dict.fromkeys(["search", "text", "subject"], ["bank", "extra", "a", "e"]),
    **dict.fromkeys(["displayName", "reason", "textBody", "htmlBody", "oidcSubject"], ["acmetext"]),
    **dict.fromkeys(["messageId", "message-id"], [f"<bank-{number}@mail.example>" for number in range(8)]),
    "name": "name", "value": "setting", "after": "address", "key": list(SETTINGS), "password": [PASSWORD], "days": ["1", "400", "never"],
    "pattern": ["example.net", "bank.test", BEA, "private.example", "0.0.0.0/0"], "mailbox": ["INBOX", "INBOX", "Work"],
    "selector": ["first", "second"], "privateKey": [delegation.PRIVATE_KEY.replace("\\n", "\n")], "queue": ["outgoing"],
    "part": ["count", "size"], "protocols": ["all", "imap"], "networks": ["all", "192.0.2.0/24"], "client": ["192.0.2.1"],
    "origin": ["smtp", "submission", "lmtp"], "state": ["held", "deferred", "undeliverable"], "status": ["completed"], "scope": ["expired"],
    "type": ["alias", "group", "forward", "change"], "action": "action",
    "actor": ["token:bank.test", "token:host"], "operation": ["alias add"], "hop": ["default"], "keep": ["all", "forwards"],
}  # fmt: skip
# Arguments that the document calls optional, and without which a request does little. Other optional ones are rare.
USUAL = {"action", "type", "user", "olderThan", "delayed", "activate", "force", "enabled", "textBody", "count", "text", "criteria",
         "displayName", "protocols", "scope", "since"}


class Requests:
    """Most values are acme's own, so that most requests succeed. The others are the bank's, or the site's."""

    def __init__(self, acme):
        self.acme, self.site, self.random = acme, acme.site, acme.random
        self.usable = self.site.acme.get("/session")["operations"]
        paths = self.site.openapi["paths"]
        self.routes = [route for route in delegation.routes() if route.method.lower() in paths.get(route.path, {})]
        self.route, self.chosen = None, {}
        self.made = {}  # the arguments of the last change that succeeded, by the path of its route
        self.earlier = {}

    def either(self, own, foreign):
        return self.random.choice(foreign if self.random.random() < 0.2 else own)

    def domain(self):
        return self.either(ACME, [*BANK, "BANK.test.", "all"])

    def user(self):
        if str(self.route) == "PUT /users/{user}":
            return self.address()
        return self.either(self.acme.users, [*REACH, QUIET.upper(), STAFF])

    def address(self):
        own = self.acme.users if "/forwards" in self.route.path else [*self.acme.users, ACME_GROUP, ACME_ALIAS, *SPARE]
        return self.either(own, [*REACH, "free@bank.test", "@bank.test"])

    def anybody(self):
        own = [*self.acme.users, ACME_GROUP, *SPARE[:2], FRIEND, GONE, LATE]
        return self.either(own, [*REACH, f"<{QUIET}>", f"{QUIET}.", "@bank.test"])

    def name(self):
        if any(part in self.route.path for part in ("/sieve", "/app-passwords", "/rights", "/tokens")):
            return self.random.choice(["INBOX"] if "/rights" in self.route.path else ["rules", "spare"])
        if "/mailQueues" in self.route.path:
            return self.some_id()
        is_domain = "/quota/domains" in self.route.path or ("/quota/users" not in self.route.path and self.random.random() < 0.4)
        return self.domain() if is_domain else self.user()

    def action(self):
        actions = {"mailQueues": ["retry", "hold", "release"], "deletedMessages": ["restore"]}
        return self.random.choice(actions.get(self.route.path.split("/")[1], ["subscribeAll", "export"]))

    def setting(self):
        return self.random.choice(SETTINGS.get(self.chosen.get("key")) or [self.anybody()])

    def some_id(self):
        """Returns the id of something that exists, of either customer."""
        user = self.chosen.get("user", BEA)
        user = user if is_in(user, ACME) and self.random.random() < 0.8 else BEA
        sources = [("/mailQueues", "/mailQueues/outgoing/mails?limit=1000", "name"), ("/holds", "/holds", "id"),
                   ("/tasks", "/tasks", "taskId"), ("/deletedMessages", f"/deletedMessages/users/{user}", "messageId"),
                   ("/", f"/users/{user}/mailboxes/INBOX/messages", "messageId")]
        _, path, key = next(source for source in sources if self.route.path.startswith(source[0]))
        status, text = self.site.host.send("GET", path)
        items = json.loads(text) if status == 200 else []
        items.sort(key=lambda item: re.sub(r"\d", "", RANDOM.sub("", json.dumps(item))))  # the server's order depends on its threads
        ids = [item[key] for item in items]
        position = self.random.random()  # one draw, however many there are
        return ids[int(position * len(ids))] if ids else str(uuid.UUID(int=1, version=1))

    def resolve(self, schema):
        return self.site.openapi["components"]["schemas"][schema["$ref"].split("/")[-1]] if "$ref" in schema else schema

    def is_given(self, name, is_required):
        return is_required or self.random.random() < (0.8 if name in USUAL else 0.15)

    def value(self, name, schema):
        schema = self.resolve(schema)
        kind = schema.get("type", "string")
        kind = kind[0] if isinstance(kind, list) else kind
        if "const" in schema or "enum" in schema:
            return schema["const"] if "const" in schema else self.random.choice(schema["enum"])
        if kind == "object":
            return {key: self.value(key, member) for key, member in schema.get("properties", {}).items()
                    if self.is_given(key, key in schema.get("required", ()))}
        if kind == "array":
            return [self.value(name, schema["items"])]
        if kind != "string":
            return self.random.random() < 0.9 if kind == "boolean" else self.random.choice([1, 4, 1000, 10**6])
        values = VALUES.get(name, ["any"])
        drawn = getattr(self, values)() if isinstance(values, str) else self.random.choice(values)
        self.chosen[name] = self.earlier.get(name, drawn)
        return self.chosen[name]

    def declaration(self, route):
        """Returns the parameters of a route, and the schema of its body."""
        found = self.site.openapi["paths"][route.path][route.method.lower()]
        content = found.get("requestBody", {}).get("content", {})
        return found.get("parameters", []), next((one.get("schema") for one in content.values()), None)

    def body(self, schema):
        texts = {"SieveScript": self.acme.script, "DomainName": self.domain,
                 "Message": lambda: message("test", self.anybody(), self.anybody()).decode()}
        if self.route.schema in texts:
            return texts[self.route.schema]().encode()
        return None if schema is None else json.dumps(self.value("user", schema)).encode()

    def draw(self, route):
        """Returns the method, path and body of a request."""
        self.route, self.chosen = route, {}
        self.earlier = self.made.get(route.path, {}) if route.method in ("GET", "DELETE") and self.random.random() < 0.4 else {}
        parameters, schema = self.declaration(route)
        path, query = route.path, {}
        for one in parameters:
            if one["in"] == "path":
                path = path.replace(f"{{{one['name']}}}", urllib.parse.quote(str(self.value(one["name"], one["schema"])), safe="@"))
            elif self.is_given(one["name"], one.get("required")):
                value = self.value(one["name"], one["schema"])
                query[one["name"]] = value if isinstance(value, str) else json.dumps(value)
        return route.method, path + (f"?{urllib.parse.urlencode(query)}" if query else ""), self.body(schema)

    def remember(self):
        """Lets later requests read or remove what the last one has made."""
        if self.route.method in ("PUT", "POST"):
            self.made[self.route.path] = self.chosen

    def arguments_without_values(self):
        """Returns (route, name) for each text that a customer can give, and that VALUES lacks."""
        def names(name, schema):
            schema = self.resolve(schema)
            for key, member in schema.get("properties", {}).items():
                yield from names(key, member)
            if "items" in schema:
                yield from names(name, schema["items"])
            elif "string" in schema.get("type", "") and "enum" not in schema:
                yield name

        missing = []
        for route in (one for one in self.routes if one.operation in self.usable):
            parameters, schema = self.declaration(route)
            schemas = [(one["name"], one["schema"]) for one in parameters] + ([("user", schema)] if schema else [])
            missing += [(str(route), name) for entry in schemas for name in names(*entry) if name not in VALUES]
        return missing
