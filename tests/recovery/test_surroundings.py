# SPDX-License-Identifier: Apache-2.0
"""No fault of a site's files goes unnoticed, or bounces mail. surroundings_loop.py explains the seeds, and replays them."""

import pytest
from surroundings_loop import FAULTS, MOMENTS, Loop, Seed

from support.checkers import verdict

pytestmark = [pytest.mark.peer, pytest.mark.unencrypted]

# Each moment and each fault. Bad blocks in the database are left to the full run, because its layout varies.
SAMPLE = [100, 10000, 12400, 20000, 20100, 20200, 40500, 110200, 110400, 150600, 200000, 200600, 210200]
SAMPLE += [210300, 220100, 220600, 230100, 250500, 300503, 310205, 310303, 330200, 350500, 402600, 420000, 452700]
SAMPLE += [400600, 530102, 540400, 650500, 700400, 720000, 730004, 800500, 910000, 910301, 1000500, 1100500, 1200103, 1200113]


@pytest.fixture(scope="module")
def loop():
    with Loop() as opened:
        yield opened


def test_every_file_is_a_target(loop):
    assert not loop.uncovered(), "append these to TARGETS"


@pytest.mark.parametrize("seed", map(Seed.of, SAMPLE), ids=str)
def test_sample(loop, seed):
    assert loop.run(seed).name, "the seed no longer causes a fault"


@pytest.mark.long
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("moment", MOMENTS)
def test_every_target(loop, moment, fault):
    failures = []
    for seed in loop.every_seed(moment, fault):
        try:
            loop.run(seed)
        except Exception as error:
            failures.append((seed, error))
    with verdict():
        assert not failures, "\n".join([*failures[0][1].__notes__, *(f"{seed}: {error}" for seed, error in failures)])
