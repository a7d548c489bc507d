# SPDX-License-Identifier: Apache-2.0
"""Staff changes in a cluster: sessions are on another server than the one that gets the command."""

import contextlib

import pytest

from support import staff
from support.organisation import Organisation
from support.site import Site

QUICK = [staff.check_a_newcomer_inherits_nothing, staff.check_a_revocation_ends_its_sessions]


@pytest.fixture
def make_site(kept_keyspaces):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        yield lambda profile, **options: Site(stack, make(profile=profile), **options)


@pytest.mark.parametrize("check", [one if one in QUICK else pytest.param(one, marks=pytest.mark.long) for one in staff.CHECKS])
def test_staff_changes(make_site, check):
    check(make_site("deferred", has_twin=True))


@pytest.mark.parametrize(("profile", "seed", "steps"), [
    ("deferred", 1, 30), *(pytest.param(one, 2, 150, marks=pytest.mark.long) for one in ("lwt", "deferred"))])
def test_the_organisation_model(make_site, profile, seed, steps):
    Organisation(make_site(profile), seed, has_backups=False).run(steps)
