# SPDX-License-Identifier: Apache-2.0
"""A network namespace in which the documentation address ranges are local and nothing else is reachable."""

import contextlib
import ctypes
import itertools
import os
import pathlib

from support.process import run

CLONE_NEWNET = 0x40000000
OUR_ADDRESS = "192.0.2.1"  # the source address of connections to the peers
OUR_IPV6_ADDRESS = "2001:db8::1"
hosts = itertools.count()


def new_address(ipv6=False):
    """An address for a peer. It is on no interface, so the server under test does not take it for its own."""
    number = next(hosts)
    if ipv6:
        return f"2001:db8:1::{number + 1:x}"
    return f"{('198.51.100', '203.0.113')[number // 250 % 2]}.{number % 250 + 1}"


@contextlib.contextmanager
def private_network():
    """Moves this thread, and what it starts, into the namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as outside:
        assert libc.unshare(CLONE_NEWNET) == 0, f"these tests need a network namespace, so root: {os.strerror(ctypes.get_errno())}"
        try:
            run("ip", "-batch", "-", stdin=f"""link set lo up
                address add {OUR_ADDRESS}/32 dev lo
                address add {OUR_IPV6_ADDRESS}/128 dev lo nodad
                route add local 198.51.100.0/24 dev lo src {OUR_ADDRESS}
                route add local 203.0.113.0/24 dev lo src {OUR_ADDRESS}
                route add local 2001:db8:1::/48 dev lo
                """.encode().rstrip())
            pathlib.Path("/proc/sys/net/ipv6/ip_nonlocal_bind").write_text("1")
            yield
        finally:
            assert libc.setns(outside.fileno(), CLONE_NEWNET) == 0
