# SPDX-License-Identifier: Apache-2.0
"""Host names still resolve under Landlock after /etc/resolv.conf and /etc/hosts are replaced. Needs root."""

import shutil

import pytest
from conftest import PASSWORD, USER, Store
from support import dns
from support.jmap import Jmap
from support.push_service import PushService, subscribe

ADDRESS = "127.77.0.54"  # other tests use dns.ADDRESS at the same time


@pytest.fixture
def name_server():
    records = {(f"{name}.example.org", "A"): ["127.0.0.1"] for name in ("before", "after", "short")}
    with dns.NameServer(records, ADDRESS) as one:
        yield one


@pytest.mark.unsanitized
@pytest.mark.usefixtures("name_server")
def test_push_resolves_names_after_the_files_are_replaced(tmp_path):
    etc = tmp_path / "etc"
    etc.mkdir()
    shutil.copy("/etc/ld.so.cache", etc)
    (etc / "nsswitch.conf").write_text("hosts: files dns\n")
    (etc / "resolv.conf").write_text(f"nameserver {ADDRESS}\nsearch example.org\n")
    (etc / "hosts").write_text("127.0.0.2 other # listed\n::1 listed\n127.0.0.1\tfirst  LISTED")
    server = Store(listeners=[{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}],
                   prefix=["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', str(etc)])
    names = ["before.example.org", "after.example.org", "short", "listed"]
    service = PushService(*server.authority.issue("push.example.org", [f"DNS:{name}" for name in names]))
    server.config["jmap"] = {"push": "any", "push_ca_file": str(server.authority.certificate)}
    server.write_config()

    def assert_push_arrives(name):
        subscribe(jmap, service.url(name).replace("localhost", name))
        assert service.next()[0] == f"/{name}"

    try:
        with server:
            server.domain_add("example.org")
            server.user_add(USER, PASSWORD)
            with Jmap(server.address("jmap", "none"), USER, PASSWORD) as jmap:
                assert_push_arrives(names[0])
                for file in ("resolv.conf", "hosts"):  # as dhclient does on each lease renewal
                    shutil.copy(etc / file, etc / "new")
                    (etc / "new").rename(etc / file)
                for name in names[1:]:
                    assert_push_arrives(name)
    finally:
        service.close()
