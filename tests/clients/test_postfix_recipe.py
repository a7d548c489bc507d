# SPDX-License-Identifier: Apache-2.0
"""The recipes of docs/tasks/routing.md, run as written against Postfix with Debian's own main.cf and master.cf.

Postfix and Posthouse share a private network and private copies of Postfix's directories and /run. Needs root.
"""

import pathlib
import subprocess

import pytest
import yaml
from support.documents import fenced_blocks, section
from support.posthouse import ROOT
from support.process import WITH_US, run, until

PAGE = ROOT / "docs/tasks/routing.md"
TCP, UNIX = "LMTP over TCP", "LMTP over a unix socket"
USER, PASSWORD = "alice@example.org", "correct-horse-battery"
CLIENT = "192.0.2.1"  # on the private loopback interface, and outside mynetworks

# What `apt install postfix` leaves for an "Internet Site" with the mail name example.org, and what its service runs.
SET_UP = f"""
set -e
ip link set lo up
ip address add {CLIENT}/32 dev lo
for directory in /run /var/spool/postfix /var/lib/postfix /var/log; do
    mount -t tmpfs -o mode=755 tmpfs $directory
done
cp -a /etc/postfix /run/etc-postfix
mount --bind /run/etc-postfix /etc/postfix
cp /usr/share/postfix/master.cf.dist /etc/postfix/master.cf
cp /usr/share/postfix/main.cf.debian /etc/postfix/main.cf
mkdir /run/posthouse /var/spool/postfix/etc
chown postfix /var/lib/postfix
postconf myhostname=mx.example.org 'mydestination=$myhostname, example.org, localhost' mynetworks=127.0.0.0/8 \
    recipient_delimiter=+ inet_protocols=ipv4 alias_maps= alias_database= maillog_file=/var/log/maillog \
    'smtpd_relay_restrictions=permit_mynetworks permit_sasl_authenticated defer_unauth_destination' smtpd_peername_lookup=no
/usr/lib/postfix/configure-instance.sh -
postfix start
echo ready
while :; do sleep 3600 & wait $!; done
"""


class MailHost:
    """A running Postfix as Debian installs it. All its processes end with the PID namespace.

    It keeps the machine's /proc, because the server runs outside that namespace and needs /proc/self."""

    def __init__(self):
        self.holder = subprocess.Popen(
            [*WITH_US, "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", SET_UP],
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"ready\n", "Postfix did not start"
        init = pathlib.Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children").read_text().strip()
        self.enter = ["nsenter", "-t", init, "--net", "--mount"]

    def shell(self, script):
        return run(*self.enter, "--pid", "sh", "-ec", script, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}).stdout.decode()

    def send(self, recipient, body):
        """Returns the SMTP dialogue."""
        return run(*self.enter, "swaks", "--server", f"{CLIENT}:25", "--local-interface", CLIENT, "--helo", "client.example.net",
                   "--from", "bob@example.net", "--to", recipient, "--body", body, check=False).stdout.decode()

    def wait_until_delivered(self):
        until(lambda: self.shell("postqueue -j") == "")

    def close(self):
        try:
            print(self.shell("cat /var/log/maillog"))
        finally:
            self.holder.kill()
            self.holder.communicate()


@pytest.fixture
def host():
    one = MailHost()
    yield one
    one.close()


@pytest.mark.parametrize("headings", [[TCP], [TCP, UNIX]], ids=["tcp", "unix"])
def test_recipe_delivers_and_refuses_unknown_recipients(host, make_server, headings):
    (configuration,) = fenced_blocks(section(PAGE, headings[-1]), "yaml")
    pop3 = {"protocol": "pop3", "address": "127.0.0.1:110", "tls": "none"}
    server = make_server(listeners=[*yaml.safe_load(configuration)["listeners"], pop3], prefix=host.enter)
    server.user_add(USER, PASSWORD)
    server.alias_add("sales@example.org", USER)
    for heading in headings:
        (commands,) = fenced_blocks(section(PAGE, heading), "sh")
        host.shell(commands)
    until(lambda: host.shell("cat /var/log/maillog").count("reload -- version") > 0)

    def fetch(number):
        return run(*host.enter, "curl", "-sS", "-u", f"{USER}:{PASSWORD}", f"pop3://127.0.0.1/{number}").stdout.decode()

    recipients = [USER, "sales@example.org", "alice+tag@example.org"]
    for number, recipient in enumerate(recipients, 1):
        assert "250 2.0.0 Ok: queued" in host.send(recipient, f"for {recipient}")
        host.wait_until_delivered()
        assert f"\r\n\r\nfor {recipient}\r\n" in fetch(number)
    assert "<** 550 5.1.1 <nobody@example.org>" in host.send("nobody@example.org", "refused")
    assert "Relay access denied" in host.send("carol@example.net", "refused")

    # During an outage mail is queued or deferred, never refused permanently.
    server.stop()
    assert "250 2.0.0 Ok: queued" in host.send(USER, "queued")
    assert "<** 450 " in host.send("alice+new@example.org", "deferred")
    server.start()
    host.shell("postqueue -f")
    host.wait_until_delivered()
    assert "\r\n\r\nqueued\r\n" in fetch(4)
    assert len(fetch("").splitlines()) == 4
