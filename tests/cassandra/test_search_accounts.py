# SPDX-License-Identifier: Apache-2.0
"""`posthouse search` in every profile."""

import pytest
from one_node import DOMAIN

from support.posthouse import Server
from support.search import PHISH, check_criteria, check_export_and_deletion, check_journal, fill, import_many, search, subjects


def test_search_and_delete(variant_of):
    server, domain = variant_of("lwt-free own").server, "searched.example"
    user = f"ann@{domain}"
    server.domain_add(domain)
    server.user_add(user, "correct-horse-battery")
    server.deliver(PHISH, user)
    assert search(server, "--domain", domain, "--from", "phish.example", "--text", "click", "--delete", "--yes")["deleted"] == 1
    assert subjects(server, "--domain", domain) == []


@pytest.mark.long
@pytest.mark.parametrize("profile", ["deferred", "lwt-free", "lwt"])
def test_search_export_and_delete(make_keyspace, tmp_path, profile):
    with Server({**make_keyspace(profile=profile), "vault": {"days": 30}}) as server:
        users = fill(server, DOMAIN)
        check_criteria(server, users)
        check_export_and_deletion(server, users, tmp_path / "export")
        check_journal(server, DOMAIN)
        import_many(server, users[1], tmp_path / "mbox", 300, "INBOX")  # more than a page
        assert subjects(server, "--subject", "bulk") == sorted(f"bulk {number}" for number in range(300))
        assert subjects(server, "--text", "word299.") == ["bulk 299"]
        server.stop()
        assert search(server, "--subject", "bulk 7", "--delete", "--yes")["deleted"] == 11
        assert subjects(server, "--subject", "bulk 7") == []


@pytest.mark.long
def test_a_keyspace_shared_with_james(variant_of):
    """It has no vault."""
    server, user = variant_of("lwt shared").server, f"searched@{DOMAIN}"
    server.user_add(user, "correct-horse-battery")
    server.deliver(PHISH, user)
    assert search(server, "--user", user, "--from", "phish.example", "--text", "click", "--delete", "--yes")["deleted"] == 1
    assert subjects(server, "--user", user) == []
