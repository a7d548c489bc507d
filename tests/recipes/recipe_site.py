# SPDX-License-Identifier: Apache-2.0
"""A machine that `posthouse init --acme` has set up, with its CA and name server. The test is the only other host."""

import contextlib
import imaplib
import pathlib
import re
import shutil
import smtplib
import ssl
import typing

import yaml
from drill import CONFIG, edit_config, eventually
from machines import NETWORK, PATIENCE_SECONDS, ROUTER, Machine, Site, ip
from manual import Procedure

from support.pebble import Pebble
from support.posthouse import Server
from support.process import run

ADDRESS = f"{NETWORK}.1"
HOSTNAME = "mx.example.org"
NAMES = [f"{label}.example.org" for label in ("mx", "webmail", "dav", "autoconfig", "autodiscover", "mta-sts")]
OTHER_CLIENT = f"{NETWORK}.253"
PASSWORD = "correct-horse-battery"
FAILURES = 4  # that cause a lockout
# The directories in /var that the packages create.
DIRECTORIES = ["lib/php/sessions", "lib/radicale/collections", "www/html",
               *(f"{parent}/{name}" for parent in ("lib", "log") for name in ("clamav", "nginx", "redis", "roundcube", "rspamd"))]


class Response(typing.NamedTuple):
    status: int
    text: str


class RecipeSite(Site):
    def open(self):
        super().open()
        ip(f"address add {OTHER_CLIENT}/32 dev lo")
        self.ca = self.enter_context(Pebble(80, 443, address=ROUTER, rejected_nonce_percent=0))
        self.ca.records.update({(name, "A"): [ADDRESS] for name in NAMES})
        self.ca.start()
        self.host = self.enter_context(contextlib.closing(Machine(self.machines, 1)))
        self.host.connect()
        self.host.install()
        self.shell = self.host.shell
        self.prepare_system()
        self.shell(f"echo {PASSWORD} | posthouse init --force --yes --password-stdin --hostname {HOSTNAME} --domain example.org "
                   f"--user admin --acme {self.ca.url} --acme-ca-file /etc/posthouse/ca.pem")  # fmt: skip
        edit_config(self.host, auth={**Server.hash_cost, "failures": FAILURES, "failure_delay_ms": 0}, acme={"domains": ["none.example"]})
        self.shell("systemctl restart posthouse")
        eventually(self.served_certificate)

    def prepare_system(self):
        """Adds the stand-ins and directories, and makes the machine use the test's name server and trust its CA."""
        self.host.path("/bin/systemctl").rename(self.host.path("/bin/drill-systemctl"))
        shutil.copytree(pathlib.Path(__file__).parent / "stand_ins", self.host.path("/bin"), dirs_exist_ok=True)
        archive = run("tar", "-C", "/var", "-c", "--no-recursion", *DIRECTORIES, "--recursion", "lib/roundcube").stdout
        run("sh", "-c", 'umask 022; tar -C "$0" -x', self.host.path("/var"), stdin=archive)
        self.host.path("/var/run").symlink_to("/run")
        self.write("/etc/resolv.conf", f"nameserver {ROUTER}\n")
        self.write("/etc/hosts", "127.0.0.1 localhost\n", "a")
        self.write("/etc/posthouse/ca.pem", self.ca.ca_file.read_text())
        self.write("/etc/ssl/certs/ca-certificates.crt", self.ca.ca_file.read_text() + self.ca.root.read_text())
        self.write("/etc/letsencrypt/cli.ini", f"server = {self.ca.url}\nnon-interactive = true\n", "a")

    def write(self, name, text, mode="w"):
        with open(f"/proc/{self.host.pid}/root{name}", mode) as file:
            file.write(text)

    def follow(self, steps, *numbers):
        """Does what the numbered steps say: writes their file or merges their settings, and runs their commands."""
        for number in numbers or steps.steps:
            text = steps.steps[number]
            if "```yaml" in text:
                edit_config(self.host, **steps.settings(number))
            elif "```" in text:
                verb, name, content = re.match(r"(?s)(Write|Append to) `(/\S+)`.*?```\w*\n(.*?)```", text).groups()
                self.write(name, content, "w" if verb == "Write" else "a")
            if steps.lines(number):
                steps.run(number, self.host)

    def set_up_web_server(self):
        config = yaml.safe_load(self.host.path(CONFIG).read_text())
        config["listeners"] = [one for one in config["listeners"] if not one["address"].endswith((":443", ":80"))]
        self.host.path(CONFIG).write_text(yaml.safe_dump(config))
        with Procedure("tasks/webmail.md", "Setting up nginx") as steps:
            self.follow(steps)
        eventually(lambda: self.http(f"https://{HOSTNAME}/account/").status == 200)

    def served_certificate(self):
        return self.ca.served((ADDRESS, 993), HOSTNAME)

    def user(self, name):
        self.shell(f"echo {PASSWORD} | posthouse user add {name}@example.org --password-stdin")
        return f"{name}@example.org"

    def http(self, url, *options, source=ROUTER):
        """Runs curl. The status is 0 if there was no response."""
        done = run("curl", "-sS", "--noproxy", "*", "--connect-to", f"::{ADDRESS}:", "--interface", source, "--cacert", self.ca.root,
                   "--write-out", "%{http_code}", *options, url, check=False)  # fmt: skip
        return Response(int(done.stdout[-3:]), (done.stdout[:-3] + done.stderr).decode())

    def trust(self):
        context = ssl.create_default_context(cafile=self.ca.root)
        context.check_hostname = False
        return context

    def imap(self, user):
        client = imaplib.IMAP4_SSL(ADDRESS, ssl_context=self.trust(), timeout=PATIENCE_SECONDS)
        client.login(user, PASSWORD)
        return client

    def count(self, user, mailbox):
        with self.imap(user) as client:
            return int(client.select(mailbox)[1][0])

    def send(self, sender, recipient, message):
        """Returns the last reply. A local sender logs in."""
        is_local = sender.endswith("@example.org")
        with smtplib.SMTP(ADDRESS, 587 if is_local else 25, "mail.example.net", PATIENCE_SECONDS) as client:
            client.starttls(context=self.trust())
            client.ehlo()
            if is_local:
                client.login(sender, PASSWORD)
            reply = client.mail(sender)
            reply = client.rcpt(recipient) if reply[0] == 250 else reply
            reply = client.data(message) if reply[0] == 250 else reply
        return f"{reply[0]} {reply[1].decode()}"
