# SPDX-License-Identifier: Apache-2.0
"""Cyrus as a peer of tools/run-bench. Its Debian packages cannot be installed beside Dovecot's, so they are unpacked beside the
store; what they want besides is in tools/packages.txt. The machine's own configuration, user and service of Cyrus are not used, nor made."""

import os
import pathlib
import pwd
import shutil
import subprocess
import tempfile

from servers import DOMAIN, PASSWORD, Server, free_port

PACKAGES = ("cyrus-common", "cyrus-imapd", "cyrus-pop3d")


def fetch(directory):
    """DIRECTORY with the packages; they are fetched once."""
    if not directory.exists():
        with tempfile.TemporaryDirectory(prefix="cyrus-", dir=directory.parent) as temporary:
            packages = pathlib.Path(temporary) / "packages"
            packages.mkdir()
            needs = subprocess.run(["apt-cache", "depends", *PACKAGES], stdout=subprocess.PIPE, text=True, check=True).stdout.split()
            old_pcre = {"libpcre3"} & set(needs)  # tools/install-packages skips it if its successor is installed
            command = ["apt-get", "-q", "-o", "APT::Sandbox::User=root", "download", *PACKAGES, *old_pcre]
            subprocess.run(command, cwd=packages, check=True, stdout=subprocess.DEVNULL)
            packages.rename(directory)
    return directory


class Cyrus(Server):
    """At its best: processes that wait for the next client, an hour if need be, and serve a thousand, hashed directories, no look-ups of
    Unix groups, idled for who is in IDLE. Duplicate suppression and the cache of STATUS are off: each is a database that a delivery would
    write and sync.

    What LMTP acknowledges is on disk, as with us: by strace it syncs the message's file, cyrus.cache, the quota's file and cyrus.index, in
    this order, and then answers. It does not sync the directories that got a new name."""

    name = "cyrus"

    def __init__(self, directory, packages):
        super().__init__(directory)
        files = directory / "files"
        self.programs = files / "usr" / "lib" / "cyrus" / "bin"
        self.environment = {**os.environ, "LD_LIBRARY_PATH": f"{files}/usr/lib/x86_64-linux-gnu:{files}/lib/x86_64-linux-gnu"}
        self.user = pwd.getpwnam("mail") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
        self.passwords = directory / "sasldb2"
        self.ports = {protocol: free_port() for protocol in ("lmtp", "pop3", "pop3s", "imap", "imaps")}
        self.settings = directory / "imapd.conf"
        self.settings.write_text(
            f"""
cyrus_user: {self.user.pw_name}
configdirectory: {directory}/state
defaultpartition: default
partition-default: {directory}/mail
sievedir: {directory}/sieve
hashimapspool: yes
fulldirhash: yes
unixhierarchysep: yes
virtdomains: userid
defaultdomain: elsewhere.example
autocreate_quota: 0
autocreate_post: yes
duplicatesuppression: no
statuscache: no
unix_group_enable: no
allowplaintext: yes
sasl_mech_list: PLAIN
sasl_pwcheck_method: auxprop
sasl_auxprop_plugin: sasldb
sasl_sasldb_path: {self.passwords}
tls_server_cert: {self.certificate}
tls_server_key: {self.key}
""",
            encoding="utf-8",
        )
        self.services = directory / "cyrus.conf"
        self.services.write_text(
            f"""
START {{
  recover {self.command("ctl_cyrusdb", "-r")}
}}
DAEMON {{
  idled {self.command("idled")}
}}
SERVICES {{
{self.service("lmtp", "lmtpd", "-a")}
{self.service("pop3", "pop3d")}
{self.service("pop3s", "pop3d", "-s")}
{self.service("imap", "imapd")}
{self.service("imaps", "imapd", "-s")}
}}
EVENTS {{
  checkpoint {self.command("ctl_cyrusdb", "-c")} period=30
}}
""",
            encoding="utf-8",
        )
        for name in ("state/db", "state/socket", "mail", "sieve"):
            (directory / name).mkdir(parents=True)
        for path in (directory, *directory.rglob("*")):
            self.give_away(path)
        for package in packages.glob("*.deb"):
            subprocess.run(["dpkg-deb", "--extract", package, files], check=True)

    def command(self, program, options=""):
        return f'cmd="{self.programs}/{program} -C {self.settings} {options}"'

    def service(self, name, program, options=""):
        listener = f'listen="127.0.0.1:{self.ports[name]}" proto="tcp4" prefork=8 maxfds=1024'
        return f"  {name} {self.command(program, '-U 1000 -T 3600 ' + options)} {listener}"

    def give_away(self, path):
        shutil.chown(path, self.user.pw_uid, self.user.pw_gid)

    def start(self):
        command = [self.programs / "master", "-D", "-C", self.settings, "-M", self.services, "-p", self.directory / "master.pid"]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment)
        self.wait_until_ports_answer()
        return self

    def add_domain(self):
        """A mailbox is made by the first message or login."""

    def add_users(self, prefix, count):
        lines = "".join(f"{prefix}{n}\\00{DOMAIN}\\00userPassword\n{PASSWORD}\n" for n in range(count))
        subprocess.run(["db5.3_load", "-T", "-t", "hash", self.passwords], input=lines, text=True, check=True)
        self.give_away(self.passwords)
