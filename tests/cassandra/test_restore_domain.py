# SPDX-License-Identifier: Apache-2.0
"""One domain and one user are restored into a running cluster from a partial backup."""

import contextlib

from support import customers
from support.customers import ANN, OTHER
from support.site import DOMAIN, Site


def test_a_domain_and_a_user_are_restored(kept_keyspaces):
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as stack:
        site = Site(stack, make(profile="deferred"))
        site.server.domain_add(OTHER)
        customers.furnish_user(site, f"fay@{OTHER}")
        backup = customers.check_a_removed_domain_comes_back(site, "--keep", "1", "--domain", DOMAIN)
        assert not [path for path in backup.rglob("*") if path.is_file() and b"rival" in path.read_bytes().replace(b"arrivals", b"")]
        before = customers.account(site, ANN)
        site.run("mailbox", "clear", ANN, "INBOX", "--yes")
        site.server.stop()
        assert site.json("restore", backup, "--user", ANN)["total"]["restored"] == 1
        site.server.start()
        assert customers.account(site, ANN) == before
