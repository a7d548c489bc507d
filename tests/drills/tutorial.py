# SPDX-License-Identifier: Apache-2.0
"""docs/start/tutorial.md, typed into a terminal, from the step after the installation.

Pebble replaces Let's Encrypt, curl the mail program and the browser, and the machine's own loopback interface the SSH tunnel.
"""

import email
import json
import re
import smtplib
from xml.etree import ElementTree

import pexpect
import yaml
from drill import ALICE, CONFIG, eventually
from machines import PATH, PATIENCE_SECONDS, ROUTER
from manual import Procedure, commands, missing_lines, pattern_of
from readers import PASSWORD

from support.process import run
from support.zones import signatures

PAGE = "start/tutorial.md"
HOST, BOB, CAROL = "mx.example.org", "bob@example.org", "carol@example.net"
# These checks of doctor concern the machine that runs the test.
NOT_THE_SITE = ("clock", "disk")


def on_terminal(machine, script, dialogue=(), codes=(0,)):
    """Runs a script and returns its output. DIALOGUE has the prompts, each followed by its answer. Passwords are answered too."""
    command, *words = *machine.prefix, "sh", "-ec", f"umask 022\n{script}"
    options = {"env": {"PATH": PATH}, "timeout": PATIENCE_SECONDS, "encoding": "utf-8", "dimensions": (50, 200)}
    with pexpect.spawn(command, words, **options) as terminal:
        for line in dialogue:
            prompt, answer = line.split("]:")
            terminal.expect(pattern_of(prompt) + r"\]: ")
            terminal.sendline(answer.strip())
        while terminal.expect([pexpect.EOF, r"(?i)(password|again)[^\n]*: $"]):
            terminal.sendline(PASSWORD)
    output = terminal.before.replace("\r\n", "\n")
    print(f"# {script}\n{output}")
    assert terminal.exitstatus in codes, output
    return output


def follow(steps, number, machine, **options):
    """Runs a step, and compares its output with the page."""
    output = on_terminal(machine, steps.script(number), **options)
    assert not missing_lines(steps.output(number), output)
    return output


def repeat(steps, number, machine):
    """Runs a step until its output is that of the page."""
    eventually(lambda: not missing_lines(steps.output(number), on_terminal(machine, steps.script(number))))


def message(sender, recipient, subject):
    return f"From: {sender}\r\nTo: {recipient}\r\nSubject: {subject}\r\n\r\nHello.\r\n".encode()


def set_up_the_server(internet, machine):
    with Procedure(PAGE, "Set up the server") as steps:
        assert steps.script(1).splitlines() == commands("start/install.md", "The Debian package")
        dialogue = [line.replace(": letsencrypt", f": {internet.ca.url}") for line in steps.output(2)]
        printed = on_terminal(machine, steps.script(2), dialogue)
        records = re.findall(r"(?m)^\S+ IN .*", printed)
        assert re.findall(r"(?m)^\S+ IN .*", follow(steps, 3, machine)) == records
        internet.publish("\n".join(records))
        steps.run(4, machine)
        repeat(steps, 5, machine)
        problems = re.findall(r"(?m)^PROBLEM +(\w+)", follow(steps, 6, machine, codes=(0, 65)))
        assert set(problems) <= set(NOT_THE_SITE)


def client_settings(internet, table):
    """Returns the IMAP and the SMTP URL of the page's table, which must be what Thunderbird finds."""
    rows = re.findall(r"\((IMAP|SMTP)\) \| `(\S+)` \| (\d+) \| SSL/TLS \| `(\S+)`", table)
    url = f"https://autoconfig.example.org/mail/config-v1.1.xml?emailaddress={ALICE}"
    document = ElementTree.fromstring(curl(internet, ALICE, url))
    for protocol, host, port, user in rows:
        server = document.find(f".//*[@type='{protocol.lower()}']")
        assert [server.findtext(name) for name in ("hostname", "port", "socketType")] == [host, port, "SSL"]
        assert server.findtext("username").replace("%EMAILADDRESS%", ALICE) == user
    return [f"{protocol.lower()}s://{host}:{port}" for protocol, host, port, _ in rows]


def curl(internet, user, *words, stdin=b""):
    options = ["-sSf", "--noproxy", "*", "--cacert", internet.ca.root, "--user", f"{user}:{PASSWORD}"]
    return internet.client("curl", *options, *words, stdin=stdin)


def write_as_carol(recipient):
    with smtplib.SMTP(ROUTER, 25, "client.example.net", PATIENCE_SECONDS) as client:
        client.sendmail(CAROL, [recipient], message(CAROL, recipient, "Re: first"))


def send_and_receive(internet, machine):
    with Procedure(PAGE, "Send and receive") as steps:
        imap, smtp = client_settings(internet, steps.steps[1])
        curl(internet, ALICE, smtp, "--mail-from", ALICE, "--mail-rcpt", CAROL, "--upload-file", "-", stdin=message(ALICE, CAROL, "first"))
        (sent,) = internet.remote.wait(seconds=PATIENCE_SECONDS)
        signed = sent.data[sent.data.index(b"DKIM-Signature:") :]
        assert [tags["d"] for tags in signatures(signed, internet.text_record)] == ["example.org"]
        repeat(steps, 2, machine)

        write_as_carol(ALICE)
        repeat(steps, 3, machine)
        reply = email.message_from_bytes(curl(internet, ALICE, f"{imap}/INBOX;MAILINDEX=1"))
        assert reply["Subject"] == "Re: first" and "spf=pass" in reply["Authentication-Results"]

        follow(steps, 4, machine)
        write_as_carol("info@example.org")
        eventually(lambda: machine.json(f"message list {BOB}"))
        assert b"To: info@example.org" in curl(internet, BOB, f"{imap}/INBOX;MAILINDEX=1")
        assert b"<html" in curl(internet, BOB, *re.findall(r"`(https:\S+)`", steps.steps[4]))


def back_up(machine):
    with Procedure(PAGE, "Back up every night") as steps:
        steps.run(1, machine)
        follow(steps, 2, machine)


def open_the_console(machine):
    with Procedure(PAGE, "Open the console") as steps:
        (listener,) = steps.settings(1)["listeners"]
        config = machine.path(CONFIG)
        line = yaml.safe_dump(listener, default_flow_style=True)
        config.write_text(config.read_text().replace("\nlisteners:\n", f"\nlisteners:\n  - {line}"))
        follow(steps, 2, machine)
        (url,) = re.findall(r"`(http:\S+)/`", steps.steps[4])
        assert f" -L {url.rsplit(':', 1)[1]}:{listener['address']} root@{HOST}" in steps.script(3)
    browser = [*machine.network_prefix, "curl", "-sSf", "--noproxy", "*", "--connect-to", f"::{listener['address']}"]
    assert b"<html" in run(*browser, f"{url}/", "--location", "--header", "Accept: text/html").stdout
    session = json.loads(run(*browser, f"{url}/session", "--json", json.dumps({"user": ALICE, "password": PASSWORD})).stdout)
    assert "lastSuccess" in json.loads(run(*browser, f"{url}/backup", "--oauth2-bearer", session["token"]).stdout)


def follow_tutorial(internet, machine):
    internet.add_server(machine, HOST)
    set_up_the_server(internet, machine)
    send_and_receive(internet, machine)
    back_up(machine)
    open_the_console(machine)
