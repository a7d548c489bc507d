# SPDX-License-Identifier: Apache-2.0
"""Judges what IMAP clients of one mailbox were told, wherever and whenever they looked: the promises of src/mailbox/allot.h.

A Look is one SELECT and FETCH of all, or what a session that lasts has to believe after a NOOP, by all the EXISTS, EXPUNGE and FETCH that it was
sent. A Deed is an attempt to delete a message, or to give it a flag that nobody takes away. `acknowledged` are the tokens of messages that
somebody was told are stored."""

import bisect
import collections
import dataclasses
import math

DELETE = "delete"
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
    what: object  # DELETE or FLAG
    token: str
    datacenter: str
    acknowledged: float = math.inf  # when


def check_names(looks):
    """A message has one UID, and a UID is one message's, for all and for ever."""
    uid_of, token_of = {}, {}
    for look in looks:
        if look.uid_validity != looks[0].uid_validity:
            yield f"UIDVALIDITY was {looks[0].uid_validity} and is {look.uid_validity} at {look.node}"
        for uid, token in look.tokens.items():
            if uid_of.setdefault(token, uid) != uid:
                yield f"{token} had UID {uid_of[token]} and has {uid} at {look.node}"
            if token_of.setdefault(uid, token) != token:
                yield f"UID {uid} was {token_of[uid]} and is {token} at {look.node}"


def check_order(looks, deleted):
    """Who is told a UIDNEXT has all messages below it."""
    everything = {uid: token for look in looks for uid, token in look.tokens.items()}
    for look in looks:
        for uid in look.tokens:
            if uid >= look.uid_next:
                yield f"{look.node} showed UID {uid}, and UIDNEXT {look.uid_next}"
        for uid, token in everything.items():
            if uid < look.uid_next and uid not in look.tokens and token not in deleted:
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


def check_deeds(looks, deeds, last):
    """What was acknowledged holds in its datacenter from then on, and in the end everywhere. But who finds the work of another half done
    may leave it to him: so a deletion counts when all who tried were told yes, and a flag where nobody tried to delete."""
    uid_of = {token: uid for look in looks for uid, token in look.tokens.items()}
    attempts = collections.defaultdict(list)
    for deed in deeds:
        attempts[deed.what, deed.token].append(deed)
    for (what, token), tried in attempts.items():
        uid, since = uid_of.get(token), max(deed.acknowledged for deed in tried)
        if since == math.inf or (what == FLAG and (DELETE, token) in attempts):
            continue
        where = {deed.datacenter for deed in tried}
        later = [look for look in looks if not look.session and look.started > since and {look.datacenter} == where]
        for look in later + last:
            if uid in look.flags and what == DELETE:
                yield f"{token} was deleted, and {look.node} shows it"
            elif uid in look.flags and FLAG not in look.flags[uid]:
                yield f"{token} was flagged, and is not at {look.node}"
    for look in looks:
        for uid, token in look.tokens.items():
            if FLAG in look.flags.get(uid, ()) and (FLAG, token) not in attempts:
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


def deleted_by(deeds):
    """What may be gone."""
    return {deed.token for deed in deeds if deed.what == DELETE}


def check(looks, acknowledged, deeds, last, appended=None):
    """All violations, as sentences. `last`: looks at each datacenter when all is at rest. `appended`: UID -> token, as APPEND said."""
    deleted = deleted_by(deeds)
    selects = [look for look in looks if not look.session]
    return [*check_names(looks), *check_order(looks, deleted), *check_changes(looks), *check_time(selects), *check_returns(looks),
            *check_deeds(looks, deeds, last), *check_end(acknowledged - deleted, last), *check_news(looks, last),
            *check_appended(looks, appended or {})]  # fmt: skip
