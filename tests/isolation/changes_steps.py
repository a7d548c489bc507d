# SPDX-License-Identifier: Apache-2.0
"""The random steps. Each runs a command or a request, and records it in the model if it succeeds."""

import contextlib
import datetime
import itertools
import json
import random
import re
import time

from changes_model import ACCESS, ALL, MAPPINGS, NOBODY, RULES, Account, Rights, domain_of
from changes_records import RecordSteps
from changes_site import ProbedSite

from support.delegation import Client
from support.lockdown import without_the_sweep
from support.logins import OK
from support.posthouse import BINARY
from support.process import until
from support.self_service import Page, invitation_of
from support.site import SLOW, STRANGER, letter

CUSTOMERS = {"acme.test": "acme", "shop.test": "acme", "bank.test": None}
NAMES = ("al", "bo", "cy")
HOME, SITE_JOURNAL, DOMAIN_JOURNAL = (f"{name}@outside.example" for name in ("home", "archive", "vault"))
# The weight of each step, by theme. A seed prefers two themes, so that the steps that depend on each other meet in one run.
THEMES = {
    "rights": {"admin_add": 4, "admin_remove": 1, "token_create": 2, "token_revoke": 1, "invite": 5, "accept": 1, "app_password": 1},
    "staff": {"user_add": 3, "user_remove": 2, "user_rename": 2, "lockdown": 2, "leave": 1, "suspend": 1, "resume": 2, "passwd": 1},
    "routes": {"mapping": 3, "forward": 3, "redirect": 2, "access": 3, "journal": 3, "ban": 2, "unlink": 2},
    "domains": {"domain_set": 6, "domain_remove": 4, "domain_add": 4, "domain_rename": 1, "domain_suspend": 1},
    "queue": {"quarantine": 4, "release": 3, "hold": 2, "lift_hold": 2, "schedule": 1},
    "backups": {"backup": 2, "restore": 6},
    "files": {"dump": 2, "apply": 5, "apply_elsewhere": 2},
}
# The steps that are likely after another one.
SEQUELS = {"admin_add": {"invite": 1}, "invite": {"admin_add": 2, "lockdown": 1, "token_revoke": 1, "domain_set": 1},
           "domain_remove": {"domain_add": 4, "apply": 1, "restore": 1}, "domain_add": {"restore": 4, "release": 2, "apply": 1},
           "domain_set": {"domain_set": 1, "restore": 1, "release": 1, "apply": 1}, "leave": {"apply": 1, "resume": 1},
           "user_remove": {"apply": 1, "restore": 1, "user_add": 1}, "hold": {"lift_hold": 1},
           "journal": {"journal": 2, "apply_elsewhere": 1}}
# What is added to these two for the present release only, so that a seed keeps its steps on an earlier one.
LATER_STEPS = {"rights": {"support": 2, "second_factor": 1}, "staff": {"review": 2, "legal_hold": 1, "shared_mailbox": 1},
               "routes": {"poster": 1}}
LATER_SEQUELS = {"lockdown": {"resume": 3, "review": 1, "restore": 1}, "resume": {"review": 2, "admin_add": 1},
                 "domain_set": {"review": 2}, "user_remove": {"user_add": 2}, "support": {"lockdown": 2, "user_remove": 1, "domain_set": 1},
                 "second_factor": {"lockdown": 2, "user_remove": 1}, "legal_hold": {"user_remove": 1, "user_rename": 1}}


def identifier(kind, name):
    return f"group={name}" if kind == "share" and name.startswith("team@") else name


def merged(first, second):
    return {key: first.get(key, {}) | second.get(key, {}) for key in first | second}


class Steps(RecordSteps):
    def __init__(self, site, seed, log):
        self.site, self.model, self.report, self.log = site, site.model, site.report, log
        self.random, self.numbers = random.Random(seed), itertools.count()
        self.seed, self.marking, self.is_present = seed, random.Random(seed), site.server.binary == BINARY
        self.recent = []  # the users and domains of the latest steps
        self.backups, self.dumps, self.quarantined, self.held, self.moves = [], [], [], [], []
        self.orphaned = set()  # the quarantined messages whose alias or group may have ended: a later one of that name is another
        self.has_scheduled, self.latest = False, None
        preferred = self.random.sample(list(THEMES), 2)
        themes, self.sequels = (merged(THEMES, LATER_STEPS), merged(SEQUELS, LATER_SEQUELS)) if self.is_present else (THEMES, SEQUELS)
        self.weights = {name: weight * (4 if theme in preferred else 1) for theme in themes for name, weight in themes[theme].items()}

    def furnish(self):
        self.cli("domain set all --isolation on")
        for domain, customer in CUSTOMERS.items():
            self.domain_add(domain, customer)
            while len(self.model.users(domain)) < 2:
                self.user_add(domain)
            self.token_create(domain)
        for _ in range(14):
            self.step(THEMES["routes"] | {"unlink": 0, "admin_add": 2, "quarantine": 2})
        self.backup()
        self.dump()

    def step(self, weights=None):
        while True:
            drawn = weights or (self.sequels[self.latest] if self.latest in self.sequels and self.chance(0.6) else self.weights)
            [name] = self.random.choices(list(drawn), list(drawn.values()))
            with contextlib.suppress(NoChoice):
                getattr(self, name)()
                self.model.settle()
                self.orphaned |= {key for key, _, address, account, *_ in self.quarantined
                                  if not account and not any(one.is_sure for one in self.model.find(*MAPPINGS, source=address))}
                self.admit_new_owners()
                self.latest = name
                return

    # ---- Commands and values ----

    def cli(self, line, stdin="", despite=()):
        """Returns the output with the exit code as "code", or None after a failure whose code is not in DESPITE."""
        result = self.site.server.cli("--json", *line.split(), stdin=stdin.encode(), check=False, timeout=300)
        error = result.stderr.decode().strip()[:300] if result.returncode else ""
        self.log.append(f"{line}{f' <<< {stdin}' if stdin else ''} -> {result.returncode} {error}")
        if result.returncode in (70, 74) or result.returncode < 0:
            self.report("error", line, self.log[-1])
        return json.loads(result.stdout or "{}") | {"code": result.returncode} if result.returncode in (0, *despite) else None

    def sweeping(self, line, only_rights=False):
        """Runs a command whose deletions only tidy up. In a run without the sweep, they are undone."""
        if self.model.has_sweep:
            return self.cli(line)
        with without_the_sweep(self.site, only_rights):
            answer = self.cli(line)
        self.site.server.address.cache_clear()
        self.site.host = Client(self.site.server, self.site.host.token)
        return answer

    def request(self, caller, method, path, body=None):
        secret = self.site.sign_in(caller) if isinstance(caller, Account) else caller.secret
        name = caller.name if isinstance(caller, Account) else next(key for key, one in self.model.tokens.items() if one is caller)
        status, answer = self.site.api(secret, method, path, body)
        self.log.append(f"{name}: {method} {path} {body or ''} -> {status}")
        return (answer or {"status": status}) if status < 300 else None

    def chance(self, probability):
        return self.random.random() < probability

    def pick(self, choices):
        """Prefers what the latest steps have used, and the users of such a domain."""
        if not (choices := list(choices)):
            raise NoChoice
        near = [one for one in choices if one in self.recent or (isinstance(one, Account) and domain_of(one.name) in self.recent)]
        choice = self.random.choice(near if near and self.chance(0.6) else choices)
        if isinstance(choice, Account | Rights) or (isinstance(choice, str) and choice in self.model.tenures):
            self.recent = [*self.recent[-2:], choice]
        return choice

    def user(self, *states):
        return self.pick(one for one in self.model.users() if one.state in (states or ("active", "suspended")))

    def domain(self):
        return self.pick(name for name, one in self.model.domains.items() if not one.is_renamed)

    def colleague(self, name):
        """Returns the address of another user of the customer, preferably in another domain."""
        users = [one for one in self.model.users() if one.name != name and one.state != "closed" and self.model.is_inside(name, one.name)]
        distant = [one for one in users if domain_of(one.name) != domain_of(name)]
        return self.pick(distant if distant and self.chance(0.7) else users).name

    def target(self, source, aliases=True):
        others = [one.name for one in self.model.users() if one.state != "closed"]
        others += [one.source for one in self.model.find(*MAPPINGS) if one.is_sure and aliases]
        if self.chance(0.2):
            return HOME
        return self.colleague(source) if self.chance(0.5) else self.pick(one for one in others if one != source)

    def free_name(self, domain):
        return self.pick(name for one in NAMES if not self.model.user(name := f"{one}@{domain}") and not self.model.find(source=name))

    def password(self):
        return f"long-password-{next(self.numbers)}"

    def caller(self, name):
        """Returns a token or an administrator, usually one that covers NAME."""
        callers = [*self.model.tokens.values(), *(one for one in self.model.users() if one.rights)]
        return self.pick(one for one in callers if self.model.may_manage(one, name) or self.chance(0.05))

    def author(self, caller, name):
        if not self.model.may_manage(caller, name):
            self.report("rights", name, f"a caller has changed {name} without the rights for it")
        return "site" if ALL in self.model.covered(self.model.rights_of(caller)) else "customer"

    # ---- Rights ----

    def admin_add(self):
        account, role = self.user(), self.random.choice(["administrator"] * 4 + ["helpdesk"])
        named = ALL if self.chance(0.5 if account.rights else 0.1) else self.domain() if self.chance(0.3) else domain_of(account.name)
        if self.cli(f"admin add {account.name} --role {role}" + f" --domain {named}" * (named != ALL)):
            account.rights = Rights(role, {named})

    def admin_remove(self):
        if self.cli(f"admin remove {(account := self.pick(one for one in self.model.users() if one.rights)).name}"):
            account.rights = None

    def token_create(self, domain=None):
        named = {domain} if domain else {ALL} if self.chance(0.15) else {self.domain() for _ in range(self.random.choice([1, 1, 2]))}
        name, role = f"token{next(self.numbers)}", "administrator" if domain or self.chance(0.7) else "helpdesk"
        scope = "all" if role == "administrator" else "read,helpdesk"
        if answer := self.cli(f"token create {name} --scope {scope}" + f" --domain {','.join(sorted(named))}" * (ALL not in named)):
            self.model.tokens[name] = Rights(role, named, secret=answer["token"])

    def token_revoke(self):
        rights = self.pick(one for one in self.model.tokens.values() if one.named)
        if self.cli(f"token revoke {next(name for name, one in self.model.tokens.items() if one is rights)}"):
            rights.named = set()

    def invite(self):
        account = self.pick(one for one in self.model.users() if one.state == "active" and (one.rights or self.chance(0.4)))
        maker = None if self.chance(0.2) else self.caller(account.name)
        if answer := self.request(maker, "POST", f"/users/{account.name}/invitation") if maker else self.cli(f"user invite {account.name}"):
            if not self.model.may_invite(maker, account):
                self.report("rights", account.name, f"a caller has made a link for {account.name} without the rights for it")
            self.model.invite(invitation_of(answer["link"])["invitation"], account, maker)

    def accept(self):
        link, password = self.pick(one for one in self.model.links if not self.model.objection(one)), self.password()
        status = Page(self.site.server).send("POST", "invitation/accept", {"invitation": link.secret, "new": password})[0]
        self.log.append(f"{link.account.name} uses link {self.model.links.index(link)} to set {password} -> {status}")
        if status == 200:
            self.model.user_passwd(link.account, password)

    def app_password(self):
        if answer := self.cli(f"app-password create {(account := self.user('active')).name} phone{next(self.numbers)}"):
            account.secrets[answer["password"]] = True

    # ---- Staff ----

    def user_add(self, domain=None, name=None):
        name, password = name or self.free_name(domain or self.domain()), self.password()
        if self.cli(f"user add {name} --password-stdin", password):
            self.model.user_add(name, password)
            self.mark(self.model.user(name))

    def shut_out(self, command, reason):
        account = self.user("active", "suspended", "closed")
        answer = (self.cli if reason == "leave" else self.sweeping)(command.format(account.name))
        if reason == "removal":
            self.check_holds([account], answer)
        if answer:
            self.model.shut_out(account, reason)

    def user_remove(self):
        self.shut_out("user remove {} --yes --force", "removal")

    def lockdown(self):
        self.shut_out("user lockdown {}", "lockdown")

    def leave(self):
        self.shut_out("user leave {} --force", "leave")

    def suspend(self):
        if self.cli(f"user suspend {(account := self.user('active')).name}"):
            self.model.user_suspend(account)

    def resume(self):
        account = self.user("suspended", "closed")
        if account.needs_password and self.chance(0.7):
            self.passwd(account)
        if self.cli(f"user resume {account.name}"):
            if account.needs_password:
                self.report("login", account.name, f"{account.name} is resumed with the password from before the lockdown")
            self.model.user_resume(account)
            self.held = [(key, owner) for key, owner in self.held if owner is not account]

    def review(self):
        account = self.pick(one for one in self.model.users() if one.lockdowns)
        kind = ALL if self.chance(0.6) else self.random.choice(["forwards", "scripts", "shares", "deputy", "send-as", "sender"])
        if self.cli(f"user review {account.name} --keep {kind}"):
            self.model.review(account, kind)

    def passwd(self, account=None):
        account, password = account or self.user(), self.password()
        if self.cli(f"user passwd {account.name} --password-stdin", password):
            self.model.user_passwd(account, password)

    def user_rename(self):
        account = self.user()
        name = self.free_name(self.pick(one for one in sorted(self.model.peers(account.name)) if not self.model.domains[one].is_renamed))
        if self.cli(f"user rename {account.name} {name}"):
            self.model.user_rename(account, name)

    # ---- Routes ----

    def mapping(self, source=None):
        source = source or f"{self.random.choice(['info', 'team'])}@{self.domain()}"
        kind, target = "group" if source.startswith("team") else "alias", self.target(source)
        if self.cli(f"alias add {source} {target} --type {kind}"):
            self.model.add(kind, source, target)

    def forward(self):
        target = self.target((account := self.user("active")).name)
        if self.chance(0.7) or self.model.find("forward", source=account.name):
            if self.cli(f"alias add {account.name} {target} --type forward"):
                self.model.add("forward", account.name, target)
            return
        page = Page(self.site.server)
        page.token = page.send("POST", "session", {"user": account.name, "password": account.password})[1].get("token")
        status = page.send("PUT", "forwarding", {"targets": [target], "keep_copy": False})[0]
        self.log.append(f"{account.name} forwards to {target} on the self-service page -> {status}")
        if status == 200:
            self.model.add("forward", account.name, target, "user")

    def redirect(self):
        target = self.target(name := self.user("active").name, aliases=False)
        if self.cli(f"sieve put {name} rules --activate", f'require "copy"; redirect :copy "{target}";'):
            self.model.add("redirect", name, target)

    def access(self):
        kind, owner = self.random.choice(ACCESS), self.user().name
        other = self.colleague(owner) if self.chance(0.9) else self.user().name
        commands = {"share": "mailbox grant {} INBOX {} lr", "deputy": "deputy add {} {} --send-as", "send-as": "send-as grant {} {}"}
        groups = [one.source for one in self.model.find("group") if one.is_sure and self.model.is_inside(owner, one.source)]
        if self.is_present and groups and kind != "deputy" and self.chance(0.4):
            other = self.pick(groups)
        if other != owner and self.cli(commands[kind].format(owner, identifier(kind, other))):
            self.model.add(kind, owner, other)

    def poster(self):
        group = self.pick(one.source for one in self.model.find("group") if one.is_sure)
        if self.cli(f"poster add {group} {(user := self.colleague(group))}"):
            self.model.add("poster", group, user)
            self.model.add("poster", group, NOBODY)

    def set_rule(self, name, key, value, is_of_site):
        if is_of_site:
            if self.cli(f"policy set {name} {key} {value}"):
                self.model.add(key, name, value)
        elif self.request(caller := self.caller(name), "PUT", f"/policy/settings/{name}/{key}", {"value": value}):
            # Setting the value that the site has set already leaves the rule the site's.
            is_repeated = any(one.author == "site" for one in self.model.find(key, source=name, target=value))
            self.model.add(key, name, value, "site" if is_repeated else self.author(caller, name), is_sure=not is_repeated)

    def journal(self):
        if self.chance(0.25):
            return self.set_rule(ALL, "journal", SITE_JOURNAL, is_of_site=True)
        domain, is_of_site = self.domain(), self.chance(0.25)
        value = "none" if self.chance(0.4) else DOMAIN_JOURNAL if is_of_site and self.chance(0.5) else self.colleague(domain)
        return self.set_rule(domain, "journal", value, is_of_site)

    def ban(self):
        self.set_rule(self.domain() if self.chance(0.7) else self.user().name, "outside-forwarding", "deny", self.chance(0.5))

    def unlink(self):
        edge = self.pick(one for one in self.model.find() if one.kind != "poster")
        commands = {"share": "mailbox revoke {1} INBOX {2}", "deputy": "deputy remove {1} {2}", "send-as": "send-as revoke {1} {2}",
                    "redirect": "sieve deactivate {1}", **dict.fromkeys(RULES, "policy unset {1} {0}")}
        command = commands.get(edge.kind, "alias remove {1} {2} --type {0}")
        if self.cli(command.format(edge.kind, edge.source, identifier(edge.kind, edge.target))):
            target = None if edge.kind in (*RULES, "redirect") else edge.target
            self.model.end(self.model.find(edge.kind, source=edge.source, target=target), "command")
            if edge.kind == "redirect":
                self.cli(f"sieve delete {edge.source} rules")

    # ---- Domains ----

    def domain_add(self, name=None, customer=None):
        """Adds a domain, usually with a user. A removed one goes to any customer, and may get its aliases and groups again."""
        if not name:
            name, customer = self.pick(sorted(self.model.removed & set(self.model.tenures))), self.random.choice([None, "acme", "bank"])
        if self.cli(f"domain add {name}"):
            self.model.domain_add(name)
            if customer and self.cli(f"domain set {name} --customer {customer}"):
                self.model.domain_set(name, customer)
            with contextlib.suppress(NoChoice):
                if self.chance(0.6):
                    self.user_add(name)
                for source in sorted({one.source for one in self.model.edges if re.fullmatch(f"(info|team)@{name}", one.source)}):
                    if self.chance(0.7):
                        self.mapping(source)

    def domain_remove(self):
        name = self.pick(self.model.domains if len(self.model.domains) > 2 else [])
        answer = self.sweeping(f"domain remove {name} --with-users --yes --force", only_rights=True)
        self.check_holds(self.model.users(name), answer)
        if answer:
            self.model.domain_remove(name)

    def domain_set(self):
        model, is_forced, has_option = self.model, self.chance(0.75), self.is_present
        is_same_owner = not has_option or self.chance(0.6)
        if self.moves and self.moves[-1][0] in model.domains and self.moves[-1][1] not in model.domains and self.chance(0.4):
            name, customer = self.moves.pop()  # undoes the latest change
        else:
            name = self.pick(model.domains)
            customer = self.pick(one for one in (None, "acme", "bank") if one != model.domains[name].customer)
        former, links = model.domains[name].customer, [one for one in model.crossing(name) if one.is_sure and not one.held_by]
        stays = not former or (len(model.peers(name)) == 1 and (is_same_owner or former not in model.named_customers))
        exists = any(one.customer == customer for one in model.domains.values() if customer)
        widens = stays and exists and any(name in one.named for one in model.all_rights())
        may_be_typo = customer and not exists and former and former in model.named_customers and not is_same_owner and model.users(name)
        options = " --force" * is_forced + " --same-owner" * (is_same_owner and has_option)
        line = f"domain set {name} --customer {customer or 'none'}{options}"
        answer = self.sweeping(line, only_rights=True) if former in model.named_customers and not is_same_owner else self.cli(line)
        is_change = former != customer
        self.site.compare("change", self.log[-1], answer, is_forced, is_forced or not (is_change and (links or widens or may_be_typo)))
        if answer and is_change:
            self.moves.append((name, former))
            model.domain_set(name, customer, is_same_owner)

    def admit_new_owners(self):
        while self.model.locked_out:
            account = self.model.locked_out.pop()
            is_accepted = self.site.login(account.name, account.password) == OK
            self.site.compare("login", f"the login of {account.name} after a handover or a restore", is_accepted, False, False)
            self.passwd(account)

    def domain_rename(self):
        old, new = self.pick([self.domain()] if len(self.model.domains) < 5 else []), f"new{next(self.numbers)}.test"
        if self.cli(f"domain rename {old} {new}"):
            self.model.domain_rename(old, new)

    def domain_suspend(self):
        name = self.pick([name for name, one in self.model.domains.items() if one.is_suspended] or self.model.domains)
        domain = self.model.domains[name]
        if self.cli(f"domain {'resume' if domain.is_suspended else 'suspend'} {name}"):
            domain.is_suspended = not domain.is_suspended

    # ---- The queue ----

    def quarantine(self):
        model, tag = self.model, next(self.site.tags)
        address = self.pick(one.source for one in model.find(*MAPPINGS) if one.is_sure) if self.chance(0.7) else self.user().name
        reply = self.site.send(STRANGER, [address], letter(tag), protocol="lmtp")
        self.log.append(f"{tag} for {address} is quarantined -> {reply}")
        if reply.startswith("250"):
            account = model.user(address)
            earlier = [one for one in model.users() if address in one.names]
            self.quarantined.append((reply.split()[-1], tag, address, account, earlier, model.tenure_of(address)))

    def release(self):
        """Prefers mail whose domain has a new tenure."""
        model = self.model
        changed = [one for one in self.quarantined if model.find(source=one[2]) and model.tenure_of(one[2]) != one[5]]
        entry = self.pick(changed or [one for one in self.quarantined if self.chance(0.15)])
        self.quarantined.remove(entry)
        key, tag, address, account, earlier, tenure = entry
        if not self.cli(f"queue release {key}"):
            return
        self.log[-1] += f"({tag} for {address})"
        self.site.collect()
        holders, is_same_tenure = self.site.holders.pop(tag, set()), model.tenure_of(address) == tenure
        names = [one.name for one in ([account] if account else earlier) if one.state != "removed"]
        names += [address] if is_same_tenure and not account else []
        renamed = [] if account else model.successors(address, tenure)
        allowed = {SITE_JOURNAL, DOMAIN_JOURNAL}.union(*(model.possible(name, ignores_bans=True) for name in names + renamed))
        for holder in sorted(holders - allowed - ({address} if not model.peers(address) else set())):
            kind = "queue-tenure" if not is_same_tenure and not account and holder in model.possible(address) else "queue"
            self.report(kind, holder, f"{holder} gets {tag}, which was queued for {address}")
        for holder in sorted(model.required(names[0]) - holders if names and (account or not (earlier or key in self.orphaned)) else []):
            self.report("queue-lost", holder, f"{holder} does not get {tag}, which was queued for {address}")

    def hold(self):
        account = self.pick(filter(self.logs_in, self.model.users()))
        before = set(self.site.queued("deferred"))
        self.site.submit(account.name, SLOW, "to be held", account.password)
        [key] = until(lambda: set(self.site.queued("deferred")) - before)
        self.log.append(f"{account.name} has submitted {key}")
        if self.chance(0.5):
            self.held += [(key, None)] if self.cli(f"queue hold {key}") else []
        elif self.sweeping(f"user lockdown {account.name}"):
            self.model.shut_out(account, "lockdown")
            self.held.append((key, account))

    def lift_hold(self):
        key, _ = self.pick(self.held)
        for caller in [*self.model.tokens.values(), *self.model.users()]:
            if self.model.covered(self.model.rights_of(caller)) - {ALL}:
                if self.request(caller, "POST", f"/mailQueues/outgoing/mails/{key}?action=release"):
                    self.report("hold", key, "a customer has released what the site held")
        self.held = [one for one in self.held if one[0] != key]

    def schedule(self):
        """Schedules a message in another user's name, and takes a second step before it is due. The wait allows only one in a run."""
        model, tag = self.model, next(self.site.tags)
        edge = self.pick(one for one in model.find("send-as", "deputy") if not self.has_scheduled and one.is_sure
                         and (user := model.user(one.target)) and self.logs_in(user) and model.access([one.kind], one.source, user)[0])
        account, sender, self.has_scheduled = model.user(edge.target), edge.source, True
        answer = self.site.send_by_jmap(account.name, sender, [HOME], letter(tag, sender), account.password, HOLDFOR="2")
        self.log.append(f"{account.name} schedules {tag} as {sender} -> {answer.get('sendAt', answer)}")
        self.recent = [account, model.user(sender), edge, edge]
        self.step({"unlink": 6, "lockdown": 1, "leave": 1, "user_remove": 1, "domain_set": 2, "domain_suspend": 1, "passwd": 1})
        is_in_time = time.time() < datetime.datetime.fromisoformat(answer["sendAt"]).timestamp()
        until(lambda: not self.site.queued("scheduled"))
        self.site.collect()
        must, may = (model.is_active(account) and one for one in model.access(("send-as", "deputy"), sender, account))
        self.site.compare("scheduled", f"sending {tag}", HOME in self.site.holders.pop(tag, ()), must, may or not is_in_time)

    # ---- Backups ----

    def backup(self):
        if self.cli(f"backup {(path := self.site.backups / f'backup{next(self.numbers)}')}"):
            self.backups.append((path, self.model.snapshot()))

    def restore(self):
        model, (path, backup) = self.model, self.pick(self.backups)
        changed = [name for name in backup.domains if model.tenures[name] != backup.tenures[name]]
        domain, is_forced = self.pick(changed if changed and self.chance(0.8) else backup.domains), self.chance(0.6)
        user = self.pick(backup.users(domain)).name if self.chance(0.2) else None
        is_allowed = is_forced or not model.has_changed_hands(backup, domain)
        answer = self.cli(f"restore {path} " + (f"--user {user}" if user else f"--domain {domain}") + " --force" * is_forced, despite=[65])
        if not answer:
            return
        model.doubt_marks()
        if was_missing := answer.get("domain_was_missing"):
            model.domain_add(domain)
            model.domains[domain].birth = backup.domains[domain].birth
            model.domains[domain].is_suspended = backup.is_suspended(domain) or model.suspended_removals.get(domain, 0) > backup.clock
        named = model.source_of(backup, user, is_typed=True) if user else None
        for name in [one["user"] for one in answer.get("users", [answer]) if one.get("user_was_missing")]:
            if not is_allowed:
                self.report("restore", name, f"{name} is restored into a domain that has changed hands")
            earlier = named or backup.user(f"{name.partition('@')[0]}@{domain}")  # its domain may have another name now
            if not user and not model.returns_with(model.by_id(earlier).removal.causes, domain):
                self.report("restore", name, f"{name} was removed by itself, and is restored with the domain")
            model.restore_account(earlier, name)
        edges = [one for one in backup.find() if (one.source == named.name and one.kind in ("redirect", *RULES) if user else
                                                  domain in (domain_of(one.source), one.kind == "send-as" and domain_of(one.target)))]
        model.restore_edges(backup, edges, named.id if user else domain, was_missing, is_allowed)

    def restore_site(self):
        """Ends a run on SQLite. The store stays as it is; an earlier release keeps only the revocations, and only on request."""
        path, _ = self.pick(self.backups)
        self.site.server.stop()
        is_restored = self.cli(f"restore {path} --force" + " --keep-revocations" * (not self.is_present))
        self.site.server.address.cache_clear()
        self.site.server.start()
        self.site.host = Client(self.site.server, self.site.host.token)
        if self.is_present:
            self.site.compare("restore", self.log[-1], is_restored, True, True)
            self.site.probe()
        if is_restored:
            self.site.probe_revoked()

    # ---- Dumps ----

    def dump(self):
        path = self.site.backups / f"dump{next(self.numbers)}.yaml"
        path.write_text(self.site.run("dump", "--with-passwords"))
        self.log.append(f"dump --with-passwords > {path}")
        self.dumps.append((path, self.model.snapshot()))

    def apply(self):
        path, dumped = self.pick(self.dumps)
        answer = self.cli(f"apply {path}", despite=range(1, 100))
        self.log += [f"    line {one.get('line')}: {one['message']}" for one in answer.get("warnings", []) + answer.get("errors", [])]
        for change in answer.get("changes", []):
            self.log.append(f"    line {change['line']}: {change['command']}")
            self.record_flags(change)
            if marks := [mark for mark in self.model.marks() if mark.text in change["command"]]:
                marks[0].is_applied = True
                self.model.doubt_marks()  # it may have replaced another
                continue
            kind, reason = self.record(change["operation"], change["arguments"], dumped)
            # A poster who is gone only keeps a group closed, and a user's own copy opens nothing.
            arguments = change["arguments"]
            if reason and not arguments.get("removed") and arguments.get("address", "") != arguments.get("target"):
                self.report(f"apply-{kind}", change["command"], f"`{change['command']}` undoes a {reason}")

    def record(self, operation, arguments, dumped):
        """Records a change that `apply` has made. Returns its kind, and what had ended the thing that it brings back."""
        model, name = self.model, arguments.get("user") or arguments.get("domain")
        reason = "removal" if name in model.removed else ""
        match operation:
            case "domain add":
                model.domain_add(name)
                return "domain", reason
            case "domain set" if "customer" in arguments:
                reason = "customer" if (name, arguments["customer"]) in model.left else ""
                model.domain_set(name, arguments["customer"])
                return "domain", reason
            case "user add":
                model.user_add(name, dumped.user(name).password)
                model.user(name).factor = dumped.user(name).factor and dumped.user(name).factor.lost()
                return "user", reason
            case "domain suspend":
                model.domains[name].is_suspended = True
            case "user suspend":
                model.user_suspend(model.user(name))
            case "user leave":
                model.shut_out(model.user(name), "leave")
            case "alias add" | "send-as grant" | "deputy add" | "policy set" | "poster add":
                fields = {"alias add": "type address target", "send-as grant": "- address user", "deputy add": "- user deputy",
                          "policy set": "key name value", "poster add": "- group who"}[operation].split()
                key = tuple(arguments.get(field, operation.split()[0]) for field in fields)
                earlier = [one for one in model.edges if (one.kind, one.source, one.target) == key]
                authors = [one.author for one in dumped.find(key[0], source=key[1], target=key[2])]
                model.add(*key, author=(authors or ["site"])[0], is_sure=len(authors) == 1 and bool(key[0] in RULES or key[2] == HOME
                                                                                                    or model.user(key[2])))
                if key[0] == "poster":
                    model.add("poster", key[1], NOBODY)
                if not earlier or not earlier[-1].is_sure:
                    return "link", ""
                return "link", earlier[-1].ended or min(earlier[-1].held_by.values(), default="")
        return "", ""

    def apply_elsewhere(self):
        """Applies a dump to an empty site on SQLite, and probes that site."""
        self.dump()
        with contextlib.ExitStack() as stack:
            other = ProbedSite(stack, self.model.dumped(), lambda kind, subject, text: self.report(kind, subject, f"on the copy, {text}"),
                               self.site.server.binary)
            result = other.server.cli("apply", self.dumps[-1][0], check=False)
            self.log.append(f"apply on an empty site -> {result.returncode}")
            if result.returncode:
                self.report("copy-refused", "", f"an empty site refuses the dump: {result.stderr.decode().strip()}")
            else:
                other.probe()


class NoChoice(Exception):
    """The site has nothing that the step could act on."""
