# SPDX-License-Identifier: Apache-2.0
"""No import, restore or recovery doubles or loses mail, or brings back access. merge_checker.py explains the check."""

import pytest
from merge_checker import check, killer

SAMPLE = range(1, 11)


@pytest.fixture(scope="module")
def kills():
    with killer() as opened:
        yield opened


@pytest.mark.parametrize("seed", SAMPLE)
def test_sample(kills, seed):
    check(seed, kills)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(101, 201))
def test_seed(kills, seed):
    check(seed, kills)
