# SPDX-License-Identifier: Apache-2.0
"""Pebble, the test CA of Let's Encrypt, on a loopback address of its own. It resolves names only at the test's name server."""

import itertools
import json
import os
import pathlib
import socket
import ssl
import subprocess
import tempfile
import urllib.request

from support.certificates import Authority
from support.dns import NameServer
from support.posthouse import HOSTNAME, Server
from support.process import WITH_US, end, program, until

HTTP_PORT, TLS_PORT = 5002, 5001
numbers = itertools.count()


def new_address():
    """A loopback address that no other test uses, so that ports can be fixed."""
    pid = os.getpid()
    return f"127.{128 + pid // 256 % 127}.{pid % 256}.{next(numbers) % 250 + 1}"


class Pebble:
    """`records` are those of its name server, and may be changed at any time. The CA runs after start().

    With RESOLVER, it asks the name server at that address instead."""

    def __init__(self, http_port=HTTP_PORT, tls_port=TLS_PORT, *, address=None, resolver=None, rejected_nonce_percent=15, **config):
        self.temporary = tempfile.TemporaryDirectory(prefix="posthouse-pebble-")
        self.directory = pathlib.Path(self.temporary.name)
        self.address = address or new_address()
        self.resolver = resolver or self.address
        self.rejected_nonce_percent = rejected_nonce_percent
        self.url = f"https://{self.address}:14000/dir"
        authority = Authority(self.directory)
        certificate, key = authority.issue("pebble", [f"IP:{self.address}"])
        self.tls_files = (certificate, key)
        self.ca_file = authority.certificate
        self.root = self.directory / "root.pem"
        self.log_path = self.directory / "pebble.log"
        self.config = {"listenAddress": f"{self.address}:14000", "managementListenAddress": f"{self.address}:15000",
                       "certificate": str(certificate), "privateKey": str(key), "httpPort": http_port, "tlsPort": tls_port,
                       **config}
        self.records = {}
        self.name_server = NameServer(self.records, self.address)
        self.process = None

    def start(self):
        path = self.directory / "pebble.json"
        path.write_text(json.dumps({"pebble": self.config}))
        # Every order is validated, and some good nonces are rejected.
        environment = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0", "PEBBLE_WFE_NONCEREJECT": str(self.rejected_nonce_percent)}
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [*WITH_US, program("pebble"), "-config", path, "-dnsserver", f"{self.resolver}:53"],
                env={"PATH": os.environ["PATH"], **environment}, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True)
        until(self.is_listening, 180)
        trust = ssl.create_default_context(cafile=self.ca_file)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
        with opener.open(f"https://{self.address}:15000/roots/0", timeout=60) as response:
            self.root.write_bytes(response.read())
        return self

    def is_listening(self):
        assert self.process.poll() is None, self.log_path.read_text()
        with socket.socket() as one, socket.socket() as other:
            return one.connect_ex((self.address, 14000)) == 0 and other.connect_ex((self.address, 15000)) == 0

    def settings(self, **more):
        """The section `acme` of a server's configuration."""
        return {"directory": self.url, "ca_file": str(self.ca_file), "check_seconds": 1, **more}

    def issued(self):
        return self.log_path.read_text().count("Issued certificate serial")

    def orders(self):
        return self.log_path.read_text().count("Added order ")

    def served(self, address, name):
        """The serial number of the certificate at a TLS port, or None unless this CA issued it for the name."""
        trust = ssl.create_default_context(cafile=self.root)
        try:
            with socket.create_connection(address, 60) as plain, trust.wrap_socket(plain, server_hostname=name) as tls:
                return tls.getpeercert()["serialNumber"]
        except ssl.SSLCertVerificationError:
            return None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process is not None:
            end(self.process)
        self.name_server.__exit__()
        self.temporary.cleanup()


def listeners(address, *protocols):
    """Listeners on the ports at which Pebble validates, and POP3 with TLS."""
    ports = {"http": (HTTP_PORT, "none"), "jmap": (TLS_PORT, "implicit"), "pop3": (5995, "implicit")}
    return [{"protocol": name, "address": f"{address}:{ports[name][0]}", "tls": ports[name][1]} for name in (*protocols, "pop3")]


def server_for(ca, *protocols, names=(HOSTNAME,), tls=None, **acme):
    """A server without certificate files, to which the names resolve. It uses the CA's name server."""
    address = new_address()
    ca.records.clear()
    ca.records.update({(name, "A"): [address] for name in names})
    settings = {"acme": ca.settings(**acme), "dns": {"resolvers": [ca.address]}, **({"tls": {}} if tls is None else {})}
    return Server(settings, listeners(address, *protocols))


def wait_for(server, event, count=1):
    until(lambda: len(server.events(event)) >= count, 180)


def certificates(server):
    return {row["name"]: row for row in json.loads(server.cli("--json", "certificate", "list").stdout)}
