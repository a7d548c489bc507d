# SPDX-License-Identifier: Apache-2.0
"""The checker of looks sees each violation that is planted, and none where there is none."""

import dataclasses

import pytest
from look_checker import DELETE, FLAG, Deed, Look, check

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
    ({"tokens": {1: "a", 2: "b", 4: "c"}, "modseqs": {1: 6, 2: 5, 4: 7}, "uid_next": 5}, "c had UID 3 and has 4"),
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
