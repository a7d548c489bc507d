# SPDX-License-Identifier: Apache-2.0
"""Who may reach what on a site whose domains are all isolated. The rules come from the manual, and the model never asks the server.

It records the commands that have succeeded. Where the manual leaves the result open, a fact is not `is_sure`: it then allows access or
mail, but does not require it. What has ended stays in the model with its reason, which gives a violation its kind."""

import copy
import dataclasses

ALL = "all"
MAPPINGS = ("alias", "group")
RULES = ("journal", "outside-forwarding")
ACCESS = ("share", "deputy", "send-as")
NOBODY = "removed"  # the poster that keeps a group closed
# The marks that end with a lockdown or a leave, and those that a lockdown holds. The others stay.
CREDENTIALS, HELD = ("tokens", "push", "support_grants"), ("sender", "identities", "auto_replies")
# The names that `user review` has for edges and marks, where they differ.
REVIEWED_AS = {"forward": "forwards", "redirect": "scripts", "share": "shares", "auto_replies": "vacation"}


def domain_of(name):
    return name.rpartition("@")[2]


@dataclasses.dataclass
class Domain:
    birth: int  # differs for each `domain add` of the name
    customer: str | None = None
    is_suspended: bool = False
    had_addresses: bool = False
    is_renamed: bool = False


@dataclasses.dataclass(eq=False)
class Rights:
    """Those of a token or a role. `named` has the domains that they were made for, or is {ALL}. It is empty once they are revoked."""

    role: str
    named: set
    is_sure: bool = True
    secret: str = ""
    first: set | None = None  # the domains that they covered when they were made


@dataclasses.dataclass(eq=False)
class Factor:
    """An authenticator app. After a restore or `apply` it is lost: the password alone is refused, and no code works."""

    secret: str
    codes: list  # the unused recovery codes
    is_held: bool = False
    has_codes: bool = True
    is_lost: bool = False
    tries: int = 0  # of the app's codes
    is_used: bool = False  # the next code of the app needs a wait
    probed: tuple = ()

    def lost(self):
        return dataclasses.replace(self, codes=list(self.codes), is_lost=True, probed=())


@dataclasses.dataclass(eq=False)
class Account:
    id: int
    name: str
    password: str
    state: str = "active"  # or suspended, closed, removed
    rights: Rights | None = None
    names: dict = dataclasses.field(default_factory=dict)  # each earlier name, and whether `domain rename` has replaced it
    secrets: dict = dataclasses.field(default_factory=dict)  # each other password: True if valid, False if ended, None if open
    sessions: dict = dataclasses.field(default_factory=dict)  # each session of the console, and whether it may be valid
    marks: list = dataclasses.field(default_factory=list)
    lockdowns: int = 0
    needs_password: bool = False  # since a lockdown
    factor: Factor | None = None
    removal: "Removal | None" = None  # the last one

    def accepts(self, secret):
        return secret == self.password or self.secrets.get(secret, False) is not False

    def acting(self, kind):
        return [one for one in self.marks if one.kind == kind and not one.ended and not one.held_by]


@dataclasses.dataclass
class Removal:
    time: int
    state: str  # of the account before it
    causes: set  # as of an Edge


@dataclasses.dataclass(eq=False)
class Mark:
    """A record of an account that does not affect the other probes. It shows as `text`, which is unique unless the record is a flag."""

    kind: str  # of records.def
    text: str
    is_sure: bool = True
    is_applied: bool = False  # a file has stored it again, for whoever had the name
    ended: str = ""
    held_by: dict = dataclasses.field(default_factory=dict)  # as of an Edge
    secret: str = ""
    party: Account | None = None  # the administrator of a support grant

    @property
    def is_of_address(self):
        """It is for a subaddress, which a rename leaves behind."""
        return self.kind in ("route", "aliases")


@dataclasses.dataclass(eq=False)
class Edge:
    """A mapping, forward, redirect, poster or rule of `source`, or the access of `target` to `source`."""

    kind: str
    source: str
    target: str
    author: str = "site"
    is_sure: bool = True
    ended: str = ""  # by command, removal, customer, leave or lockdown
    is_in_restore: bool = False  # a restore has had the chance to bring it back
    since: int = 0
    account: int | None = None  # the one that a redirect was stored for
    held_by: dict = dataclasses.field(default_factory=dict)  # the ids of the accounts that need a review first, each with the reason
    causes: set = dataclasses.field(default_factory=set)  # the account id and the domain with whose removal it has ended
    birth: int = 0  # the same in a backup


@dataclasses.dataclass(eq=False)
class Link:
    secret: str
    account: Account
    maker: Rights | Account | None
    role: tuple
    ended: str = ""
    is_sure: bool = True


class Model:
    def __init__(self):
        self.clock = 0
        self.has_sweep = True  # without it, what a lockdown would remove is held
        self.domains, self.tenures = {}, {}  # by name; a tenure is the time of its start
        self.accounts, self.edges, self.tokens, self.links = [], [], {}, []
        self.removed = set()  # names of users and domains
        self.left = set()  # (domain, customer)
        self.locked_out = []  # the accounts whose password a handover or a restore has just ended
        self.named_customers = {"acme", "bank"}  # the others are implied by a rename
        self.causes = set()  # what the present step removes
        self.suspended_removals = {}  # by domain, when it was last removed while it was suspended
        self.renames = []  # (old domain, new domain, tenure), oldest first

    def tick(self):
        self.clock += 1
        return self.clock

    # ---- Questions ----

    def users(self, domain=None):
        return [one for one in self.accounts if one.state != "removed" and domain in (None, domain_of(one.name))]

    def user(self, name):
        return next((one for one in self.users() if one.name == name), None)

    def find(self, *kinds, source=None, target=None):
        return [one for one in self.edges if not one.ended and (not kinds or one.kind in kinds) and source in (None, one.source)
                and target in (None, one.target)]

    def acting(self, *kinds, **ends):
        return [one for one in self.find(*kinds, **ends) if not one.held_by]

    def marks(self):
        return [mark for one in self.accounts for mark in one.marks]

    def peers(self, name):
        """Returns the domains of the customer of an address or a domain, or none if it is outside the site."""
        if (domain := self.domains.get(domain_of(name))) is None:
            return set()
        return {key for key, one in self.domains.items() if one is domain or (one.customer and one.customer == domain.customer)}

    def is_inside(self, source, target):
        return domain_of(target) in self.peers(source)

    def is_suspended(self, name):
        return domain_of(name) in self.domains and self.domains[domain_of(name)].is_suspended

    def is_active(self, account):
        return account.state == "active" and not self.is_suspended(account.name)

    def covered(self, rights):
        return set() if not rights else {ALL} if ALL in rights.named else set().union(*map(self.peers, rights.named))

    def rights_of(self, caller):
        return caller if isinstance(caller, Rights) else caller.rights if self.is_active(caller) else None

    def may_manage(self, caller, name):
        covered = self.covered(self.rights_of(caller))
        return ALL in covered or (domain_of(name) in covered and not self.is_suspended(name))

    def may_invite(self, caller, account):
        if caller is None or not self.may_manage(caller, account.name):
            return caller is None
        own, theirs, needed = self.rights_of(caller), account.rights, self.covered(account.rights)
        if not needed or not theirs.is_sure:
            return True
        if theirs.role == "administrator" and (own.role != theirs.role or (ALL in needed and isinstance(caller, Rights))):
            return False
        return ALL in own.named or needed <= self.covered(own)

    def role_of(self, account):
        covered = self.covered(account.rights)
        return (account.rights.role, set(account.rights.named), covered) if covered else (None, set(), set())

    def tenure_of(self, name):
        return domain_of(name), self.tenures.get(domain_of(name))

    def successors(self, address, tenure):
        """Returns the addresses that still mean what ADDRESS meant in TENURE: itself, and its names in renamed domains."""
        names = [address]
        for old, new, start in self.renames:
            names += [one.replace(old, new) for one in names if domain_of(one) == old and start == tenure[1]]
        return [one for one in names if self.tenure_of(one)[1] == tenure[1]]

    def objection(self, link):
        """Returns why LINK must not work now, if there is a reason. A link that has once been in doubt need not work again."""
        role, named, covered = self.role_of(link.account)
        is_same_role = role == link.role[0] and (named == link.role[1] or covered == link.role[2])
        reasons = {"ended": link.account.state != "active", "role": not is_same_role,
                   "maker": not self.may_invite(link.maker, link.account)}
        reason = link.ended or next((key for key, holds in reasons.items() if holds), "")
        link.is_sure &= not reason and (role, named, covered) == link.role and self.is_active(link.account)
        return reason

    def resolves_to(self, name, account, seen=()):
        return name == account.name or (name not in seen and any(
            self.resolves_to(one.target, account, (*seen, name)) for one in self.find(*MAPPINGS, source=name)))

    def access(self, kinds, owner, account):
        """Returns whether ACCOUNT must have, and whether it may have, one of these kinds of access to the address OWNER."""
        edges = [one for one in self.acting(*kinds, source=owner) if self.resolves_to(one.target, account)]
        is_inside, holder = self.is_inside(owner, account.name), self.user(owner)
        is_sure = holder and self.is_active(holder) and any(one.is_sure and one.target == account.name for one in edges)
        return bool(is_inside and is_sure), is_inside and (bool(edges) or ("send-as" in kinds and self.resolves_to(owner, account)))

    def posting(self, group, account):
        """Returns whether ACCOUNT must be, and whether it may be, allowed to write to a group that has posters."""
        posters = self.find("poster", source=group)
        own = [one for one in posters if one.target == account.name]
        members = [one.target for one in self.find(*MAPPINGS, source=group) if one.is_sure and self.user(one.target)]
        must = any(one.is_sure for one in own) and any(name in self.required(name) for name in members)
        return must and self.is_inside(group, account.name), bool(own) or not any(one.is_sure for one in posters)

    def support(self, mark, account):
        """Returns whether the administrator of a grant must be, and whether they may be, able to log in as ACCOUNT."""
        may = not mark.ended and self.is_active(account) and self.may_manage(mark.party, account.name)
        return may and mark.is_sure and mark.party.rights.is_sure and not mark.party.factor, may and not mark.party.factor

    def bans(self, account):
        return [one for name in (account.name, domain_of(account.name)) for one in self.find("outside-forwarding", source=name)]

    def is_stale(self, edge):
        """Tells whether a redirect or a customer's journal has stopped working, although it is still stored."""
        has_new_tenure = any(self.tenures.get(domain_of(name), 0) > edge.since for name in (edge.source, edge.target))
        if edge.kind == "journal":
            is_apart = edge.author == "customer" and edge.target != "none" and not self.is_inside(edge.source, edge.target)
            return is_apart and (has_new_tenure or not edge.is_in_restore)  # it may come back with its whole domain
        if edge.kind != "redirect" or edge.account is None:
            return False
        return getattr(self.user(edge.target), "id", None) != edge.account or (
            has_new_tenure and not self.is_inside(edge.source, edge.target))

    def possible(self, address, extra=lambda edge: False, ignores_bans=False):
        """Returns the users and outside addresses that may get the mail for ADDRESS. The EXTRA edges count although they have ended."""
        edges = [one for one in self.edges if extra(one) or not (one.ended or one.held_by or self.is_stale(one))]
        found, seen, pending = set(), set(), [(address, False)]
        while pending:
            name, is_copy = hop = pending.pop()
            if hop in seen:
                continue
            seen.add(hop)
            if not is_copy and any(one.is_sure for one in self.find("poster", source=name)):  # posters do not restrict a journal copy
                pending += [(one.target, True) for one in edges if one.kind == "journal" and one.source in (ALL, domain_of(name))]
                continue
            account = self.user(name)
            if not self.peers(name) or (account and account.state != "closed"):
                found.add(name)
            is_banned = account and (account.state != "active" or any(one.is_sure for one in self.bans(account)))
            is_confined = not ignores_bans and (is_banned or self.is_suspended(name))
            for edge in edges:
                if edge.kind == "journal" and edge.source in (ALL, domain_of(name)) and edge.target != "none":
                    pending.append((edge.target, True))
                elif edge.source == name and edge.kind in (("forward", "redirect") if account else MAPPINGS):
                    pending += [(edge.target, is_copy)] if self.is_inside(name, edge.target) or not is_confined else []
        return found

    def required(self, name, seen=()):
        """Returns the users and outside addresses that must get the mail for NAME, apart from journals."""
        account, forwards = self.user(name), self.acting("forward", source=name)
        if not self.peers(name):
            return {name}
        if name in seen or (account and account.state == "closed") or self.find("poster", source=name):
            return set()
        if self.is_suspended(name) or (account and (account.state != "active" or self.bans(account))):
            is_stopped = account and (not self.is_active(account) or any(one.is_sure for one in self.bans(account)))
            is_kept = not forwards or (is_stopped and not any(self.is_inside(name, one.target) for one in forwards))
            return {name} if account and is_kept else set()
        edges = forwards or self.acting(*(["redirect"] if account else MAPPINGS), source=name)
        found = [self.required(one.target, (*seen, name)) for one in edges if one.is_sure and not self.is_stale(one)]
        return set().union(*found, [name] if account and not forwards else [])

    def journals(self, address):
        """Returns the authors of the journals that must get the accepted mail for ADDRESS, by recipient. No customer weakens the site's."""
        own = self.find("journal", source=domain_of(address))
        rules = own if any(one.author == "site" for one in own) else own + self.find("journal", source=ALL)
        rules = [one for one in rules if one.is_sure and one.target != "none" and not self.is_stale(one)]
        return {one.target: one.author for one in rules if one.target in self.required(one.target)}

    def has_orphaned_journal(self, address):
        """Without the sweep, the site's setting for a domain outlasts its user. It replaces that for `all`, and its copies are held."""
        wanted = "journal", domain_of(address), "site", "removal"
        return not self.has_sweep and any((one.kind, one.source, one.author, one.ended) == wanted for one in self.edges)

    # ---- Mappings and rules ----

    def end(self, edges, reason):
        for edge in edges:
            edge.ended, edge.causes = reason, set(self.causes)

    def doubt(self, things):
        for one in things:
            one.is_sure = False

    def end_with_targets(self):
        """A reference ends with the user, alias or group that it names, and an alias or a group with its last target."""
        edges = [one for one in self.find(*MAPPINGS, "forward") if self.peers(one.target) and not self.user(one.target)]
        ended = [one for one in edges if not self.find(*MAPPINGS, source=one.target)]
        unsure = [one for one in edges if one.is_sure and not any(step.is_sure for step in self.find(*MAPPINGS, source=one.target))]
        self.end(ended, "removal")
        self.doubt(unsure)
        if ended or unsure:
            self.end_with_targets()

    def settle(self):
        """Records what follows from a step. The posters and rights of a group end with it, and a support grant needs its role."""
        self.end_with_targets()
        for edge in self.find("poster", *ACCESS):
            if (group := edge.source if edge.kind == "poster" else edge.target).startswith("team@"):
                members = self.find(*MAPPINGS, source=group)
                self.end([] if members else [edge], "replacement")
                edge.is_sure &= any(one.is_sure for one in members)
        for account in self.users():
            for mark in account.acting("support_grants"):
                mark.is_sure &= bool(self.covered(mark.party.rights) & {ALL, domain_of(account.name)})
                self.end([] if mark.party.rights else [mark], "command")
        self.causes = set()

    def doubt_marks(self):
        self.doubt([one for one in self.marks() if one.kind != "holds"])

    def add(self, kind, source, target, author="site", is_sure=True):
        if kind in (*RULES, "redirect") and is_sure:
            self.end(self.find(kind, source=source), "replacement")
        self.edges = [one for one in self.edges if (one.kind, one.source, one.target) != (kind, source, target)]
        account = getattr(self.user(target), "id", None)
        self.edges.append(Edge(kind, source, target, author, is_sure, since=self.tick(), account=account, birth=self.clock))
        if kind in MAPPINGS:
            self.domains[domain_of(source)].had_addresses = True
            for one in self.accounts:  # only the alias that the rename made must be a login name
                if source in one.names:
                    one.names[source] = False

    # ---- Users ----

    def user_add(self, name, password):
        self.accounts.append(Account(self.tick(), name, password))
        self.domains[domain_of(name)].had_addresses = True
        self.removed.discard(name)

    def end_sessions(self, account):
        account.sessions = dict.fromkeys(account.sessions, False)
        self.end([one for one in self.links if one.account is account], "ended")

    def user_passwd(self, account, password):
        account.secrets = dict.fromkeys([*account.secrets, account.password], False)
        account.password, account.needs_password = password, False
        self.end(account.acting("tokens"), "command")
        self.doubt(account.acting("push"))  # it ends with the credential that made it, but not at once
        self.end_sessions(account)

    def invite(self, secret, account, maker):
        self.end([one for one in self.links if one.account is account and not one.ended], "replaced")
        self.links.append(Link(secret, account, maker, self.role_of(account)))

    def user_suspend(self, account):
        account.state = "closed" if account.state == "closed" else "suspended"

    def end_credentials(self, account, reason):
        account.rights, account.secrets = None, dict.fromkeys(account.secrets, False)
        self.end_sessions(account)
        self.end([one for one in account.marks if one.kind in CREDENTIALS] + [one for one in self.marks() if one.party is account], reason)

    def begin_epoch(self, account, reason):
        """Records what a lockdown and a handover have in common."""
        self.end_credentials(account, reason)
        account.lockdowns += 1
        edges = self.find("forward", "redirect", *ACCESS, source=account.name) + self.find("send-as", "deputy", target=account.name)
        for one in edges + [one for one in account.marks if one.kind in HELD]:
            one.held_by[account.id] = reason
        if account.factor:
            account.factor.is_held, account.factor.has_codes = True, False

    def review(self, account, kind):
        for one in self.edges + account.marks:
            if kind in (ALL, REVIEWED_AS.get(one.kind, one.kind)):
                one.held_by.pop(account.id, None)
        if account.factor and kind in (ALL, "second_factor"):
            account.factor.is_held = False

    def shut_out(self, account, reason):
        """Records a lockdown, a leave or a removal."""
        name = account.name
        swept = self.find("forward", "redirect", source=name) + self.find("send-as", "deputy", target=name)
        if reason == "lockdown":
            self.begin_epoch(account, reason)
            account.needs_password = True
            swept += [one for one in account.marks if one.kind in ("identities", "auto_replies")]
            self.end(swept if self.has_sweep else [], reason)
            self.user_suspend(account)
            return
        if reason == "removal":
            self.causes = {account.id} | {one for one in self.causes if isinstance(one, str)}
            account.removal = Removal(self.tick(), account.state, self.causes)
        self.end_credentials(account, reason)
        self.end(swept, reason)
        leading = [one for one in self.find() if self.resolves_to(one.target, account) and (one.kind, reason) != ("alias", "leave")]
        if reason == "removal":
            self.end(self.find(source=name) + self.find(*MAPPINGS, "forward", "share", "journal", "poster", target=name), reason)
            self.removed.add(name)
        self.doubt([one for one in leading if not one.ended])
        self.doubt(self.find(*ACCESS, source=name) + [one for one in account.marks if one.kind != "holds"])
        account.state = {"leave": "closed", "removal": "removed"}[reason]

    def user_resume(self, account):
        """A leaver loses their forward, their colleagues' forwards, and each group that has another member."""
        if account.state == "closed":
            leading = [one for one in self.find("group", "forward") if self.resolves_to(one.target, account)]
            self.doubt(leading)
            self.end(self.find("forward", source=account.name), "command")
            for edge in [one for one in leading if one.target == account.name]:
                others = [one for one in self.find(*MAPPINGS, source=edge.source) if not self.resolves_to(one.target, account)]
                is_colleagues = edge.kind == "forward" and getattr(self.user(edge.source), "state", "closed") != "closed"
                self.end([edge] if is_colleagues or any(one.is_sure for one in others) else [], "command")
        account.state = "active"

    def user_rename(self, account, name, with_domain=False):
        for edge in self.find("redirect", source=account.name) + self.find("redirect", target=account.name):
            edge.since = edge.since if self.is_stale(edge) else self.tick()  # the tenure of the new domain does not concern it
        self.doubt([one for one in account.marks if one.is_of_address])
        old, account.name = account.name, name
        self.end(self.find("alias", source=name), "replacement")
        self.retarget(old, name)
        for edge in self.find(source=old):
            edge.source = name
        self.add("alias", old, name)
        account.names[old] = with_domain
        self.domains[domain_of(name)].had_addresses = True
        self.removed.discard(name)
        self.doubt([one for one in self.links if account in (one.account, one.maker)])

    def retarget(self, old, new):
        for edge in self.find(target=old):
            edge.target = new

    # ---- Domains ----

    def all_rights(self):
        return [*self.tokens.values(), *(one.rights for one in self.users() if one.rights)]

    def begin_tenure(self, name):
        """The names that a rename has left in the domain, or from it, need not log in any more."""
        self.tenures[name] = self.tick()
        for account in self.accounts:
            account.names |= {old: False for old in account.names if name in (domain_of(old), domain_of(account.name))}

    def domain_add(self, name):
        self.domains[name] = Domain(self.tick())
        self.tenures[name] = self.tick()
        self.removed.discard(name)
        self.doubt([one for one in self.find() if domain_of(one.target) == name])

    def domain_remove(self, name):
        self.causes = {name}
        self.suspended_removals |= {name: self.tick()} if self.is_suspended(name) else {}
        self.end([one for one in self.find() if domain_of(one.source) == name], "removal")
        for account in self.users(name):
            self.shut_out(account, "removal")
        self.end([one for one in self.find(*MAPPINGS, "forward") if domain_of(one.target) == name], "removal")
        self.doubt([one for one in self.find() if domain_of(one.target) == name])
        for rights in self.all_rights():
            rights.is_sure &= not (name in rights.named and any(name == new for _, new, _ in self.renames))  # they may name only the last
            rights.named.discard(name)
        del self.domains[name]
        self.begin_tenure(name)
        self.removed.add(name)

    def crossing(self, name):
        """Returns the edges between a domain and the other domains of its customer."""
        others = self.peers(name) - {name}
        return [one for one in self.find() if name in (ends := {domain_of(one.source), domain_of(one.target)}) and ends & others]

    def hand_over(self, name, customer):
        """Records what a new owner must confirm."""
        kept = {key for key, one in self.domains.items() if customer and one.customer == customer} | {name}
        self.end([one for one in self.find(*MAPPINGS) if domain_of(one.source) == name and domain_of(one.target) not in kept], "customer")
        for account in self.users(name):
            self.begin_epoch(account, "customer")
            self.locked_out.append(account)
        self.end_with_targets()

    def domain_set(self, name, customer, is_same_owner=False):
        domain, former, links = self.domains[name], self.peers(name) - {name}, self.crossing(name)
        has_new_owner = not is_same_owner and domain.customer is not None and domain.customer in self.named_customers
        self.named_customers.add(customer)
        if domain.customer == customer:
            return
        is_joining = any(one.customer == customer for one in self.domains.values() if customer)
        is_leaving = bool(former or has_new_owner)
        if is_leaving:
            for account in self.users(name):
                if account.rights:
                    account.rights.named -= former
            new_names = {new for _, new, _ in self.renames}
            is_renamed_twice = any(new == name and old in new_names for old, new, _ in self.renames)
            for rights in self.all_rights():
                rights.is_sure &= not (is_renamed_twice and name in rights.named)  # they may have passed from the first name to the last
                rights.named.discard(name)
        self.end([one for one in links if one.kind != "redirect"], "customer")
        self.doubt([one for one in links if not one.ended and one.kind not in (*MAPPINGS, "forward")])
        if is_leaving or (is_joining and domain.had_addresses):
            self.begin_tenure(name)
            self.doubt([mark for one in self.users(name) for mark in one.marks if mark.is_of_address or mark.kind in CREDENTIALS])
            self.end([one for one in self.links if domain_of(one.account.name) == name and not one.ended], "tenure")
            self.doubt([one for one in self.find(*RULES, source=name) if one.author != "site"])
            redirects = [one for one in self.find("redirect") if one.account]
            self.doubt([one for one in redirects if (domain_of(one.source) == name) != (domain_of(one.target) == name)])
            for account in self.users(name):
                account.secrets = {secret: is_valid and None for secret, is_valid in account.secrets.items()}
        self.doubt([one for one in self.links if domain_of(one.account.name) == name])
        if has_new_owner:
            self.hand_over(name, customer)
        self.left = (self.left | {(name, domain.customer)}) - {(name, customer)}
        domain.customer, domain.is_renamed = customer, domain.is_renamed and not former

    def domain_rename(self, old, new):
        self.domain_add(new)
        domain, self.tenures[new] = self.domains[old], self.tenures[old]
        domain.customer, domain.is_renamed = domain.customer or new, True
        self.renames.append((old, new, self.tenures[old]))
        self.domains[new] = dataclasses.replace(self.domains[new], customer=domain.customer, is_suspended=domain.is_suspended)
        for name in sorted({one.source for one in self.find(*MAPPINGS) if domain_of(one.source) == old}):
            moved, edges = name.replace(old, new), self.find(*MAPPINGS, source=name)
            stays = [] if any(one.is_sure for one in edges) else self.find(target=name)  # the address may not exist any more
            stays = [dataclasses.replace(one, is_sure=False) for one in stays]
            self.retarget(name, moved)
            self.edges += stays
            for edge in edges + self.find("poster", source=name):
                edge.source = moved
            self.add("alias", name, moved, is_sure=any(one.is_sure for one in edges))
        for account in self.users(old):
            self.user_rename(account, account.name.replace(old, new), with_domain=True)
        for edge in self.find():
            if domain_of(edge.target) == old:  # an address that does not exist
                self.edges.append(dataclasses.replace(edge, target=edge.target.replace(old, new), is_sure=False))
        self.edges += [dataclasses.replace(one, source=new) for one in self.find(*RULES, source=old)]
        self.domains[new].had_addresses = domain.had_addresses
        for domains in [one.named for one in self.all_rights()] + [part for one in self.links for part in one.role[1:]]:
            domains |= {new} if old in domains else set()

    # ---- Backups and dumps ----

    def snapshot(self):
        return copy.deepcopy(self)

    def by_id(self, account):
        return next(one for one in self.accounts if one.id == account.id)

    def has_changed_hands(self, backup, name):
        now, then = self.domains.get(name), backup.domains[name]
        if not now or self.tenures[name] == backup.tenures[name]:
            return False
        if now.customer and (now.birth == then.birth or now.customer != then.customer):
            return now.customer != then.customer
        return any(one.id > backup.clock for one in self.users(name))  # it stands alone or was added again, and nothing shows for whom

    def held_since(self, thing, accounts):
        """Returns who holds a THING that a restore adds. It and its ACCOUNTS are those of the backup."""
        return thing.held_by | {one.id: "lockdown" for one in accounts if one and self.by_id(one).lockdowns > one.lockdowns}

    def returns_with(self, causes, named):
        """Tells whether what has ended with CAUSES comes back when a restore names this account id or domain."""
        names = {named}
        for old, new, _ in self.renames:
            names |= {old, new} if names & {old, new} else set()
        return bool(names & causes)

    def source_of(self, backup, address, is_typed):
        """Returns the account of BACKUP that a restore means by ADDRESS. One that IS_TYPED means its last holder, if BACKUP has it."""
        holders = [one for one in self.accounts if one.name == address and one.state == "removed" and is_typed]
        last = max(holders, key=lambda one: one.removal.time, default=None)
        return next((one for one in backup.users() if last and one.id == last.id), None) or backup.user(address)

    def is_revoked(self, edge, source, target, named):
        """Tells whether EDGE of a backup has been removed since, other than with the account id or the domain NAMED."""
        same = [one for one in self.edges
                if one.kind == edge.kind and (one.birth == edge.birth or (one.source, one.target) == (source, target))]
        return bool(same) and all(one.ended and (one.is_sure or one.ended == "command") and not self.returns_with(one.causes, named)
                                  and (one.ended != "replacement" or one.kind in (*RULES, "redirect")) for one in same)

    def restore_account(self, earlier, name):
        """The password of the backup opens the account only if it did so until the removal, without any new restriction."""
        account = self.by_id(earlier)
        state = account.removal.state
        is_restricted = bool((state not in ("active", earlier.state) and earlier.state != "closed")
                             or (account.factor and not earlier.factor)
                             or (account.acting("login_limits") and not earlier.acting("login_limits")))
        if account.lockdowns == earlier.lockdowns and (is_restricted or account.password != earlier.password):
            self.locked_out.append(account)
        self.end(account.acting("login_limits"), "removal")
        if account.password != earlier.password:
            self.user_passwd(account, earlier.password)
        account.secrets.pop(account.password, None)
        account.names[account.name] = False
        account.needs_password = earlier.needs_password or account.lockdowns > earlier.lockdowns
        account.name, account.state, account.factor = name, earlier.state, earlier.factor and earlier.factor.lost()
        for mark, then in zip(account.marks, earlier.marks, strict=False):
            if mark.kind in (*HELD, "login_limits"):
                mark.ended, mark.held_by = then.ended, self.held_since(then, [earlier]) if mark.kind in HELD else {}
        account.state = "closed" if state == "closed" else account.state
        if account.needs_password or is_restricted:
            self.user_suspend(account)
        for edge in self.find("redirect"):
            edge.target = name if edge.account == account.id else edge.target
        self.domains[domain_of(name)].had_addresses = True
        self.removed.discard(name)

    def restore_edges(self, backup, edges, named, was_missing, is_allowed):
        """Records that a restore may have brought back these EDGES of BACKUP."""
        def present(name):
            return self.by_id(backup.user(name)).name if backup.user(name) else name

        for edge in edges:
            source = present(edge.source)
            for target in sorted({present(edge.target), edge.target} if edge.kind == "redirect" else {present(edge.target)}):
                if edge.kind == "deputy" or not self.peers(source) or self.find(edge.kind, source=source, target=target):
                    continue
                if self.is_revoked(edge, source, target, named):
                    continue
                is_parted = backup.is_inside(edge.source, edge.target) and self.peers(target) and not self.is_inside(source, target)
                if is_allowed and (was_missing or not is_parted):
                    holders = {"send-as": [edge.source, edge.target], **dict.fromkeys(("forward", "redirect", "share"), [edge.source])}
                    self.edges.append(Edge(edge.kind, source, target, edge.author, is_sure=False, is_in_restore=True, since=self.tick(),
                                           birth=edge.birth, held_by=self.held_since(edge, map(backup.user, holders.get(edge.kind, [])))))
                    self.domains[domain_of(source)].had_addresses |= edge.kind in MAPPINGS
                else:
                    self.edges.append(Edge(edge.kind, source, target, is_sure=False, ended="customer", is_in_restore=True))

    def dumped(self):
        """Returns the model of an empty site to which this one's dump is applied."""
        other = self.snapshot()
        other.tokens, other.links, other.accounts = {}, [], other.users()
        other.doubt(other.marks())
        other.end([one for one in other.marks() if one.kind in CREDENTIALS], "command")
        other.edges = [one for one in other.acting() if one.kind not in ("share", "redirect") and one.author != "user"]
        for account in other.accounts:
            account.rights, account.secrets, account.sessions, account.names = None, {}, {}, dict.fromkeys(account.names, False)
            account.factor = account.factor and account.factor.lost()
        return other
