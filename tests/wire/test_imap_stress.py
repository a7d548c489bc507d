# SPDX-License-Identifier: Apache-2.0
"""Many sessions on the same mailboxes, and a model that judges them: imap_model.py. With those on Cassandra two minutes in `make test`;
POSTHOUSE_STRESS_SECONDS is how long each lasts, POSTHOUSE_STRESS_SEED repeats a run (commands, not their timing)."""

import os
import random

from imap_model import Stress

import pytest

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

SECONDS = float(os.environ.get("POSTHOUSE_STRESS_SECONDS", "4"))
SEED = int(os.environ.get("POSTHOUSE_STRESS_SEED", random.randrange(1 << 32)))
ROUNDS = 12  # between two rests


def test_sessions_agree_with_a_model(servers, number):
    server = servers("standard")
    user = f"stress{number}@example.org"
    server.user_add(user, "secret")
    stress = Stress([server.listener_address("imap-plain")], user, "secret", SEED)
    stress.run(SECONDS, ROUNDS)


@pytest.mark.extended
def test_sessions_of_an_owner_and_a_guest_agree_with_a_model(servers, number):
    server = servers("standard")
    owner, guest = f"stress{number}@example.org", f"guest{number}@example.org"
    server.user_add(owner, "secret")
    server.user_add(guest, "other")
    # Six: each of the two has a plain session, one with CONDSTORE and one with QRESYNC.
    stress = Stress([server.listener_address("imap-plain")], owner, "secret", SEED, sessions=6, guest=(guest, "other"))
    stress.run(SECONDS, ROUNDS)
