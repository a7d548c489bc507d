# SPDX-License-Identifier: Apache-2.0
"""Follows docs/tasks/closed-network.md with two operators: one in two datacenters, and one on SQLite. The link is cut on the way."""

import contextlib
import email
import email.policy
import os
import shlex
import smtplib
import ssl
import subprocess
import time

import pytest
import yaml
from cluster_server import ClusterServer
from conftest import REQUEST_TIMEOUT_MS

from support import documents
from support.client_certificates import root_ca
from support.cluster import OBSERVER
from support.name_server import NameServer
from support.ocsp import Responder
from support.posthouse import ROOT, Server
from support.process import run, until
from support.store import Maildir

pytestmark = pytest.mark.peer
PAGE = ROOT / "docs" / "tasks" / "closed-network.md"
A, B = "operator-a.example", "operator-b.example"
PASSWORD = "correct-horse-battery"
SERVICES = "10.77.200"  # a network that both datacenters reach without the link
KB, MB = 1024, 1024 * 1024


class Network:
    """The CAs, their responders and the name server."""

    def __init__(self, stack, cluster, directory):
        self.stack, self.directory = stack, directory
        self.ip([], "address", f"{SERVICES}.1/24", "dev", "lo")
        for place in cluster.datacenters:
            self.ip(place.command(), "route", f"{SERVICES}.0/24", "via", f"{place.network}.{OBSERVER}")
        self.cas = {name: root_ca(directory / name, f"CA of {name}") for name in ("operators", "clients")}
        self.responders = {name: stack.enter_context(contextlib.closing(Responder(ca, f"{SERVICES}.1"))) for name, ca in self.cas.items()}
        self.dns = NameServer(directory / "dns", f"{SERVICES}.1")
        stack.callback(self.dns.stop)
        self.records = []

    def ip(self, prefix, kind, *words):
        run(*prefix, "ip", kind, "add", *words)
        self.stack.callback(run, *prefix, "ip", kind, "delete", *words)

    def join(self, server, host, addresses):
        """Starts the server with the configuration of the page."""
        (text,) = documents.fenced_blocks(documents.section(PAGE, "Configure the server"), "yaml")
        changes = {"mx.operator-a.example": host, "192.0.2.10": addresses[0], "192.0.2.11": addresses[1]}
        for name, kind in (("ecdsa", "brainpool"), ("rsa", "RSA")):
            holder = self.responders["operators"].set(self.cas["operators"].issue_for_host(host, kind))
            changes |= {f"/etc/posthouse/network/{name}.pem": holder.path, f"/etc/posthouse/network/{name}.key": holder.key_path}
        for name, ca in self.cas.items():
            changes |= {f"/etc/posthouse/network/{name}-ca.pem": ca.path, f"http://ocsp.network.example/{name}": self.responders[name].url}
        for old, new in changes.items():
            text = text.replace(old, str(new))
        server.config |= yaml.safe_load(text) | {"dns": self.dns.settings}
        server.config["outbound"] |= {"retry_seconds": 1, "retry_max_seconds": 2}
        server.write_config()
        server.name, server.for_clients = host, addresses[1]
        self.records += [f"{host.split('.', 1)[1]}. MX 10 {host}.", f"{host}. A {addresses[0]}"]
        self.dns.publish("\n".join(self.records))
        return self.stack.enter_context(server)


class Practice:
    """A user with a client certificate and an S/MIME key."""

    def __init__(self, network, server, domain):
        for line in documents.indented_blocks("\n" + documents.section(PAGE, "Set up the domain"))[0].splitlines():
            server.cli(*shlex.split(line.replace(A, domain))[1:])
        self.address = f"practice@{domain}"
        server.user_add(self.address, PASSWORD)
        self.trusted = network.cas["operators"].path
        self.holder = network.responders["clients"].set(network.cas["clients"].issue(self.address))
        self.card = network.cas["clients"].issue_for_host(domain, "RSA")
        self.maildir = Maildir(network.directory / domain)
        self.expected, self.unconfirmed = {}, set()

    def submit(self, server, recipient, text, sender=None):
        context = ssl.create_default_context(cafile=self.trusted)
        context.check_hostname = False  # the test's own resolver does not know the network
        context.load_cert_chain(self.holder.path, self.holder.key_path)
        with smtplib.SMTP_SSL(server.for_clients, 465, "client.example", context=context, timeout=120) as client:
            client.login(self.address, PASSWORD)
            client.sendmail(sender or self.address, [recipient], text, rcpt_options=["NOTIFY=SUCCESS,FAILURE"])

    def send(self, server, reader, size):
        content, name = os.urandom(size), f"<{time.time_ns()}@client.example>"
        command = ["openssl", "cms", "-encrypt", "-binary", "-aes-256-gcm", "-crlfeol", reader.card.path]
        encrypted = subprocess.run(command, input=content, capture_output=True, check=True).stdout
        header = f"From: {self.address}\nTo: {reader.address}\nMessage-ID: {name}\nX-KIM-Dienstkennung: Arztbrief;V1.0\n"
        self.submit(server, reader.address, b"\r\n".join((header.encode() + encrypted).splitlines()) + b"\r\n")
        reader.expected[name] = content
        self.unconfirmed.add(name)

    def fetch(self, server):
        """Fetches and deletes with mpop, and returns whether there may be more. Each message must be the one that was sent."""
        options = {"host": server.for_clients, "user": self.address, "passwordeval": f"echo {PASSWORD}", "tls": "on", "tls-starttls": "off"}
        options |= {"tls-trust-file": self.trusted, "tls-host-override": server.name}
        options |= {"only-new": "off", "uidls-file": self.maildir.path / "uidls"}
        options |= {"tls-cert-file": self.holder.path, "tls-key-file": self.holder.key_path, "delivery": f"maildir,{self.maildir.path}"}
        logins = len(server.events("login"))
        result = run("mpop", *(f"--{name}={value}" for name, value in options.items()), timeout=300, check=False)
        is_overtaken = b"Message no longer exists" in result.stderr  # a deletion has arrived from the other datacenter
        if b"authentication failed" in result.stderr:
            # Just after a cut, a lock of the other datacenter can arrive before its release, and cannot be checked there yet.
            refusals = until(lambda: {login["result"] for login in server.events("login")[logins:]} - {"ok"})
            assert refusals == {"busy"}, server.log_tail()
            return True
        assert result.returncode == 0 or is_overtaken, result.stderr
        paths = list(self.maildir.path.glob("new/*"))
        for path in paths:
            header = email.parser.BytesHeaderParser(policy=email.policy.default).parsebytes(path.read_bytes()[: 64 * KB])
            if header.get_content_type() == "multipart/report":
                assert header["Subject"] == "Zustellbestätigung" and b"Arrival-Date: " in path.read_bytes(), path.read_text()
                self.unconfirmed.discard(header["In-Reply-To"])
            elif (content := self.expected.pop(header["Message-ID"], None)) is not None:
                assert run("openssl", "cms", "-decrypt", "-in", path, "-inkey", self.card.key_path).stdout == content
            path.unlink()
        return bool(paths) or is_overtaken

    def fetch_all(self, *servers):
        def is_complete():
            for server in servers:
                self.fetch(server)
            return not (self.expected or self.unconfirmed) or time.sleep(0.5)

        until(is_complete, 300)


def test_two_operators_exchange_encrypted_mail(cluster, keyspace, tmp_path):
    with contextlib.ExitStack() as stack:
        network = Network(stack, cluster, tmp_path)
        west, east = (
            network.join(ClusterServer(cluster, place.name, 0, keyspace, request_timeout_ms=4 * REQUEST_TIMEOUT_MS),
                         f"{place.name}.{A}", [place.guest(0), place.guest(1)])
            for place in cluster.datacenters
        )  # fmt: skip
        other = network.join(Server(), f"mx.{B}", [f"{SERVICES}.10", f"{SERVICES}.11"])
        ann, bob = Practice(network, west, A), Practice(network, other, B)
        stack.callback(west.cli, "retention", "remove", A, "--yes")
        until(lambda: east.cli("user", "show", ann.address, check=False).returncode == 0)

        for size in (10 * KB, 15 * MB):
            ann.send(west, bob, size)
            bob.send(other, ann, size)
        ann.fetch_all(west)
        bob.fetch_all(other)

        bob.send(other, ann, 2 * MB)
        cluster.cut()
        for server, size in ((west, 100 * KB), (east, MB)):
            ann.send(server, bob, size)
            bob.send(other, ann, size)
        ann.fetch_all(west, east)
        bob.fetch_all(other)

        ann.send(east, ann, 500 * KB)
        cluster.heal()
        ann.fetch_all(west)
        until(lambda: not ann.fetch(east) and not ann.fetch(west), 300)
        assert cluster.paxos_writes() == 0
        assert {event["value"] for event in other.events("message-header")} == {"Arztbrief;V1.0"}

        with pytest.raises(smtplib.SMTPSenderRefused):
            ann.submit(west, bob.address, b"\r\n", sender=f"practice+tag@{A}")
        network.responders["clients"].set(bob.holder, is_revoked=True)
        other.cli("reload")
        with pytest.raises((ssl.SSLError, smtplib.SMTPServerDisconnected, ConnectionError)):
            bob.send(other, ann, 10 * KB)
