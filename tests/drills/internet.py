# SPDX-License-Identifier: Apache-2.0
"""What a new site needs from the Internet, on the drill's router: the DNS, an ACME CA, and the mail server of example.net."""

import contextlib
import ipaddress
import shutil
import ssl

from machines import NETWORK, ROUTER, SERVICE, Site, ip

from support.dns import asking
from support.name_server import NameServer
from support.pebble import Pebble
from support.process import run
from support.remote_postfix import Postfix

CA = f"{NETWORK}.253"
RESOLVER = f"{NETWORK}.252"
REMOTE_RECORDS = f"""
example.net. MX 10 remote.example.net.
example.net. TXT "v=spf1 mx -all"
remote.example.net. A {ROUTER}
"""


class Internet(Site):
    def open(self):
        super().open()
        ip(f"address add {CA}/32 dev lo", f"address add {RESOLVER}/32 dev lo")
        self.name_server = NameServer(self.directory / "dns", RESOLVER)
        self.callback(self.name_server.stop)
        self.resolv_conf = self.directory / "resolv.conf"
        self.resolv_conf.write_text(f"nameserver {RESOLVER}\n")
        self.records = REMOTE_RECORDS
        self.ca = self.enter_context(Pebble(80, 443, address=CA, resolver=RESOLVER)).start()
        self.trust = ssl.create_default_context(cafile=self.ca.root)
        # Mail for example.org goes to its MX host. All other mail ends in the sink.
        postfix = Postfix(
            ROUTER,
            prefix=asking(self.resolv_conf),
            inet_interfaces=ROUTER,
            inet_protocols="ipv4",
            smtp_dns_support_level="enabled",
            smtp_tls_security_level="may",
            smtp_bind_address="0.0.0.0",
            transport_maps="inline:{example.org=smtp:example.org}",
        )
        self.remote = self.enter_context(contextlib.closing(postfix))

    def add_server(self, machine, name):
        """Leaves machine 1 with one address, whose PTR record is NAME. It then uses this DNS and trusts this CA."""
        ip(f"address del {SERVICE}/32 dev lo", prefix=machine.network_prefix)
        self.publish(f"{ipaddress.ip_address(f'{NETWORK}.1').reverse_pointer}. PTR {name}.")
        shutil.copy(self.name_server.trust_anchor, machine.path("/var/tmp/root.key"))
        machine.path("/var/tmp/ca.pem").write_text(self.ca.ca_file.read_text() + self.ca.root.read_text())
        machine.shell(f"""
            chmod 0644 /var/tmp/root.key /var/tmp/ca.pem
            mount --bind /var/tmp/root.key /usr/share/dns/root.key
            mount --bind /var/tmp/ca.pem /etc/ssl/certs/ca-certificates.crt
            rm -f /etc/resolv.conf
            echo nameserver {RESOLVER} >/etc/resolv.conf
        """)

    def publish(self, records):
        """Adds lines in the format of a zone file."""
        self.records += records + "\n"
        self.name_server.publish(self.records)

    def text_record(self, name):
        answer = run("drill", "-Q", "-t", name, "TXT", f"@{RESOLVER}").stdout.decode()
        return "".join(answer.split('"')[1::2])

    def client(self, *command, stdin=b""):
        """Runs a program that uses this DNS, and returns its output."""
        return run(*asking(self.resolv_conf), *command, stdin=stdin).stdout
