# SPDX-License-Identifier: Apache-2.0
"""How each kind of src/account/records.def is checked, and the steps and probes for those that are no route, role or password."""

import contextlib
import functools
import imaplib
import json
import random

from changes_model import Factor, Mark, domain_of

from support import push_service
from support.jmap import Jmap
from support.logins import OK
from support.self_service import Page
from support.sign_in import totp
from support.site import STRANGER, letter

# A new user gets some of these records, each by a command.
MARKS = (("display_name", "user set {user} --display-name {mark}"), ("oidc_subject", "user set {user} --oidc-subject {mark}"),
         ("quota", "quota set {user} --messages {mark}"), ("vacation", "vacation set {user} --subject {mark} --from 2099-01-01"),
         ("authors", "sender block {mark}.example --user {user}"), ("retention", "retention set {user} 900 --mailbox {mark} --yes"),
         ("forwarding", "forwarding allow {mark}.example --user {user}"), ("policy", "policy set {user} limit-per-day {mark}"),
         ("tokens", "token create t{mark} --user {user}"), ("mailboxes", "mailbox create {user} {mark}"),
         ("scripts", "sieve put {user} {mark}"), ("route", "route add {subaddress} smtp:route.example:25"),
         ("aliases", "alias add {subaddress} /dev/null"))
# And some of these, each by the method mark_KIND.
CLIENT_MARKS = ("login_limits", "sender", "identities", "push", "submissions", "metadata", "subscriptions", "special_uses")
# The other kinds that are checked, by the step that makes them.
PROBED = {
    "user_add": "user last_login recent_logins duplicates", "user_rename": "address name attached", "suspend": "suspended",
    "leave": "closed", "lockdown": "epoch auto_replies", "review": "approvals", "admin_add": "administrator web_sessions",
    "invite": "links links_made", "app_password": "app_passwords", "second_factor": "second_factor second_factor_secrets",
    "support": "support_grants", "legal_hold": "holds", "shared_mailbox": "shared_mailbox", "mapping": "groups", "poster": "poster",
    "forward": "forwards forwarded_by", "redirect": "redirects", "access": "shares access_to send-as deputy granted_group",
    "domain_add": "domains", "domain_set": "customer tenure", "domain_suspend": "domain_suspended",
    "domain_rename": "domain_renamed", "apply": "withdrawn",
}
# The kinds that are not checked, by the reason. Those that the site owns need none.
LEFT_OUT = {
    "it only leads to the records of a checked kind": "oidc_index push_index vacation_index",
    "it is kept under the ids of mailboxes, and gives no access": "catalog retired_ids deleted_logs",
    "it is the activation of a script, like redirects": "files_into",
    "it only suppresses a reply, whose absence no probe can await": "vacation_replies",
    "it only hides logs and traces, which the model does not read": "changed_hands",
    "it only starts the daily purge": "hold_ended",
    "it counts whole seconds, so cli/test_lockdown.py checks it with chosen times": "credentials_valid_after",
    "it needs a directory": "barred",
    "it needs James": "script_ids",
    "it needs an upgraded store": "seed",
    "it needs an interrupted command or a lost datacenter, which the simulator has": "removing unclaimed contested access_left "
                                                                                     "domain_moving_to",
}
LIMITED, REPLYING = "no POP3", "the vacation reply"  # the texts of flags
BY_IMAP = ("metadata", "subscriptions", "special_uses")


@contextlib.contextmanager
def imap_of(site, account):
    with imaplib.IMAP4(*site.server.address("imap", "none"), timeout=120) as imap:
        imap.login(account.name, account.password)
        yield imap


def jmap_of(site, account):
    return Jmap(site.server.address("jmap", "none"), account.name, account.password)


def page_of(site, account):
    return Page(site.server).sign_in(account.name, account.password)


class RecordSteps:
    """A part of Steps."""

    def logs_in(self, account):
        return self.model.is_active(account) and not account.factor

    def text(self):
        return f"7777{next(self.numbers):04}"

    def mark(self, account):
        is_client = self.is_present and self.logs_in(account)
        if is_client:
            self.check_newcomer(account)
        for kind, command in self.marking.sample(MARKS + tuple((kind, "") for kind in CLIENT_MARKS if is_client), 5):
            text = self.text()
            line = command.format(user=account.name, mark=text, subaddress=account.name.replace("@", f"+{text}@"))
            if not line:
                self.log.append(f"{account.name} gets {kind} {text}")
                account.marks.append(Mark(kind, getattr(self, f"mark_{kind}")(account, text) or text))
            elif answer := self.cli(line, "keep;"):
                account.marks.append(Mark(kind, f"token {text}" if kind == "tokens" else text, secret=answer.get("token")))
                account.marks += [Mark("auto_replies", REPLYING)] * (kind == "vacation")

    def check_newcomer(self, account):
        """Looks for what only the use of an account stores. All holders of a name draw the same, so a duplicate has its original."""
        site, name = self.site, account.name
        if any(name in (one.name, *one.names) for one in self.model.accounts if one is not account):
            site.compare("record", f"an earlier login of {name}", site.json("user", "show", name)["last_login"], False, False)
            site.compare("record", f"an earlier login of {name}", site.json("user", "logins", name), False, False)
        if random.Random(f"{self.seed} {name}").random() < 0.15:
            self.cli(f"sieve put {name} once --activate", 'require "duplicate"; if duplicate :uniqueid "same" { discard; }')
            site.receive(name)
            site.compare("record", f"the first message for {name}", site.json("message", "list", name), True, True)
            self.cli(f"sieve deactivate {name}")

    def mark_login_limits(self, account, _):
        self.site.run("user", "set", account.name, "--protocols", "imap,submission,jmap,account,console")
        return LIMITED

    def mark_sender(self, account, text):
        page_of(self.site, account).call("POST", "senders", {"pattern": f"{text}.example", "block": True})
        return f"block {text}"

    def mark_identities(self, account, text):
        with jmap_of(self.site, account) as jmap:
            assert jmap.call("Identity/set", update={"self": {"bcc": [{"email": f"{text}@outside.example"}]}})["updated"]

    def mark_push(self, account, _):
        with jmap_of(self.site, account) as jmap:
            service = self.site.push_service
            key = push_service.subscribe(jmap, service.url(f"{account.id}"))
            while (message := service.next()[2]).get("pushSubscriptionId") != key:
                pass
            update = {key: {"verificationCode": message["verificationCode"]}}
            assert push_service.call(jmap, "PushSubscription/set", update=update)["updated"]
        return key

    def mark_submissions(self, account, text):
        assert "id" in self.site.send_by_jmap(account.name, account.name, [STRANGER], letter("sent", account.name), account.password,
                                              ENVID=text)

    def mark_metadata(self, account, text):
        with imap_of(self.site, account) as imap:
            assert imap.xatom("SETMETADATA", f'"" (/private/comment "{text}")')[0] == "OK"

    def mark_subscriptions(self, account, text):
        with imap_of(self.site, account) as imap:
            assert imap.create("Subscribed")[0] == imap.subscribe("Subscribed")[0] == "OK"
        return "a subscription"

    def mark_special_uses(self, account, _):
        with imap_of(self.site, account) as imap:
            assert imap.create(r"Starred (USE (\Archive))")[0] == "OK"
        return "a special use"

    def record_flags(self, change):
        """A file gives login limits to whoever has the name."""
        if change["arguments"].get("protocols") and (account := self.model.user(change["arguments"]["user"])):
            account.marks.append(Mark("login_limits", LIMITED, is_sure=False))

    def second_factor(self):
        account = self.pick(one for one in self.model.users() if one.factor or self.logs_in(one))
        if account.factor:
            assert self.cli(f"second-factor reset {account.name}")
            account.factor = None
        else:
            page = page_of(self.site, account)
            secret = page.call("GET", "second-factor")["setup"]["secret"]
            answer = page.call("POST", "second-factor", {"secret": secret, "code": totp(secret), "password": account.password})
            self.log.append(f"{account.name} adds an authenticator app")
            account.factor = Factor(secret, answer["recovery_codes"])
            self.model.doubt(account.acting("push"))  # it ends with the credential that made it
        self.model.doubt([one for one in self.model.links if account in (one.account, one.maker)])

    def support(self):
        model = self.model
        party = self.pick(one for one in model.users() if one.rights)
        account = self.pick(one for one in model.users() if one is not party and model.may_manage(party, one.name))
        if self.cli(f"support grant {account.name} --to {party.name} --reason {(text := self.text())}"):
            model.end([one for one in account.marks if one.party is party], "replacement")
            account.marks.append(Mark("support_grants", text, party=party))

    def legal_hold(self):
        account = self.user()
        for mark in account.acting("holds"):
            assert self.cli(f"hold remove {account.name} {mark.secret}")
            mark.ended = "command"
            return
        if answer := self.cli(f"hold add {account.name} --reason {(text := self.text())}"):
            account.marks.append(Mark("holds", text, secret=answer["id"]))

    def check_holds(self, accounts, is_removed):
        is_free = not any(one.acting("holds") for one in accounts)
        self.site.compare("legal-hold", self.log[-1], is_removed, is_free and "legal hold" in self.log[-1], is_free)

    def shared_mailbox(self):
        """Gives a name to a shared mailbox, and then to a user."""
        member = self.user()
        name = self.free_name(domain_of(member.name))
        if self.cli(f"shared-mailbox create {name} {member.name}"):
            assert self.sweeping(f"user remove {name} --yes --force")
            self.model.add("send-as", name, member.name, is_sure=False)
            self.model.end(self.model.find(source=name), "removal")
            self.user_add(name=name)
            self.site.compare("record", f"the shared mailbox {name}", self.site.json("user", "show", name)["shared_mailbox"], False, False)


class RecordProbes:
    """A part of ProbedSite."""

    silent = frozenset()  # the paths of the push subscriptions that had ended by the last probe

    @functools.cached_property
    def push_service(self):
        return self.stack.enter_context(contextlib.closing(push_service.PushService(*self.authority.issue())))

    def probe_push(self):
        """A notification that was under way has the time of one step to arrive."""
        pushes = {f"/{one.id}": mark for one in self.model.accounts for mark in one.marks if mark.kind == "push"}
        while pushes and "push_service" in vars(self) and not self.push_service.received.empty():
            path = self.push_service.next()[0]
            self.compare("push", f"the push subscription of account {path[1:]}", True, False, path not in self.silent)
        self.silent = {path for path, mark in pushes.items() if mark.ended}

    def probe_marks(self, account):
        """Looks at an account only if it was locked down, or a name of it has changed or has been another's."""
        model = self.model
        related = [one for one in model.accounts if account.name in (one.name, *one.names)]
        if related == [account] and not account.names and not account.lockdowns:
            return
        shown, unseen = self.shown(account, [mark for one in related for mark in one.marks])
        for text, kind in {one.text: one.kind for one in model.marks() if one.kind not in unseen}.items():
            own = [one for one in account.acting(kind) if one.text == text]
            is_passed_on = any(mark.is_applied or (mark.is_of_address and one.state != "removed")
                               for one in model.accounts for mark in one.marks if mark.text == text)
            self.compare("record", f"{kind} {text} for {account.name}", text in shown, any(one.is_sure for one in own), own or is_passed_on)

    def shown(self, account, marks):
        """Returns a text with each mark that acts for ACCOUNT, and the kinds that cannot be seen now. MARKS are those to try."""
        name, kinds, is_active = account.name, {one.kind for one in marks}, self.model.is_active(account)
        record = json.loads(self.server.cli("--json", "user", "show", name, check=False).stdout or "{}")
        shown = json.dumps(record | {"access_to": "the mailboxes of others"}) + REPLYING * bool(record.get("vacation"))
        for path in ("/users/{}/mailboxes", "/sieve/{}/scripts", "/vacation/{}"):
            shown += self.host.send("GET", path.format(name))[1]
        unseen = {"tokens", "sender", "login_limits", "submissions", *BY_IMAP}
        if is_active:
            unseen.remove("tokens")
            shown += "".join(one.text for one in marks if one.kind == "tokens" and self.user_of(one.secret) == name)
        if "sender" in kinds and not self.model.find("forward", source=name):
            with self.smtp() as smtp:
                smtp.ehlo()

                def is_accepted(sender):
                    return smtp.rset() and smtp.mail(sender) and smtp.rcpt(name)[0] == 250

                unseen -= {"sender"} if is_accepted(STRANGER) else set()
                shown += "".join(one.text for one in marks if one.kind == "sender" and not is_accepted(f"x@{one.text.split()[1]}.example"))
        if not is_active or account.factor or not kinds & unseen - {"sender"} or self.login(name, account.password) != OK:
            return shown, unseen
        if "login_limits" in kinds:
            shown += LIMITED * (self.login(name, account.password, "pop3") != OK)
        if "submissions" in kinds:
            with jmap_of(self, account) as jmap:
                shown += str(jmap.call("EmailSubmission/get", ids=jmap.call("EmailSubmission/query")["ids"]))
        if kinds & set(BY_IMAP):
            with imap_of(self, account) as imap:
                imap.xatom("GETMETADATA", '"" /private/comment')
                shown += str(imap.response("METADATA")) + "a subscription" * ("Subscribed" in str(imap.lsub('""', "%")))
                shown += "a special use" * any(b"Starred" in line and b"\\Archive" in line for line in imap.list()[1] if line)
        return shown, unseen & {"sender"}

    def user_of(self, token):
        with Jmap(self.server.address("jmap", "none"), "", "") as jmap:
            response, content = jmap.http("GET", "/.well-known/jmap", headers={"Authorization": f"Bearer {token}"})
        return json.loads(content)["username"] if response.status == 200 else None

    def probe_support(self, account):
        """Tries each grant with the present holders of its two names."""
        model = self.model
        for owner in model.accounts:
            for mark in owner.marks if account.name in (owner.name, *owner.names) else []:
                if mark.party and (party := model.user(mark.party.name)):
                    grants = [model.support(one, account) for one in account.marks if one.party is party]
                    self.compare("support", f"the login of {party.name} as {account.name}",
                                 self.login(f"{account.name}*{party.name}", party.password) == OK,
                                 any(must for must, _ in grants), any(may for _, may in grants))

    def probe_factor(self, account):
        """Each try uses up a code, and the fifth wrong one starts a wait. So this tries only after a change."""
        def signs_in(code):
            return Page(self.server).send("POST", "session", {"user": account.name, "password": account.password, "code": code})[0] == 200

        factor = account.factor
        if not factor or not factor.codes or not self.model.is_active(account):
            return
        if factor.probed == (state := (account.name, account.lockdowns, factor.is_held)):
            return
        factor.probed, is_valid = state, factor.has_codes and not factor.is_lost
        self.compare("factor", f"a recovery code of account {account.id}", signs_in(factor.codes.pop()), is_valid, is_valid)
        if not is_valid:
            works, may = signs_in(totp(factor.secret, 1)), not factor.is_held and not factor.is_lost
            self.compare("factor", f"the app of account {account.id}", works, may and factor.tries < 2 and not factor.is_used, may)
            factor.tries, factor.is_used = factor.tries + 1, factor.is_used or works
