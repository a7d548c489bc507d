# SPDX-License-Identifier: Apache-2.0
"""What JMAP reports after changes through every protocol, from the change log. wire/test_jmap_changes.py has the same checks."""

import functools
import itertools

import pytest
from one_node import DOMAIN
from test_change_log import LISTENERS, PASSWORD

from support.account import Account
from support.jmap_changes import CHECKS, clients_of
from support.jmap_model import check_model
from support.posthouse import Server

numbers = itertools.count(1)


@pytest.fixture(scope="module", params=[pytest.param("deferred", marks=pytest.mark.founding), pytest.param("lwt", marks=pytest.mark.long)])
def running(request, make_keyspace):
    with Server(make_keyspace(profile=request.param), listeners=LISTENERS) as server:
        server.domain_add(DOMAIN)
        server.address = functools.cache(server.address)  # it reads the log
        yield server


@pytest.fixture
def account(running):
    made = Account(running, f"changes{next(numbers)}@{DOMAIN}", PASSWORD)
    running.user_add(made.user, PASSWORD)
    return made


@pytest.mark.parametrize("check", CHECKS)
def test_reported_changes(account, check):
    with clients_of(account) as user:
        check(user)


@pytest.mark.extended
def test_model(account):
    check_model(account, 0, 6)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 7))
def test_model_at_length(account, seed):
    check_model(account, seed, 20, is_large=seed % 2 == 1)
