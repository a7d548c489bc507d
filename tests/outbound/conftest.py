# SPDX-License-Identifier: Apache-2.0
"""Fixtures for tests that send mail. README.md describes them."""

import contextlib
import os
import shutil
import subprocess
import tempfile

import pytest
from support.name_server import NameServer
from network import new_address, private_network
from support.remote_postfix import Postfix
from scripted_peer import Peer
from sending import NOBODY, PASSWORD, USER

from support.certificates import Authority
from support.posthouse import BINARY, SANITIZER_REPORT
from support.smtp_sink import Sink


@pytest.fixture(scope="module", autouse=True)
def _network():
    with private_network():
        yield


@pytest.fixture
def dns(tmp_path):
    made = NameServer(tmp_path / "dns")
    yield made
    made.stop()


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "authority")


@pytest.fixture
def make_sink():
    with contextlib.ExitStack() as stack:

        def make(*options, host=None, port=25):
            return stack.enter_context(contextlib.closing(Sink(*options, host=host or new_address(), port=port)))

        yield make


@pytest.fixture
def make_peer():
    with contextlib.ExitStack() as stack:
        yield lambda *extensions, **replies: stack.enter_context(contextlib.closing(Peer(*extensions, **replies)))


@pytest.fixture
def make_postfix():
    with contextlib.ExitStack() as stack:
        yield lambda host=None, **options: stack.enter_context(contextlib.closing(Postfix(host or new_address(), **options)))


@pytest.fixture
def make_sender(make_server):
    def make(relay=None, dns=None, outbound=None, **settings):
        route = {"mode": "direct"} if relay is None else {"mode": "relay", "relay_host": relay, "relay_tls": "none"}
        server = make_server(settings={"outbound": route | (outbound or {})} | ({"dns": dns.settings} if dns else {}) | settings)
        server.user_add(USER, PASSWORD)
        return server

    return make


@pytest.fixture(scope="session")
def program():
    """A copy of the binary under the name sendmail, where `nobody` can run it."""
    with tempfile.TemporaryDirectory(prefix="posthouse-bin-") as directory:
        os.chmod(directory, 0o755)
        yield shutil.copy(BINARY, f"{directory}/sendmail")


@pytest.fixture
def sendmail(program):
    def run(server, *words, stdin=b"Subject: hi\n\nHello.\n", code=0, user=NOBODY):
        server.directory.chmod(0o711)
        server.config_path.chmod(0o600)
        result = subprocess.run([program, "-C", server.config_path, *words], input=stdin, capture_output=True, timeout=120, check=False,
                                user=user.pw_uid, group=user.pw_gid, umask=0o077, extra_groups=[], cwd="/")  # fmt: skip
        assert not SANITIZER_REPORT.search(result.stderr.decode(errors="replace")), result.stderr
        assert result.returncode == code, (words, result.stderr)
        return result

    return run
