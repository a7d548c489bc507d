# SPDX-License-Identifier: Apache-2.0
"""The faults of the surroundings find the bugs of 0.3.0, which shows that the checks can fail."""

import pytest
from surroundings_loop import Findings, Loop, Seed

from support.releases import FOURTH

pytestmark = [pytest.mark.long, pytest.mark.peer, pytest.mark.unencrypted]

# The kind of violation, and seeds. One of the seeds must find it, because the layout of the database varies.
BUGS = {
    "a start without the volume bounces all mail": ("bounced", [10000]),
    "a start without the database refuses valid passwords": ("wrong-password", [100]),
    "a server acknowledges mail into a removed segment": ("kept-acknowledging", [200600]),
    "a server acknowledges mail into a removed log": ("kept-acknowledging", [200200]),
    "a bad block in the database kills the server": ("crash", range(50100, 50130)),
    "a store that went back loses mail silently": ("lost", [20000]),
    "a backup does not notice that its destination is empty": ("unreported", [12400]),
}


@pytest.fixture(scope="module")
def loop():
    with Loop(FOURTH) as opened:
        yield opened


@pytest.mark.parametrize("bug", BUGS)
def test_bug_is_found(loop, bug):
    kind, seeds = BUGS[bug]
    found = set()
    for seed in seeds:
        try:
            loop.run(Seed.of(seed))
        except Findings as findings:
            assert findings.__notes__[0].endswith(f"--release {FOURTH} {seed:07}")
            found |= set(findings.kinds)
        if kind in found:
            break
    assert kind in found
