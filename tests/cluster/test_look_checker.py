# SPDX-License-Identifier: Apache-2.0
"""The checker of looks sees each violation that is planted, and none where there is none."""

import dataclasses

import pytest
from look_checker import DELETE, FLAG, INBOX, MOVE, Copy, Deed, Look, check, check_archive

PLAIN = {1: set(), 2: set(), 3: set()}
FIRST = Look("dc1-a", "dc1", 1, 2, 3, 5, {1: "a", 2: "b"}, {1: 4, 2: 5}, {1: set(), 2: set()}, 99)
SECOND = Look("dc2-a", "dc2", 3, 4, 4, 7, {1: "a", 2: "b", 3: "c"}, {1: 6, 2: 5, 3: 7}, PLAIN, 99)
THIRD = Look("dc1-b", "dc1", 5, 6, 4, 7, {1: "a", 2: "b", 3: "c"}, {1: 6, 2: 5, 3: 7}, PLAIN, 99)
GONE = Look("dc1-b", "dc1", 7, 8, 4, 8, {1: "a", 3: "c"}, {1: 6, 3: 7}, {1: set(), 3: set()}, 99)


def judge(looks, *deeds):
    return check(looks, set("abc"), deeds, [looks[-2], looks[-1]])


def test_nothing_is_wrong():
    assert judge([FIRST, SECOND, THIRD]) == []


@pytest.mark.parametrize("spoilt, complaint", [
    ({"tokens": {1: "a", 2: "b", 3: "x"}}, "UID 3 was c and is x"),
    ({"tokens": {1: "a", 2: "b", 4: "c"}, "modseqs": {1: 6, 2: 5, 4: 7}, "uid_next": 5}, "c had UIDs [3, 4] in INBOX, after 0 copies"),
    ({"tokens": {1: "a", 3: "c"}, "modseqs": {1: 6, 3: 7}}, "at UIDNEXT 4 without UID 2"),
    ({"uid_next": 3}, "showed UID 3, and UIDNEXT 3"),
    ({"modseqs": {1: 4, 2: 5, 3: 7}}, "at HIGHESTMODSEQ 7, and UID 1 at 4, not 6"),
    ({"uid_next": 2, "highest_modseq": 4, "tokens": {1: "a"}, "modseqs": {1: 4}}, "after 3 and 5"),
    ({"tokens": {1: "a", 2: "b"}, "modseqs": {1: 6, 2: 5}}, "c is not in dc1"),
    ({"uid_validity": 100}, "UIDVALIDITY was 99 and is 100"),
    ({"flags": {**PLAIN, 2: {FLAG}}}, "nobody flagged b"),
    ({"flags": {**PLAIN, 2: {b"later"}}, "session": 1}, "dc1-b in a session and dc2-a differ"),
])  # fmt: skip
def test_what_is_wrong_is_seen(spoilt, complaint):
    found = judge([FIRST, SECOND, dataclasses.replace(THIRD, **spoilt)])
    assert any(complaint in one for one in found), found


def test_what_somebody_deleted_may_be_missing():
    assert judge([FIRST, SECOND, GONE, GONE], Deed(DELETE, "b", "dc1")) == []
    assert judge([FIRST, SECOND, THIRD], Deed(DELETE, "b", "dc1")) == []


def test_what_was_acknowledged_holds_here_at_once_and_there_in_the_end():
    looks = [FIRST, SECOND, THIRD, GONE, GONE]
    assert judge(looks, Deed(DELETE, "b", "dc2", 4.5)) == []
    assert judge(looks, Deed(DELETE, "b", "dc1", 4.5)) == ["b was deleted, and dc1-b shows it"]
    assert "b was deleted, and dc1-b shows it" in judge(looks[:3], Deed(DELETE, "b", "dc2", 4.5))
    assert "b was flagged, and is not at dc1-b" in judge(looks[:3], Deed(FLAG, "b", "dc2", 4.5))


def test_nothing_comes_back():
    back = dataclasses.replace(THIRD, started=9, ended=10, highest_modseq=8)
    assert judge([FIRST, GONE, back, back], Deed(DELETE, "b", "dc1")) == ["UID 2 was gone and is back at dc1-b"]


def test_every_change_has_a_modseq():
    flagged = dataclasses.replace(THIRD, flags={**PLAIN, 2: {FLAG}})
    counted = dataclasses.replace(flagged, highest_modseq=8, modseqs={1: 6, 2: 8, 3: 7})
    assert judge([SECOND, counted, counted], Deed(FLAG, "b", "dc1")) == []
    assert "flags of UID 2 changed behind HIGHESTMODSEQ 7 at dc2-a, and it has 5" in judge([SECOND, flagged, flagged], Deed(FLAG, "b", "dc1"))
    gone = dataclasses.replace(GONE, highest_modseq=7)
    assert judge([SECOND, gone, gone], Deed(DELETE, "b", "dc1"))[0].startswith("UID 2 went behind HIGHESTMODSEQ 7")


def test_appenduid_names_the_message():
    assert check([THIRD], set(), [], [], {3: "c"}) == []
    assert check([THIRD], set(), [], [], {3: "x"}) == ["x was appended as UID 3, which is c at dc1-b"]


# ---- Copies ----


def look_at(tokens, when, flagged=()):
    """Build a look at time WHEN, which is also its HIGHESTMODSEQ and the MODSEQ of its flagged messages."""
    return Look("dc1-a", "dc1", when, when + 0.5, max(tokens, default=0) + 1, when, tokens, {uid: when if uid in flagged else 1 for uid in tokens},
                {uid: {FLAG} if uid in flagged else set() for uid in tokens}, 99)  # fmt: skip


def copy_to(target, uid, source=(INBOX, 1)):
    return Copy("a", source, target, 2, "dc1", uid)


def judge_copies(states, copies, *deeds, flagged=()):
    """The INBOX has UID 1 before the copies start, then each of STATES."""
    looks = [look_at({1: "a"}, 1)] + [look_at(tokens, when, flagged) for when, tokens in enumerate(states, 3)]
    looks = [dataclasses.replace(look, uid_next=max(one.uid_next for one in looks[:at + 1])) for at, look in enumerate(looks)]
    return check(looks, {"a"}, deeds, looks[-1:], copies=copies)


def test_a_copy_adds_one_uid():
    assert judge_copies([{1: "a", 2: "a"}], [copy_to(INBOX, 2)]) == []
    assert judge_copies([{1: "a", 2: "a", 3: "a"}], [copy_to(INBOX, 2)]) == ["a had UIDs [1, 2, 3] in INBOX, after 1 copies"]


@pytest.mark.parametrize("state, copies, complaint", [
    ({1: "a"}, [copy_to(INBOX, 1)], "got UID 1 in INBOX, which is not new"),
    ({1: "a"}, [copy_to(INBOX, 1, ("Archive", 7))], "got UID 1 in INBOX, which is not new"),
    ({1: "a", 2: "a"}, [copy_to(INBOX, 2), copy_to(INBOX, 2)], "got UID 2 in INBOX, which is not new"),
    ({1: "a", 2: "b"}, [copy_to(INBOX, 2)], "got UID 2 in INBOX, which is another message"),
    ({1: "a"}, [copy_to(INBOX, 2)], "a lost UIDs [2] of INBOX"),
    ({2: "a"}, [copy_to(INBOX, 2)], "a lost UIDs [1] of INBOX"),
    ({2: "a"}, [copy_to(INBOX, None)], "a lost UIDs [1] of INBOX"),
    ({1: "a", 3: "a"}, [copy_to(INBOX, 2), copy_to(INBOX, 3)], "a lost UIDs [2] of INBOX"),
])  # fmt: skip
def test_a_copy_that_adds_nothing_or_replaces_a_message_is_reported(state, copies, complaint):
    found = judge_copies([state], copies)
    assert any(complaint in one for one in found), found


def test_a_deletion_excuses_only_its_own_uid():
    copies, deletion = [copy_to(INBOX, 2)], Deed(DELETE, "a", "dc1", 3.7, uid=1)
    assert judge_copies([{1: "a", 2: "a"}, {2: "a"}], copies, deletion) == []
    for left in ({}, {1: "a"}):
        assert any("a lost UIDs [2]" in one for one in judge_copies([{1: "a", 2: "a"}, left], copies, deletion))


def test_a_pop3_deletion_excuses_one_uid():
    copies, deletion = [copy_to(INBOX, 2)], Deed(DELETE, "a", "dc1", 3.7)
    for left in ({1: "a"}, {2: "a"}):
        assert judge_copies([{1: "a", 2: "a"}, left], copies, deletion) == []
    assert any("a lost UIDs [1, 2]" in one for one in judge_copies([{1: "a", 2: "a"}, {}], copies, deletion))


def test_a_copy_without_copyuid_may_stay_or_be_taken_back():
    for states in ([{1: "a"}], [{1: "a", 2: "a"}], [{1: "a", 2: "a"}, {1: "a"}]):
        assert judge_copies(states, [copy_to(INBOX, None)]) == []


def test_flagging_a_copy_does_not_flag_its_source():
    states, copies, deed = [{1: "a", 2: "a"}], [copy_to(INBOX, 2)], Deed(FLAG, "a", "dc1", 2.5, uid=2)
    assert judge_copies(states, copies, deed, flagged={2}) == []
    assert judge_copies(states, copies, deed, flagged={1, 2}) == ["nobody flagged a, and it is at dc1-a"]


def test_the_archive_keeps_each_copy():
    def judge_archive(tokens, *uids):
        return check_archive("Archive", [look_at(tokens, 3)], look_at({1: "a"}, 3), [], [copy_to("Archive", uid) for uid in uids])

    assert judge_archive({1: "a", 2: "a"}, 1, 2) == []
    assert judge_archive({1: "a"}, 1, 1) == ["a copy of a got UID 1 in Archive, which is not new"]
    assert judge_archive({2: "a"}, 1, 2) == ["a lost UIDs [1] of Archive at dc1-a, and no client removed them"]


def test_a_move_without_a_reply_leaves_the_message_somewhere():
    def judge_move(inbox, archive):
        return check_archive("Archive", [look_at(archive, 3)], look_at(inbox, 3), [Deed(MOVE, "a", "dc1", uid=1)], [copy_to("Archive", None)])

    assert judge_move({1: "a"}, {}) == judge_move({}, {1: "a"}) == judge_move({1: "a"}, {1: "a"}) == []
    assert judge_move({}, {}) == ["a is in no mailbox at dc1-a, and no client deleted it"]
