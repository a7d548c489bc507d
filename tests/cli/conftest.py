# SPDX-License-Identifier: Apache-2.0
"""Fixtures for tests of the command line: `offline` is a store without a server, `online` one with a server; `store` is each of
the two in turn, because every command must do the same either way."""

import json
import os

import pytest

from support.admin_socket import Admin
from support.posthouse import Server

USER = "alice@example.org"
PASSWORD = "correct-horse-battery"
# The files that `make test` runs. The others are `extended`, so that a new file does not add to its budget.
FIRST_TIER = """
    accounts acme api api_james audit backup_keep base64_frames cassandra catalogs client_setup declarations defaults
    dkim_keys doctor encrypted_content encrypted_rows health init lifecycle lockouts mail manual metrics oidc old_rows other_version path_errors
    permissions problems provisioning queue removed_keys restore_site sandbox script_transfer self_service server spellings sso store_migrate
    strict_senders trace usage user_import vault
""".split()


def pytest_itemcollected(item):
    if item.path.stem.removeprefix("test_") not in FIRST_TIER:
        item.add_marker(pytest.mark.extended)


class Store(Server):
    """A server's directory, with words for what these tests do all the time."""

    def code(self, *words, stdin=b""):
        return self.cli(*words, stdin=stdin, check=False).returncode

    def lines(self, *words):
        return self.cli(*words).stdout.decode().splitlines()

    def json(self, *words, stdin=b""):
        return json.loads(self.cli("--json", *words, stdin=stdin).stdout)

    def error(self, *words, stdin=b""):
        """(exit code, class) of a command that fails."""
        result = self.cli("--json", *words, stdin=stdin, check=False)
        assert result.stdout in (b"", b"[]\n")
        return result.returncode, json.loads(result.stderr)["error"]["class"]

    def admin(self):
        return Admin(self.data_dir / "admin.sock")

    def add_alice(self):
        self.domain_add("example.org")
        self.user_add(USER, PASSWORD)
        return self


# Hashing as cheap as it may be: these tests add many users.
SETTINGS = {"auth": {"argon2_memory_kib": 64, "argon2_passes": 1, "failures_before_delay": 10000, "failures": 10000}}


@pytest.fixture
def offline():
    one = Store(settings=SETTINGS)
    yield one
    one.close()


@pytest.fixture
def online():
    with Store(settings=SETTINGS) as one:
        yield one


# A command without a server is a process of few threads that ends at once; ThreadSanitizer takes longest to start one, and sees the same
# operations in the server.
WAYS = ["online"] if os.environ.get("POSTHOUSE_BUILD") == "tsan" else ["offline", "online"]


@pytest.fixture(params=WAYS)
def store(request):
    return request.getfixturevalue(request.param)
