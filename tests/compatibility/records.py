# SPDX-License-Identifier: Apache-2.0
"""Account records: how record.py stores each kind, and how the tests check that it still has its effect (record_kind.py)."""

import base64
import hashlib
import json
import smtplib
import time

import references
import stores
from record_kind import DOMAIN, STRANGER, Kind, addresses, assert_includes
from scenario import PASSWORD, connect_jmap, message
from support import digests, problems, push_service
from support.logins import DENIED, OK, with_password, with_token
from support.process import until
from support.self_service import Page, invitation_of
from support.sign_in import Console

DEFAULT_MAILBOX = "Welcome"


def settings(provider_issuer=None):
    return {
        "self_service": {"serve_page": True},
        "mailboxes": {"defaults": [DEFAULT_MAILBOX]},
    } | ({"oidc": {"issuer": provider_issuer, "audiences": ["mail"]}} if provider_issuer else {})  # fmt: skip


class Holds(Kind):
    """A hold on a user, one on a domain, the copy of that for a user who has left the domain, and one that has ended."""

    is_possible_with_james = False
    HELD, MOVED, RELEASED = addresses("held moved released")
    IN_DOMAIN = "member@held.example"

    def record(self):
        self.server.domain_add("held.example")
        users = [self.HELD, self.IN_DOMAIN, "moved@held.example", self.RELEASED]
        self.add(*users)
        self.run(f"hold add {self.HELD} --reason 'case 1'", "hold add held.example --reason Prüfung")
        ended = self.run(f"hold add {self.RELEASED} --reason 'case 2'")["id"]
        for user in users:
            self.account(user).deliver(message("deleted-before"), message("deleted-after"))
            self.delete_first(user)
        self.run(f"hold remove {self.RELEASED} {ended} --yes", f"user rename moved@held.example {self.MOVED} --no-alias")
        return self.run("hold list")

    def check_later(self, recorded):
        assert_includes(self.run("hold list"), recorded)
        held = [self.HELD, self.IN_DOMAIN, self.MOVED]
        for user in (*held, self.RELEASED):
            self.delete_first(user)
        self.run("deleted purge --days 0 --yes")
        for user in held:
            assert self.vault(user) == ["deleted-after", "deleted-before"]
            assert "legal hold" in self.refusal(f"user remove {user} --force --yes")
        assert self.vault(self.RELEASED) == []
        self.run(f"deleted restore {self.HELD} " + " ".join(row["id"] for row in self.run(f"deleted list {self.HELD} before")))
        self.account(self.HELD).assert_holds(message("deleted-before"))


class Retention(Kind):
    """A rule for a domain, a user's exemption, and a user's rule for one mailbox."""

    RULED, EXEMPT, PARTLY = (f"{name}@retention.example" for name in ("ruled", "exempt", "partly"))

    def record(self):
        self.server.domain_add("retention.example")
        self.add(self.RULED, self.EXEMPT, self.PARTLY)
        self.run("retention set retention.example 30 --yes", f"retention set {self.EXEMPT} never --yes",
                 f"retention set {self.PARTLY} 36500 --mailbox INBOX --yes", f"mailbox create {self.PARTLY} Lists")  # fmt: skip
        for address in (self.RULED, self.EXEMPT, self.PARTLY):
            self.account(address).deliver(message("old"))
        self.run(f"sieve put {self.PARTLY} lists --activate", stdin=b'require "fileinto"; fileinto "Lists";')
        self.account(self.PARTLY).deliver(message("old"))
        assert self.subjects(self.PARTLY, "Lists") == ["old"]
        self.run("retention apply retention.example --yes")  # leaves notes of how far it has read
        return self.run("retention list")

    def check_later(self, recorded):
        assert_includes(self.run("retention list"), recorded)
        self.account(self.RULED).deliver(message("new"))
        self.run("retention apply retention.example --yes")
        assert [self.subjects(user) for user in (self.RULED, self.EXEMPT, self.PARTLY)] == [["new"], ["old"], ["old"]]
        assert self.subjects(self.PARTLY, "Lists") == []


class SenderRules(Kind):
    """Rules for the site, a domain and a user, and one that a user has set on the self-service page."""

    PICKY, OTHER = addresses("picky unpicky")

    def record(self):
        self.add(self.PICKY, self.OTHER)
        self.run("sender block spam.example", f"sender block 192.0.2.0/24 --domain {DOMAIN}",
                 f"sender allow 192.0.2.7 --user {self.PICKY}")  # fmt: skip
        Page(self.server).sign_in(self.PICKY).call("POST", "senders", {"pattern": "pest@example.net", "block": True})
        return self.run("sender list --all")

    def check_later(self, recorded):
        assert_includes(self.run("sender list --all"), recorded)
        assert [self.reply_to(sender, self.OTHER) for sender in ("any@spam.example", "pest@example.net")] == [550, 250]
        assert self.reply_to("pest@example.net", self.PICKY) == 550
        assert self.outcomes(STRANGER, self.OTHER, "--client 192.0.2.7") == [f"refused {self.OTHER}"]
        assert self.outcomes(STRANGER, self.PICKY, "--client 192.0.2.7") == [f"stored {self.PICKY} INBOX"]


class SendingRights(Kind):
    """Send-as, and the posters of a group."""

    BOSS, ASSISTANT, BOARD = addresses("boss assistant board")

    def record(self):
        self.add(self.BOSS, self.ASSISTANT)
        self.run(f"send-as grant {self.BOSS} {self.ASSISTANT}", f"alias add {self.BOARD} {self.ASSISTANT} --type group",
                 f"poster add {self.BOARD} {self.BOSS}")  # fmt: skip

    def check_later(self, _):
        assert self.reply_to(self.BOSS, self.BOSS, user=self.ASSISTANT) == 250
        assert self.reply_to(self.ASSISTANT, self.BOSS, user=self.BOSS) >= 500
        assert [self.reply_to(user, self.BOARD, user=user) for user in (self.BOSS, self.ASSISTANT)] == [250, 550]


class Policy(Kind):
    """Settings of the mail policy, a forward, an exception from the forwarding ban, a route and a relay recipient."""

    FORWARDER, JOURNALED, JOURNAL, TICKETS = addresses("forwarder journaled journal tickets")
    SOCKET = "/nonexistent/tickets.sock"

    def record(self):
        self.add(self.FORWARDER, self.JOURNALED, self.JOURNAL)
        self.run(f"alias add {self.FORWARDER} home@example.net --type forward",
                 f"alias add {self.FORWARDER} desk@partner.example --type forward",
                 f"policy set {DOMAIN} outside-forwarding deny", f"forwarding allow partner.example --user {self.FORWARDER}",
                 f"policy set {self.JOURNALED} journal {self.JOURNAL}", f"policy set {self.JOURNAL} spam tag",
                 f"policy set {self.FORWARDER} limit-per-day 7", f"policy set {DOMAIN} total-per-hour 70",
                 f"route add {self.TICKETS} lmtp:unix:{self.SOCKET}", "relay-recipient add known@backup.example")  # fmt: skip
        return self.run("policy list")

    def check_later(self, recorded):
        assert_includes(self.run("policy list"), recorded)
        rows = self.run(f"route test --from {STRANGER} --to {self.FORWARDER}")
        events = {row["recipient"]: row["event"] for row in rows}
        assert (events["desk@partner.example"], events["home@example.net"]) == ("forwarded", "withheld")
        self.account(self.JOURNALED).deliver(message("journaled"))
        until(lambda: self.subjects(self.JOURNAL))
        assert self.outcomes(STRANGER, self.JOURNAL, "--spam") == [f"stored {self.JOURNAL} INBOX"]
        [routed] = self.run(f"route test --from {STRANGER} --to {self.TICKETS}")
        assert self.SOCKET in routed["next_hop"], routed
        assert self.reply_to(STRANGER, "known@backup.example") == 250
        assert self.reply_to(STRANGER, "unknown@backup.example") >= 500


class Roles(Kind):
    """Each role, a role and a token that are limited to a domain, a support grant, and a session of the console."""

    ROLES = ["administrator", "helpdesk", "auditor", "compliance"]
    ADMINISTRATOR, HELPDESK, AUDITOR, COMPLIANCE, CUSTOMER = addresses(" ".join(ROLES) + " customer")

    def record(self):
        self.add(self.CUSTOMER)
        for role, user in zip(self.ROLES, addresses(" ".join(self.ROLES)), strict=True):
            self.add(user)
            self.run(f"admin add {user} --role {role}" + (f" --domain {DOMAIN}" if role == "helpdesk" else ""))
        self.run(f"support grant {self.CUSTOMER} --to {self.HELPDESK} --reason 'ticket 7' --for 24h")
        return {"session": Console(self.server).sign_in(self.AUDITOR).token,
                "token": self.run(f"token create one-domain --scope read --domain {DOMAIN} --days 0")["token"]}  # fmt: skip

    def check_soon(self, recorded):
        assert Console(self.server, recorded["session"]).call("GET", "/session")["role"] == "auditor"
        assert self.login(f"{self.CUSTOMER}*{self.HELPDESK}") == OK
        assert self.login(f"{self.CUSTOMER}*{self.ADMINISTRATOR}") == DENIED

    def check_later(self, recorded):
        assert not Console(self.server, recorded["session"]).is_signed_in()
        assert self.login(f"{self.CUSTOMER}*{self.HELPDESK}") == DENIED
        consoles = {role: Console(self.server).sign_in(f"{role}@{DOMAIN}") for role in self.ROLES}
        assert [console.call("GET", "/session")["role"] for console in consoles.values()] == self.ROLES
        assert [role for role in self.ROLES if consoles[role].status("PUT", "/domains/added.example") != 403] == ["administrator"]
        assert consoles["auditor"].status("DELETE", f"/users/{self.CUSTOMER}/suspended") == 403
        for limited in (consoles["helpdesk"], Console(self.server, recorded["token"])):
            assert {row["username"].split("@")[1] for row in limited.call("GET", "/users")} == {DOMAIN}
        assert Console(self.server).attempt(self.CUSTOMER) == (401, False)


class SecondFactors(Kind):
    """TOTP with a used and an unused recovery code, and an account that is bound to an OIDC subject and has no password."""

    TOTP, OIDC = addresses("totp oidc")

    def record(self):
        self.add(self.TOTP, self.OIDC)
        self.run(f"admin add {self.TOTP} --role auditor", f"second-factor oidc {self.OIDC}")
        self.run(f"user set {self.OIDC} --oidc-subject person-1")
        console = Console(self.server).sign_in(self.TOTP)
        secret = console.call("GET", "/session/second-factor")["setup"]["secret"]
        enrolment = {"secret": secret, "code": self.code(secret), "password": PASSWORD}
        used, unused, *_ = console.call("POST", "/session/second-factor", enrolment)["recovery_codes"]
        assert console.attempt(self.TOTP, code=used) == (200, False)
        app_password = self.run(f"app-password create {self.TOTP} phone --protocols pop3")["password"]
        return {"secret": secret, "used": used, "unused": unused, "app_password": app_password}

    def check_later(self, recorded):
        console = Console(self.server)
        assert console.attempt(self.TOTP) == console.attempt(self.TOTP, code=recorded["used"]) == (401, True)
        assert console.attempt(self.TOTP, code=self.code(recorded["secret"], 1)) == (200, False)
        assert console.attempt(self.TOTP, code=recorded["unused"]) == (200, False)
        assert [self.login(self.TOTP, password) for password in (PASSWORD, recorded["app_password"])] == [DENIED, OK]
        assert with_password(self.server, "jmap", self.TOTP, recorded["app_password"]) == DENIED

        assert self.login(self.OIDC) == DENIED
        expires = stores.time_of(self.server) + 3600
        tokens = [self.provider.token(self.OIDC, sub=subject, exp=expires) for subject in ("person-2", "person-1")]
        assert [with_token(self.server, "jmap", token) for token in tokens] == [DENIED, OK]


class Access(Kind):
    """Limits of protocols and networks, a user who has left with a forward and one without, and a locked-down account."""

    POP3_ONLY, ELSEWHERE, LEFT, SUCCEEDED, LOCKED = addresses("pop3-only elsewhere left succeeded locked")

    def record(self):
        self.add(self.POP3_ONLY, self.ELSEWHERE, self.LEFT, self.SUCCEEDED, self.LOCKED)
        self.run(f"user set {self.POP3_ONLY} --protocols pop3", f"user set {self.ELSEWHERE} --networks 192.0.2.0/24",
                 f"user leave {self.LEFT} --yes", f"user leave {self.SUCCEEDED} --forward {self.POP3_ONLY} --yes",
                 f"user lockdown {self.LOCKED}")  # fmt: skip

    def check_later(self, _):
        assert self.login(self.POP3_ONLY) == OK
        assert with_password(self.server, "jmap", self.POP3_ONLY, PASSWORD) != OK
        for user in (self.ELSEWHERE, self.LEFT, self.SUCCEEDED, self.LOCKED):
            assert self.login(user) == DENIED, user
        assert [self.reply_to(STRANGER, user) for user in (self.LEFT, self.LOCKED)] == [550, 250]
        assert self.outcomes(STRANGER, self.SUCCEEDED) == [f"stored {self.POP3_ONLY} INBOX"]


class Domains(Kind):
    """A suspended domain, an isolated one with limits, and one that was removed and added again."""

    SUSPENDED, TENANT, NEIGHBOUR = "user@suspended.example", "user@tenant.example", f"neighbour@{DOMAIN}"

    def record(self):
        for name in ("suspended", "tenant", "reused"):
            self.server.domain_add(f"{name}.example")
        self.add(self.SUSPENDED, self.TENANT, self.NEIGHBOUR, "former@reused.example")
        self.account(self.TENANT).deliver(message("the-only-one"))
        self.run("domain suspend suspended.example", "domain set tenant.example --isolation on --user-limit 1 --total-messages 1",
                 "quota set suspended.example --messages 5", "domain remove reused.example --with-users --yes",
                 "domain add reused.example")  # fmt: skip
        self.add("present@reused.example")
        return self.run("token create reused --scope read --domain reused.example --days 0")["token"]

    def check_soon(self, token):
        seen = json.dumps(Console(self.server, token).call("GET", "/audit"))
        assert "present@reused.example" in seen and "former@reused.example" not in seen

    def check_later(self, _):
        assert [self.login(user) for user in (self.SUSPENDED, self.TENANT)] == [DENIED, OK]
        assert "limit" in self.refusal("user add second@tenant.example --password-stdin", PASSWORD.encode())
        assert "isolated" in self.refusal(f"send-as grant {self.TENANT} {self.NEIGHBOUR}")
        until(lambda: self.reply_to(STRANGER, self.TENANT) == 452)  # the server adds up a domain's usage in the background
        assert self.run(f"quota show {self.SUSPENDED}")[0]["messages_max"] == 5


class Renames(Kind):
    """A renamed account with its rules, a later holder of its first name, and a free name that an account had before."""

    is_possible_with_james = False
    FIRST, SECOND, THIRD = addresses("first-name second-name third-name")

    def record(self):
        self.add(self.FIRST)
        self.account(self.FIRST).deliver(message("for-the-first-holder"))
        self.run(f"admin add {self.FIRST} --role auditor", f"sender block pest@example.net --user {self.FIRST}",
                 f"user rename {self.FIRST} {self.SECOND} --no-alias", f"user rename {self.SECOND} {self.THIRD} --no-alias")  # fmt: skip
        self.add(self.FIRST)
        self.account(self.FIRST).deliver(message("for-the-second-holder"))

    def check_later(self, _):
        self.add(self.SECOND)
        self.account(self.SECOND).deliver(message("for-a-newcomer"))
        self.account(self.SECOND).assert_holds(message("for-a-newcomer"))
        self.account(self.FIRST).assert_holds(message("for-the-second-holder"))
        self.account(self.THIRD).assert_holds(message("for-the-first-holder"))
        users = (self.FIRST, self.SECOND, self.THIRD)
        assert [Console(self.server).attempt(user)[0] for user in users] == [401, 401, 200]
        assert [self.reply_to("pest@example.net", user) for user in users] == [250, 250, 550]


class SharedMailbox(Kind):
    """A shared mailbox, whose rights belong to a group."""

    is_possible_with_james = False
    SHARED, GROUP, MEMBER, NEWCOMER = addresses("helpline agents agent new-agent")

    def record(self):
        self.add(self.MEMBER, self.NEWCOMER)
        self.run(f"alias add {self.GROUP} {self.MEMBER} --type group", f"shared-mailbox create {self.SHARED} {self.GROUP}")
        self.account(self.SHARED).deliver(message("for-the-agents"))

    def accounts_of(self, user):
        with connect_jmap(self.server, user) as jmap:
            return {account["name"] for account in jmap.session()["accounts"].values()}

    def check_later(self, _):
        assert [self.SHARED in self.accounts_of(user) for user in (self.MEMBER, self.NEWCOMER)] == [True, False]
        self.run(f"alias add {self.GROUP} {self.NEWCOMER} --type group")
        until(lambda: self.SHARED in self.accounts_of(self.NEWCOMER))
        assert self.reply_to(self.SHARED, self.MEMBER, user=self.MEMBER) == 250
        assert {row["user"]: row["state"] for row in self.run(f"user list {DOMAIN} --long")}[self.SHARED] == "shared"


class ImportedHash(Kind):
    """A password hash of another server, which no login has upgraded yet."""

    is_possible_with_james = False
    USER = f"imported@{DOMAIN}"

    def record(self):
        hashed = base64.b64encode(hashlib.sha256(PASSWORD.encode() + b"salt").digest() + b"salt").decode()
        self.run("user import - --format passwd", stdin=f"{self.USER}:{{SSHA256}}{hashed}::::::\n".encode())

    def check_later(self, _):
        assert [self.login(self.USER, password) for password in ("wrong", PASSWORD)] == [DENIED, OK]


class Activity(Kind):
    """What the server notes as a user works: logins, a session, duplicates, vacation replies, a submission and deleted mailboxes."""

    USER, READER, AWAY, WRITER, LATECOMER = addresses("active reader away writer latecomer")

    def write_to_away(self, sender):
        self.server.deliver(f"From: {sender}\r\nTo: {self.AWAY}\r\nSubject: tea\r\n\r\nText\r\n".encode(), self.AWAY, sender=sender)

    def record(self):
        self.add(self.USER, self.READER, self.AWAY, self.WRITER, self.LATECOMER)
        self.run(f"sieve put {self.USER} once --activate", stdin=b'require "duplicate"; if duplicate { discard; }')
        self.account(self.USER).deliver(message("once"))
        self.run(f"vacation set {self.AWAY} --subject Away", stdin=b"Back soon.\n")
        self.write_to_away(self.WRITER)
        until(lambda: self.subjects(self.WRITER))
        with connect_jmap(self.server, self.USER) as jmap:
            boxes = {box["name"]: box["id"] for box in jmap.call("Mailbox/get")["list"]}
            text = f"From: {self.USER}\r\nSubject: submitted\r\n\r\nText\r\n".encode()
            draft = {"blobId": jmap.upload(text), "mailboxIds": {boxes["INBOX"]: True}}
            submission = {
                "emailId": jmap.call("Email/import", emails={"one": draft})["created"]["one"]["id"],
                "identityId": jmap.call("Identity/get")["list"][0]["id"],
                "envelope": {"mailFrom": {"email": self.USER}, "rcptTo": [{"email": self.READER}]},
            }
            submitted = jmap.call("EmailSubmission/set", create={"one": submission})["created"]["one"]["id"]
            assert jmap.call("Mailbox/set", destroy=[boxes[DEFAULT_MAILBOX]])["destroyed"]
        session = Page(self.server).sign_in(self.USER).token
        self.server.restart()  # writes the logins
        return {"session": session, "submission": submitted, "deleted_mailbox": boxes[DEFAULT_MAILBOX],
                "logins": self.run(f"user logins {self.USER}"), "last_login": self.run(f"user show {self.USER}")["last_login"]}  # fmt: skip

    def check_soon(self, recorded):
        assert_includes(self.run(f"user logins {self.USER}"), recorded["logins"])
        assert self.run(f"user show {self.USER}")["last_login"] == recorded["last_login"] is not None
        assert Page(self.server, recorded["session"]).is_signed_in()
        self.account(self.USER).deliver(message("once"))
        assert self.subjects(self.USER) == ["once", "submitted"]
        with connect_jmap(self.server, self.USER) as jmap:
            [submission] = jmap.call("EmailSubmission/get", ids=[recorded["submission"]])["list"]
        assert [one["email"] for one in submission["envelope"]["rcptTo"]] == [self.READER]
        # Replies are made in order, so the second sender's reply comes after any for the first.
        self.write_to_away(self.WRITER)
        self.write_to_away(self.LATECOMER)
        until(lambda: self.subjects(self.LATECOMER))
        assert len(self.subjects(self.WRITER)) == 1

    def check_later(self, recorded):
        assert not Page(self.server, recorded["session"]).is_signed_in()
        with connect_jmap(self.server, self.USER) as jmap:
            assert [box["name"] for box in jmap.call("Mailbox/get")["list"]] == ["INBOX"]
            created = jmap.call("Mailbox/set", create={"one": {"name": DEFAULT_MAILBOX}})["created"]["one"]["id"]
        assert created != recorded["deleted_mailbox"]


class PushSubscription(Kind):
    """It is never verified, so the server sends nothing to its URL after the recording."""

    USER = f"pushed@{DOMAIN}"

    def can_be_recorded(self):
        """A server whose clock is set back does not accept the push service's new certificate."""
        return not self.server.clock_offset

    def record(self):
        self.add(self.USER)
        service = push_service.PushService(*self.server.config["tls"]["certificates"][0].values())
        try:
            with connect_jmap(self.server, self.USER) as jmap:
                identifier = push_service.subscribe(jmap, service.url("phone"))
            service.next()  # the request for verification
            return identifier
        finally:
            service.close()

    def check_soon(self, recorded):
        assert self.run(f"user show {self.USER}")["push"] == [recorded]
        self.run(f"user lockdown {self.USER}")
        assert self.run(f"user show {self.USER}")["push"] == []


# ---- From 0.3.0 on ----


class Customers(Kind):
    """Two domains of one customer, with its isolation, user limit and administrator."""

    FIRST, SECOND, STRANGE = "ann@acme.example", "amy@acme-two.example", f"not-acme@{DOMAIN}"

    def record(self):
        for name in ("acme.example", "acme-two.example"):
            self.run(f"domain add {name}", f"domain set {name} --customer acme")
        self.add(self.FIRST, self.SECOND, self.STRANGE)
        self.run("domain set acme.example --isolation on --user-limit 3",
                 f"admin add {self.FIRST} --role administrator --domain acme.example")  # fmt: skip

    def check_later(self, _):
        console = Console(self.server).sign_in(self.FIRST)
        assert {row["username"] for row in console.call("GET", "/users")} == {self.FIRST, self.SECOND}
        self.run(f"send-as grant {self.FIRST} {self.SECOND}")
        assert "isolated" in self.refusal(f"send-as grant {self.SECOND} {self.STRANGE}")
        self.add("third@acme.example")
        assert "limit" in self.refusal("user add fourth@acme-two.example --password-stdin", PASSWORD.encode())


class DomainGroup(Kind):
    """A group whose members are all users of its domain."""

    is_possible_with_james = False
    GROUP, EARLIER, LATER = (f"{name}@group.example" for name in ("everyone", "earlier", "later"))

    def record(self):
        self.server.domain_add("group.example")
        self.add(self.EARLIER)
        self.run(f"alias add {self.GROUP} @group.example --type group")

    def check_later(self, _):
        self.add(self.LATER)
        assert self.outcomes(STRANGER, self.GROUP) == [f"stored {user} INBOX" for user in (self.EARLIER, self.LATER)]


class Authors(Kind):
    """A sender rule of the site, of a customer and of a user, and a suspension by the site and by a customer."""

    USER, BY_SITE, BY_CUSTOMER = (f"{name}@authors.example" for name in ("user", "by-site", "by-customer"))

    def record(self):
        self.server.domain_add("authors.example")
        self.add(self.USER, self.BY_SITE, self.BY_CUSTOMER)
        token = self.run("token create authors --scope all --domain authors.example --days 0")["token"]
        self.run(f"sender block site.example --user {self.USER}", f"user suspend {self.BY_SITE}")
        customer = Console(self.server, token)
        customer.call("PUT", f"/policy/senders/customer.example?user={self.USER}", {"action": "block"})
        customer.call("PUT", f"/users/{self.BY_CUSTOMER}/suspended")
        Page(self.server).sign_in(self.USER).call("POST", "senders", {"pattern": "user.example", "block": True})
        return token

    def check_later(self, token):
        authors = ("site", "customer", "user")
        page, customer = Page(self.server).sign_in(self.USER), Console(self.server, token)
        assert {rule["pattern"]: rule["author"] for rule in page.call("GET", "senders")["rules"]} == {
            f"{author}.example": author for author in authors}
        assert [page.send("POST", "senders/remove", {"pattern": f"{author}.example"})[0] for author in authors] == [403, 403, 200]
        assert customer.status("DELETE", f"/policy/senders/site.example?user={self.USER}") == 403
        customer.call("DELETE", f"/policy/senders/customer.example?user={self.USER}")
        assert [self.reply_to(f"any@{author}.example", self.USER) for author in authors] == [550, 250, 250]
        assert customer.status("DELETE", f"/users/{self.BY_SITE}/suspended") == 403
        customer.call("DELETE", f"/users/{self.BY_CUSTOMER}/suspended")
        assert [self.login(user) for user in (self.BY_SITE, self.BY_CUSTOMER)] == [DENIED, OK]


class Deputies(Kind):
    """A deputy who may write and send, one who may only read, and one whose last day is a week after the recording."""

    is_possible_with_james = False
    OWNER, WRITER, READER, TEMPORARY = addresses("represented writing-deputy reading-deputy temporary-deputy")

    def record(self):
        self.add(self.OWNER, self.WRITER, self.READER, self.TEMPORARY)
        self.account(self.OWNER).deliver(message("for-the-owner"))
        last_day = time.strftime("%Y-%m-%d", time.gmtime(stores.time_of(self.server) + 7 * 86400))
        self.run(f"deputy add {self.OWNER} {self.WRITER} --send-as", f"deputy add {self.OWNER} {self.READER} --read-only",
                 f"deputy add {self.OWNER} {self.TEMPORARY} --send-as --until {last_day}")  # fmt: skip
        return self.run(f"deputy list {self.OWNER}")

    def may_add_to(self, deputy):
        """Returns, for each of the owner's mailboxes that DEPUTY sees, whether they may add mail to it."""
        with connect_jmap(self.server, deputy) as jmap:
            accounts = [key for key, account in jmap.session()["accounts"].items() if account["name"] == self.OWNER]
            return {box["name"]: box["myRights"]["mayAddItems"]
                    for account in accounts for box in jmap.call("Mailbox/get", accountId=account)["list"]}  # fmt: skip

    def check_soon(self, recorded):
        assert_includes(self.run(f"deputy list {self.OWNER}"), recorded)
        assert self.may_add_to(self.TEMPORARY)["INBOX"]
        assert self.reply_to(self.OWNER, self.OWNER, user=self.TEMPORARY) == 250

    def check_later(self, _):
        self.run(f"mailbox create {self.OWNER} Later")
        writer, reader = self.may_add_to(self.WRITER), self.may_add_to(self.READER)
        assert (writer["INBOX"], writer["Later"], reader["INBOX"], reader["Later"]) == (True, True, False, False)
        assert self.may_add_to(self.TEMPORARY) == {}
        may_send = [self.reply_to(self.OWNER, self.OWNER, user=user) == 250 for user in (self.WRITER, self.READER, self.TEMPORARY)]
        assert may_send == [True, False, False]


class Invitations(Kind):
    """A link that was used, one that the test uses, and one that it leaves to expire."""

    EARLY, INVITED, LATE = addresses("invited-early invited invited-late")

    def accept(self, link, password):
        return Page(self.server).send("POST", "invitation/accept", invitation_of(link) | {"new": password})[0]

    def record(self):
        self.add(self.EARLY, self.LATE)
        links = {user: self.run(f"user invite {user}")["link"] for user in (self.EARLY, self.LATE)}
        links[self.INVITED] = self.server.cli("user", "add", self.INVITED, "--invite").stdout.decode().strip()
        assert self.accept(links[self.EARLY], "chosen-before") == 200
        return links

    def check_soon(self, links):
        if not base64.b64decode(invitation_of(links[self.LATE])["invitation"].removeprefix("invite_")).endswith(b"\nlink"):
            # 0.3.0 did not record who made a link, so the upgrade ends its links.
            assert [self.accept(link, "chosen-after") for link in links.values()] == [403] * 3
            assert self.login(self.EARLY, "chosen-before") == self.login(self.LATE) == OK
            return
        assert [self.accept(links[user], "chosen-after") for user in (self.EARLY, self.INVITED, self.INVITED)] == [403, 200, 403]
        assert self.login(self.EARLY, "chosen-before") == self.login(self.INVITED, "chosen-after") == OK
        assert Page(self.server).call("POST", "invitation", invitation_of(links[self.LATE]))["user"] == self.LATE

    def check_later(self, links):
        assert self.accept(links[self.LATE], "chosen-too-late") == 403
        assert self.login(self.LATE) == OK


class Lockdown(Kind):
    """An account that was locked down and resumed. OIDC tokens from before the lockdown stay invalid."""

    USER = f"recovered@{DOMAIN}"

    def record(self):
        self.add(self.USER)
        before = stores.time_of(self.server)
        self.run(f"user set {self.USER} --oidc-subject person-3", f"user lockdown {self.USER}")
        self.server.end_lockdown(self.USER, PASSWORD)
        return before

    def check_later(self, before):
        now = stores.time_of(self.server)
        tokens = [self.provider.token(self.USER, sub="person-3", iat=issued, exp=now + 3600) for issued in (before - 1, now)]
        assert [with_token(self.server, "jmap", token) for token in tokens] == [DENIED, OK]


class Problems(Kind):
    """Two paused destinations: their rules, the time at which each problem began, and the note that they have been mailed."""

    ON_CALL = f"on-call@{DOMAIN}"
    PAUSED, RESUMED = "paused.example", "resumed.example"

    def mailing(self):
        return stores.configured(self.server, {"problems": {"check_seconds": 1, "mail_to": [self.ON_CALL]}})

    def mailed(self, destination):
        """Returns the headings under which the digests have named DESTINATION."""
        return digests.sections(self.account(self.ON_CALL).fetch(), destination)

    def await_digest(self, destination, heading):
        """Reads the mail only after the log has reported a digest, because each read is a login."""
        count = 0
        while heading not in self.mailed(destination):
            count = len(until(lambda seen=count: (events := self.server.events("problems-mailed"))[seen:] and events))

    def beginnings(self):
        return {item["id"]: item["since"] for item in problems.problems(self.server, "destination")}

    def record(self):
        self.add(self.ON_CALL)
        self.run(f"destination pause {self.PAUSED} {self.RESUMED}")
        with self.mailing():
            self.await_digest(self.RESUMED, "New")
        return self.beginnings()

    def check_soon(self, recorded):
        found = self.beginnings()
        assert len(recorded) == 2 and found.keys() == recorded.keys()
        # The times are in the rows of the cluster's servers, which a single server does not read. The recorded row of the keyspace
        # that is shared with James has neither problem.
        if not self.is_from_keyspace and not stores.is_shared_with_james(self.server):
            assert found == recorded
        self.run(f"destination resume {self.RESUMED}")
        with self.mailing():
            self.await_digest(self.RESUMED, "Resolved")
        assert (self.mailed(self.PAUSED), self.mailed(self.RESUMED)) == (["New"], ["New", "Resolved"])

    def check_later(self, _):
        with smtplib.SMTP(*self.server.address("submission"), local_hostname="client.example.net", timeout=60) as client:
            client.login(self.ON_CALL, PASSWORD)
            client.sendmail(self.ON_CALL, [f"anyone@{self.PAUSED}"], f"From: {self.ON_CALL}\r\nSubject: waits\r\n\r\nText\r\n")
        [waiting] = until(lambda: self.run(f"queue list --state deferred --user {self.ON_CALL}"))
        assert "has paused sending" in json.dumps(self.run(f"queue show {waiting['id']}"))
        problems.assert_reported(self.server, "destination", self.PAUSED)


KINDS = {kind.__name__: kind for kind in (*(one for one in Kind.__subclasses__() if one not in references.KINDS), *references.KINDS)}


def populate(server, present, is_finalized):
    """Adds the kinds that are not among those PRESENT to a running server. Returns what the checks need of all."""
    if not present:
        server.domain_add(DOMAIN)
    refused = () if is_finalized else (Holds, DomainGroup)
    missing = {name: kind(server) for name, kind in KINDS.items() if name not in present and kind not in refused}
    return present | {name: kind.record() for name, kind in missing.items() if kind.can_be_recorded()}


def check_soon(server, recorded, is_from_keyspace):
    for name, values in recorded.items():
        KINDS[name](server, is_from_keyspace=is_from_keyspace).check_soon(values)


def check_later(server, recorded, provider):
    for name, values in recorded.items():
        KINDS[name](server, provider).check_later(values)
