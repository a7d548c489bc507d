# SPDX-License-Identifier: Apache-2.0
"""Judges what IMAP clients of one mailbox were told, wherever and whenever they looked: the promises of src/mailbox/deferred/allot.h.

A Look is one SELECT and FETCH of all, or what a session that lasts has to believe after a NOOP, by all the EXISTS, EXPUNGE and FETCH that it was
sent. A Deed is an attempt to delete a message, or to give it a flag that nobody takes away. `acknowledged` are the tokens of messages that
somebody was told are stored.

A Copy is an attempt to COPY or MOVE one message. Copies share the token of their source, so a token can have several UIDs in one mailbox. The
checker takes the user's view: each UID in a COPYUID is new, and it stays until a client asks to remove exactly that UID."""

import bisect
import collections
import dataclasses
import math

INBOX = "INBOX"
DELETE = "delete"
MOVE = "move"
FLAG = b"\\Flagged"
RECENT = b"\\Recent"


@dataclasses.dataclass(frozen=True)
class Look:
    node: str
    datacenter: str
    started: float
    ended: float
    uid_next: int
    highest_modseq: int
    tokens: dict  # UID -> token, but for those that went before it was fetched
    modseqs: dict  # UID -> MODSEQ, of all
    flags: dict  # UID -> set
    uid_validity: int
    session: int = 0  # one that lasts. Its uid_next is behind the last UID that it heard of, its highest_modseq that of its SELECT
    is_of_lwt: bool = False  # that profile gives a MODSEQ before its change is written

    @property
    def state(self):
        return self.tokens, self.modseqs, self.flags


@dataclasses.dataclass
class Deed:
    what: object  # DELETE, MOVE or FLAG
    token: str
    datacenter: str
    acknowledged: float = math.inf  # when
    uid: int = None  # None for POP3, which names no UID: any one message with that token
    mailbox: str = INBOX


@dataclasses.dataclass
class Copy:
    token: str
    source: tuple  # (mailbox, UID)
    target: str
    started: float
    datacenter: str
    uid: int = None  # from COPYUID. Without one the copy may exist, may not, or may have appeared briefly and been taken back


class Messages:
    """Every UID that one mailbox is known to have had, and what clients asked to do with each."""

    def __init__(self, mailbox, shown, deeds, copies):
        """`shown`: dictionaries of UID -> token, from looks and APPENDUIDs."""
        self.mailbox = mailbox
        copies_here = [copy for copy in copies if copy.target == mailbox]
        self.attempts = collections.Counter(copy.token for copy in copies_here)
        self.unreported = collections.Counter(copy.token for copy in copies_here if copy.uid is None)
        self.reported = {copy.uid: copy.token for copy in copies_here if copy.uid is not None}
        sources = {copy.source[1]: copy.token for copy in copies if copy.source[0] == mailbox}
        self.tokens = {uid: token for tokens in (self.reported, sources, *shown) for uid, token in tokens.items()}
        self.uids = collections.defaultdict(list)  # token -> UIDs, ascending
        for uid, token in sorted(self.tokens.items()):
            self.uids[token].append(uid)
        self.deeds = [self.with_uid(deed) for deed in deeds if deed.mailbox == mailbox]
        self.removed = {deed.uid for deed in self.deeds if deed.what != FLAG}
        self.removed_by_token = collections.Counter(deed.token for deed in self.deeds if deed.what != FLAG and deed.uid is None)

    def with_uid(self, deed):
        """Fill in the UID if the token can have only one."""
        if deed.uid is None and not self.attempts[deed.token] and self.uids[deed.token]:
            return dataclasses.replace(deed, uid=self.uids[deed.token][0])
        return deed

    def is_original(self, uid):
        """Return whether it was delivered or appended."""
        return self.mailbox == INBOX and uid == self.uids[self.tokens[uid]][0]

    def is_promised(self, uid):
        return uid in self.reported or self.is_original(uid)

    def may_be_gone(self, uid):
        return uid in self.removed or self.tokens[uid] in self.removed_by_token or not self.is_promised(uid)


def check_names(looks):
    """A UID names one message, for all clients and permanently."""
    token_of = {}
    for look in looks:
        if look.uid_validity != looks[0].uid_validity:
            yield f"UIDVALIDITY was {looks[0].uid_validity} and is {look.uid_validity} at {look.node}"
        for uid, token in look.tokens.items():
            if token_of.setdefault(uid, token) != token:
                yield f"UID {uid} was {token_of[uid]} and is {token} at {look.node}"


def check_extras(messages):
    """Only a COPY or a MOVE gives a token another UID, and each gives it at most one."""
    for token, uids in messages.uids.items():
        if sum(not messages.is_promised(uid) for uid in uids) > messages.unreported[token]:
            yield f"{token} had UIDs {uids} in {messages.mailbox}, after {messages.attempts[token]} copies"


def check_new(mailbox, looks, copies, appended):
    """Each COPYUID names a new UID, which holds the message that was copied."""
    taken = set(appended)
    for copy in (copy for copy in copies if copy.target == mailbox and copy.uid is not None):
        showing = [look for look in looks if copy.uid in look.tokens]
        if copy.uid in taken or copy.source == (mailbox, copy.uid) or any(look.ended < copy.started for look in showing):
            yield f"a copy of {copy.token} got UID {copy.uid} in {mailbox}, which is not new"
        if any(look.tokens[copy.uid] != copy.token for look in showing):
            yield f"a copy of {copy.token} got UID {copy.uid} in {mailbox}, which is another message"
        taken.add(copy.uid)


def check_kept(messages, last):
    """A UID stays until a client asks to remove it. Each POP3 DELE accounts for one UID of its token."""
    for look in last:
        for token, uids in messages.uids.items():
            lost = [uid for uid in uids if uid not in look.tokens and uid not in messages.removed and messages.is_promised(uid)]
            if len(lost) > messages.removed_by_token[token]:
                yield f"{token} lost UIDs {lost} of {messages.mailbox} at {look.node}, and no client removed them"


def check_order(looks, messages):
    """Who is told a UIDNEXT has all messages below it."""
    staying = {uid: token for uid, token in messages.tokens.items() if not messages.may_be_gone(uid)}
    for look in looks:
        for uid in look.tokens:
            if uid >= look.uid_next:
                yield f"{look.node} showed UID {uid}, and UIDNEXT {look.uid_next}"
        for uid, token in staying.items():
            if uid < look.uid_next and uid not in look.tokens:
                yield f"{look.node} was at UIDNEXT {look.uid_next} without UID {uid}, {token}"


def check_changes(looks):
    """Who is told a HIGHESTMODSEQ has all changes up to it."""
    given = collections.defaultdict(set)
    for look in looks:
        for uid, modseq in look.modseqs.items():
            given[uid].add(modseq)
    given = {uid: sorted(modseqs) for uid, modseqs in given.items()}
    for look in looks:
        for uid, modseq in look.modseqs.items():
            known = given[uid][:bisect.bisect_right(given[uid], look.highest_modseq)]
            if known and modseq < known[-1] and not look.is_of_lwt:
                yield f"{look.node} was at HIGHESTMODSEQ {look.highest_modseq}, and UID {uid} at {modseq}, not {known[-1]}"


def check_time(looks):
    """In one datacenter nothing is taken back."""
    for datacenter in {look.datacenter for look in looks}:
        by_end = sorted((look for look in looks if look.datacenter == datacenter), key=lambda look: look.ended)
        ends = [look.ended for look in by_end]
        highest = [(0, 0)]
        for look in by_end:
            highest.append((max(highest[-1][0], look.uid_next), max(highest[-1][1], look.highest_modseq)))
        for look in by_end:
            uid_next, modseq = highest[bisect.bisect_left(ends, look.started)]
            if look.uid_next < uid_next or look.highest_modseq < modseq:
                yield (f"{look.node} told UIDNEXT {look.uid_next} and HIGHESTMODSEQ {look.highest_modseq} after {uid_next} "
                       f"and {modseq}")  # fmt: skip


def check_returns(looks):
    """What a node, or a session, has shown to be gone it never shows again."""
    before = {}
    for look in sorted(looks, key=lambda look: look.started):
        last = before.get((look.node, look.session))
        if last is not None and last.ended <= look.started:
            for uid in look.modseqs.keys() - last.modseqs.keys():
                if uid < last.uid_next:
                    yield f"UID {uid} was gone and is back at {look.node}"
        before[look.node, look.session] = look


def check_deeds(looks, messages, last):
    """What was acknowledged holds in its datacenter from then on, and in the end everywhere. But who finds the work of another half done
    may leave it to him: so a deletion counts when all who tried were told yes, and a flag where nobody tried to delete."""
    attempts = collections.defaultdict(list)
    for deed in messages.deeds:
        attempts[FLAG if deed.what == FLAG else DELETE, deed.uid, deed.token].append(deed)
    for (what, uid, token), tried in attempts.items():
        since = max(deed.acknowledged for deed in tried + attempts.get((what, None, token), []))
        if since == math.inf or (what == FLAG and uid in messages.tokens and messages.may_be_gone(uid)):
            continue
        where = {deed.datacenter for deed in tried}
        later = [look for look in looks if not look.session and look.started > since and {look.datacenter} == where]
        for look in later + last:
            if uid in look.flags and what == DELETE:
                yield f"{token} was deleted, and {look.node} shows it"
            elif uid in look.flags and FLAG not in look.flags[uid]:
                yield f"{token} was flagged, and is not at {look.node}"
    flagged = {deed.token for deed in messages.deeds if deed.what == FLAG}
    for look in looks:
        for uid, token in look.tokens.items():
            is_inherited = token in flagged and not messages.is_original(uid)
            if FLAG in look.flags.get(uid, ()) and (FLAG, uid, token) not in attempts and not is_inherited:
                yield f"nobody flagged {token}, and it is at {look.node}"


def check_end(kept, last):
    for look in last:
        for token in sorted(kept - set(look.tokens.values())):
            yield f"{token} is not in {look.datacenter}"
        apart = [(uid, one.get(uid), other.get(uid)) for one, other in zip(look.state, last[0].state)
                 for uid in one.keys() | other.keys() if one.get(uid) != other.get(uid)]  # fmt: skip
        if apart:
            yield f"{look.node}{' in a session' if look.session else ''} and {last[0].node} differ in the end: {apart[:4]}"


def check_news(looks, last):
    """Who comes back with the HIGHESTMODSEQ that he was told, and asks for what is above it, hears of all that differs in the end."""
    for end in (look for look in last if not look.session):
        for look in (look for look in looks if not look.is_of_lwt and look.ended <= end.started):
            for uid, flags in look.flags.items():
                if uid not in end.flags and end.highest_modseq <= look.highest_modseq:
                    yield f"UID {uid} went behind HIGHESTMODSEQ {look.highest_modseq} at {look.node}, and that is not above it at {end.node}"
                elif uid in end.flags and (flags ^ end.flags[uid]) - {RECENT} and end.modseqs[uid] <= look.highest_modseq:
                    yield f"flags of UID {uid} changed behind HIGHESTMODSEQ {look.highest_modseq} at {look.node}, and it has {end.modseqs[uid]}"


def check_appended(looks, appended):
    """APPENDUID names the message."""
    for look in looks:
        for uid in look.tokens.keys() & appended.keys():
            if look.tokens[uid] != appended[uid]:
                yield f"{appended[uid]} was appended as UID {uid}, which is {look.tokens[uid]} at {look.node}"


def check(looks, acknowledged, deeds, last, appended=None, copies=()):
    """All violations in the INBOX, as sentences. `last`: looks at each datacenter when all is at rest. `appended`: UID -> token, as APPEND said."""
    appended = appended or {}
    messages = Messages(INBOX, [appended, *(look.tokens for look in looks)], deeds, copies)
    kept = acknowledged - {deed.token for deed in messages.deeds if deed.what != FLAG}
    selects = [look for look in looks if not look.session]
    return [*check_names(looks), *check_extras(messages), *check_new(INBOX, looks, copies, appended), *check_order(looks, messages),
            *check_changes(looks), *check_time(selects), *check_returns(looks), *check_deeds(looks, messages, last),
            *check_kept(messages, last), *check_end(kept, last), *check_news(looks, last), *check_appended(looks, appended)]  # fmt: skip


def check_archive(mailbox, last, inbox, deeds, copies):
    """Return the violations in a mailbox that only copies fill. `last`: looks at it when all is at rest. `inbox`: such a look at the INBOX."""
    messages = Messages(mailbox, [look.tokens for look in last], deeds, copies)
    # A MOVE never removes a message from the account, whatever its reply was.
    kept = {copy.token for copy in copies} - {deed.token for deed in deeds if deed.what == DELETE}
    lost = [f"{token} is in no mailbox at {look.node}, and no client deleted it"
            for look in last for token in sorted(kept - {*look.tokens.values(), *inbox.tokens.values()})]  # fmt: skip
    return [*check_names(last), *check_extras(messages), *check_new(mailbox, last, copies, {}), *check_kept(messages, last),
            *check_end(set(), last), *lost]  # fmt: skip
