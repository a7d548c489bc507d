# SPDX-License-Identifier: Apache-2.0
"""Nothing that one customer does changes or reveals what another has. isolation_checker.py explains the check, and replays a seed."""

import contextlib

import pytest
from isolation_acme import ORIGINS, OTHER_ORIGINS, Acme
from isolation_checker import ACTIVITY, Run, run_alone
from isolation_requests import OTHER_OPERATIONS
from isolation_site import TwoCustomers

from support import declarations, delegation
from support.checkers import verdict
from support.releases import THIRD, release_binary

SAMPLE = [1, 2]


@pytest.fixture(scope="module")
def alone():
    return run_alone()


def test_every_operation_argument_and_origin_is_drawn_or_listed():
    with contextlib.ExitStack() as stack:
        requests = Acme(TwoCustomers(stack), 0, None).requests
    assert requests.arguments_without_values() == []
    assert set(requests.usable) - {route.operation for route in requests.routes} == set(OTHER_OPERATIONS)
    assert {route.operation for route in delegation.routes() if route not in requests.routes} == {"mirror read"}
    assert set().union(*ACTIVITY.values()) <= set(declarations.operations())
    assert {name for name in ORIGINS if not hasattr(Acme, f"by_{name}")} == set(OTHER_ORIGINS)


@pytest.mark.parametrize("seed", [*SAMPLE, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 41))])
def test_seed(alone, seed):
    run = Run(seed, alone)
    with verdict():
        assert run.violations == [], f"replay it with tests/isolation/isolation_checker.py --verbose {seed}"
    assert len(run.acme.succeeded) > len(run.acme.requests.usable) * 2 // 3, "too many of the drawn requests fail"


@pytest.mark.long
def test_the_faults_of_an_earlier_release_are_found():
    binary, wanted, found = release_binary(THIRD), {"leak", "identity"}, set()
    alone = run_alone(binary)
    for seed in range(1, 11):
        found |= {kind for kind, _ in Run(seed, alone, binary).violations}
        if wanted <= found:
            break
    assert wanted <= found
