# SPDX-License-Identifier: Apache-2.0
"""Sessions of JMAP, its WebSocket and the admin API, for fuzz_sessions.py.

An octet that is changed in a request mostly ends it at HTTP or at the parser of JSON. So requests are changed here first, as values, and
written well: that reaches the methods and the routes. fuzz_sessions.py then does to some of them what it does to every protocol."""

import base64
import copy
import json
import re
import string
import urllib.parse

import fuzz_http_seeds as seeds
from maildrops import PASSWORD, deliver

from support.jmap import Jmap

JMAP_USERS = 2
DOMAIN = "example.com"  # the admin API's to ruin; those who are looked at between rounds are in another


class Stage:
    """What requests name: users, mail, tokens. It is made anew for each round, since requests destroy it."""

    def __init__(self, server):
        self.server = server
        token = json.loads(server.cli("--json", "token", "create", "fuzz", "--scope", "all").stdout)["token"]
        self.bearer = f"Bearer {token}"
        document = self.ask("GET", "/openapi.json")
        self.routes = [(method.upper(), path, operation) for path, methods in sorted(document["paths"].items())
                       for method, operation in sorted(methods.items())]
        self.names = []

    def ask(self, method, path, content=None):
        with Jmap(self.server.listener_address("admin"), "", "") as client:
            response, answer = client.http(method, path, content and json.dumps(content), {"Authorization": self.bearer})
        assert response.status < 300, f"{method} {path}: {response.status} {answer}"
        return json.loads(answer) if answer else None

    def tidy(self):
        """Nothing goes on, and nothing hinders anybody, of what a round has asked for."""
        for task in self.ask("GET", "/tasks"):
            if task["status"] in ("waiting", "inProgress"):
                self.ask("DELETE", f"/tasks/{task['taskId']}")
        for task in self.ask("GET", "/tasks"):
            if task["status"] not in ("completed", "failed", "canceled"):
                self.ask("GET", f"/tasks/{task['taskId']}/await")
        for part in ("count", "size"):
            self.ask("DELETE", f"/quota/{part}")

    def make_user(self, user):
        self.ask("DELETE", f"/users/{user}")
        self.ask("PUT", f"/users/{user}", {"password": PASSWORD})
        deliver(self.server, user, *[seeds.MESSAGE] * 3)

    def set(self, number):
        domain = f"round-{number}.{DOMAIN}"
        victim = f"victim@{domain}"
        self.ask("PUT", f"/domains/{domain}")
        self.make_user(victim)
        ids = [one["id"] for one in json.loads(self.server.cli("--json", "message", "list", victim).stdout)]
        self.ask("DELETE", f"/users/{victim}/mailboxes/INBOX/messages/{ids[0]}")
        common = {"domain": domain, "victim": victim, "kept": ids[1], "task": self.ask("DELETE", "/tasks?olderThan=1d")["taskId"]}
        users = [f"jmap-{i}@example.org" for i in range(JMAP_USERS)]
        for user in users:
            self.make_user(user)
        self.server.cli("mailbox", "grant", users[0], "INBOX", users[1], "lrswit")
        self.names = [{**common, **self.names_of(user)} for user in users]
        for names in self.names:
            names.update(shared=self.names[0]["account"], theirs=self.names[0]["email"], their_blob=self.names[0]["content"])

    def names_of(self, user):
        with Jmap(self.server.listener_address("jmap"), user, PASSWORD) as client:
            emails = client.call("Email/get", ids=client.call("Email/query")["ids"], properties=["mailboxIds", "blobId"])
            return {"me": user, "account": client.account, "blob": client.upload(seeds.MESSAGE), "state": emails["state"],
                    "email": emails["list"][0]["id"], "content": emails["list"][0]["blobId"],
                    "inbox": next(iter(emails["list"][0]["mailboxIds"]))}


# ---- Values ----

TEXTS = ["", "#", "#a", "/", "*", "~", "..", "%", "\0", "a\r\nb: c", "\ud800", "\ufdfa" * 100, "é" * 300, "x" * 70000, "@", "a@", "-1", "0",
         "18446744073709551616", "0000-00-00T00:00:00Z", "9999-12-31T23:59:60+99:99", "header:", "header::all", "INBOX", "multipart/mixed",
         "$email", "$inbox", "$blob", "$account", "$shared", "$state", "$me"]
ODD = [None, True, False, 0, -1, 1, 2**31, 2**32, 2**53, 2**63 - 1, -2**63, 0.5, 1e308, [], {}, [None], [[]], {"": None}, {"a": {}}]


def odd_text(rng, text):
    at = rng.randrange(len(text) + 1)
    return rng.choice([rng.choice(TEXTS), rng.choice(TEXTS), text[:at], text[:at] + rng.choice(TEXTS) + text[at:], text + rng.choice(TEXTS), text.upper()])


def places(value):
    """(list or object, index or key) of all that is in VALUE."""
    for key in range(len(value)) if isinstance(value, list) else list(value) if isinstance(value, dict) else []:
        yield value, key
        yield from places(value[key])


def changed(rng, value):
    """VALUE with some of what is in it replaced, left out, renamed, repeated, or put into itself."""
    root = [copy.deepcopy(value)]
    for _ in range(rng.choice([0, 1, 1, 1, 2, 4])):
        found = list(places(root))
        holder, key = rng.choice(found)
        how = rng.choice(["odd", "odd", "text", "text", "other", "drop", "name", "many", "deep"])
        if how == "text":
            holder[key] = odd_text(rng, holder[key] if isinstance(holder[key], str) else "")
        elif how == "other":
            other, its = rng.choice(found)
            holder[key] = copy.deepcopy(other[its])
        elif how == "drop" and holder is not root:
            del holder[key]
        elif how == "name" and isinstance(holder, dict):
            holder[odd_text(rng, key)] = holder.pop(key)
        elif how == "many" and isinstance(holder, list) and holder is not root and len(json.dumps(holder[key])) < 1000:
            holder.extend(copy.deepcopy(holder[key]) for _ in range(rng.choice([1, 20, 300])))
        elif how == "deep" and holder is not root and len(found) < 200:
            for _ in range(rng.choice([1, 3])):
                holder[key] = copy.deepcopy(holder)
        else:
            holder[key] = copy.deepcopy(rng.choice(ODD))
    return root[0]


# ---- Requests ----


class Client:
    """Each of its sessions is a list of what is sent before an answer is waited for, each a list of lines."""

    def __init__(self, stage, rng):
        self.stage = stage
        self.rng = rng
        self.names = rng.choice(stage.names)
        self.basic = "Basic " + base64.b64encode(f"{self.names['me']}:{PASSWORD}".encode()).decode()

    def filled(self, text):
        return string.Template(text).safe_substitute(self.names)

    def octets(self, content):
        return content if isinstance(content, bytes) else self.filled(json.dumps(content)).encode()

    def quoted(self, text):
        text = odd_text(self.rng, text) if self.rng.random() < 0.15 else text
        return urllib.parse.quote(self.filled(text), safe="", errors="surrogatepass")

    def request(self, method, path, fields, content, authorization):
        rng = self.rng
        fields = {"Host": "mx.example.org", "Authorization": authorization, **fields}
        if rng.random() < 0.1:
            name = rng.choice(sorted(fields))
            fields[name] = odd_text(rng, fields[name])
        body = []
        if content is not None:
            octets = self.octets(content)
            fields.setdefault("Content-Type", "application/json")
            if rng.random() < 0.2:
                fields["Transfer-Encoding"] = "chunked"
                cut = rng.randrange(len(octets) + 1)
                body = [b"%x\r\n%s\r\n" % (len(piece), piece) for piece in (octets[:cut], octets[cut:]) if piece] + [b"0\r\n", b"\r\n"]
            else:
                fields["Content-Length"] = len(octets)
                body = [octets]
            if rng.random() < 0.05:
                fields["Expect"] = "100-continue"
        head = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), ""]
        return [self.filled(line).encode(errors="surrogatepass") + b"\r\n" for line in head] + body

    def calls(self):
        calls = [[name, {**({} if name.startswith("PushSubscription") else {"accountId": "$account"}), **arguments}, str(i)]
                 for i, (name, arguments) in enumerate(self.rng.choice(seeds.JMAP_CALLS))]
        if self.rng.random() < 0.1:
            return changed(self.rng, {"using": seeds.USING, "methodCalls": calls, "createdIds": {"z": "$email"}})
        return {"using": seeds.USING, "methodCalls": changed(self.rng, calls)}

    def jmap(self):
        if self.rng.random() < 0.8:
            return self.request("POST", "/jmap/api", {}, self.calls(), self.basic)
        method, path, fields, content = self.rng.choice(seeds.JMAP_OTHERS)
        path = re.sub(r"\$\w+|(?<==)[\w,]+(?=&|$)", lambda found: self.quoted(found[0]), path)
        return self.request(method, path, fields, content, self.basic)

    def frame(self, first, payload):
        """RFC 6455 section 5.2."""
        size, mask = len(payload), self.rng.randbytes(4)
        length = bytes([128 | size]) if size < 126 else b"\xfe" + size.to_bytes(2, "big") if size < 65536 else b"\xff" + size.to_bytes(8, "big")
        masked = int.from_bytes(payload, "big") ^ int.from_bytes((mask * (size // 4 + 1))[:size], "big")
        return [bytes([first]) + length + mask, masked.to_bytes(size, "big")]

    def frames(self):
        rng = self.rng
        calls = self.calls()
        is_push = rng.random() < 0.3 or not isinstance(calls, dict)
        octets = self.octets(changed(rng, rng.choice(seeds.PUSH)) if is_push else {"@type": "Request", "id": "1", **calls})
        cut = rng.randrange(len(octets) + 1)
        how = rng.choice(["whole"] * 6 + ["pieces"] * 3 + ["any"])
        if how == "pieces":
            return self.frame(0x01, octets[:cut]) + self.frame(0x89, b"ping") + self.frame(0x80, octets[cut:])
        return self.frame(0x81, octets) if how == "whole" else self.frame(rng.choice([0x00, 0x80, 0x82, 0x88, 0x8A, 0x09, 0xC1]), octets[:rng.randrange(130)])

    def admin(self):
        rng = self.rng
        method, path, operation = rng.choice(self.stage.routes)
        query = []
        for parameter in operation["parameters"]:
            name = parameter["name"]
            value = self.quoted(rng.choice(seeds.API_VALUES.get(name) or seeds.API_VALUES_BY_TYPE[parameter["schema"]["type"]]))
            if parameter["in"] == "path":
                path = path.replace(f"{{{name}}}", value)
            elif rng.random() < (0.9 if name in ("action", "task", "scope", "olderThan", "timeout") else 0.3):
                query.append(f"{name}={value}")
        content = None
        for described in operation.get("requestBody", {}).get("content", {}).values():
            content = seeds.API_CONTENTS[described["schema"]["$ref"].rsplit("/", 1)[1]]
            content = content if isinstance(content, bytes) else self.octets(changed(rng, content))
        return self.request(method, path + ("?" + "&".join(query) if query else ""), {}, content, self.stage.bearer)

    def session(self, protocol):
        first = [self.request("GET", "/jmap/ws", seeds.UPGRADE, None, self.basic)] if protocol == "websocket" else []
        one = {"jmap": self.jmap, "websocket": self.frames, "admin": self.admin}[protocol]
        return first + [one() for _ in range(self.rng.randrange(1, 7))]
