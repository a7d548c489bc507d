# SPDX-License-Identifier: Apache-2.0
"""nsd with a signed root zone of the test's own, and unsigned zones below it."""

import itertools
import pathlib
import subprocess

from support.process import WITH_US, end, program, run, until

CONFIGURATION = """
server:
    ip-address: {address}
    username: ""
    database: ""
    zonesdir: {directory}
    zonelistfile: {directory}/zone.list
    xfrdfile: ""
    xfrdir: {directory}
    pidfile: ""
    logfile: {directory}/nsd.log
    rrl-ratelimit: 0
remote-control:
    control-enable: no
"""
hosts = itertools.cycle(range(1, 250))


def is_in(record, zone):
    return ("." + record.split()[0].lower().rstrip(".")).endswith("." + zone)


class NameServer:
    def __init__(self, directory, address=None):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir()
        self.address = address or f"127.53.0.{next(hosts)}"
        self.key = run("ldns-keygen", "-k", "-a", "ECDSAP256SHA256", ".", cwd=self.directory).stdout.decode().strip()
        self.trust_anchor = self.directory / f"{self.key}.ds"
        self.process = None

    @property
    def settings(self):
        """The `dns` section of a server that asks this name server."""
        return {"resolvers": [self.address], "trust_anchor_file": str(self.trust_anchor)}

    def publish(self, records, unsigned=(), ttl=1, after_signing=lambda zone: zone):
        """Serves these records, one per line, in place of the earlier ones. All names are absolute.

        Records in the zones named by UNSIGNED are insecure. AFTER_SIGNING edits the signed zone, to make records bogus."""
        lines = [line.strip() for line in records.splitlines() if line.strip()]
        start = f"$ORIGIN .\n$TTL {ttl}\n{{zone}}. SOA ns.test. hostmaster.test. 1 3600 600 86400 {ttl}\n{{zone}}. NS ns.test.\n"
        root = [line for line in lines if not any(is_in(line, zone) for zone in unsigned)]
        root += [f"ns.test. A {self.address}", *(f"{zone}. NS ns.test." for zone in unsigned)]
        (self.directory / "root").write_text(start.format(zone="") + "\n".join(root) + "\n")
        run("ldns-signzone", "-o", ".", "-i", "20200101", "root", self.key, cwd=self.directory)
        signed = self.directory / "root.signed"
        signed.write_text(after_signing(signed.read_text()))
        files = {".": signed.name}
        for zone in unsigned:
            files[zone] = f"{zone}.zone"
            (self.directory / files[zone]).write_text(start.format(zone=zone) + "".join(f"{line}\n" for line in lines if is_in(line, zone)))
        self.start(files)

    def start(self, files):
        self.stop()
        configuration, log = self.directory / "nsd.conf", self.directory / "nsd.log"
        zones = "".join(f'zone:\n    name: "{name}"\n    zonefile: "{file}"\n' for name, file in files.items())
        configuration.write_text(CONFIGURATION.format(address=self.address, directory=self.directory) + zones)
        log.write_text("")
        command = [*WITH_US, program("nsd"), "-d", "-c", configuration]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
        until(lambda: self.process.poll() is not None or "nsd started" in log.read_text())
        assert self.process.poll() is None and "error" not in log.read_text(), log.read_text()

    def stop(self):
        if self.process is not None:
            end(self.process, 0)
            self.process = None
            until(lambda: not run("ss", "-Hlntu", f"src {self.address}:53").stdout)
