# SPDX-License-Identifier: Apache-2.0
"""Follows the numbered steps of docs/cluster/james.md under load, on a keyspace that only James has used."""

import json
import os
import re
import shlex
import subprocess
import textwrap
import uuid

import pytest
import yaml
from james_doctor import james_findings, statements_of_doctor
from james_traffic import Traffic, wait_until
from shared_keyspace import DATACENTER, PASSWORD, new_name

from support.documents import fenced_blocks, section
from support.imap import Client
from support.james import James
from support.posthouse import ROOT, Server

PAGE = ROOT / "docs/cluster/james.md"
MOVE, RETURN = "Moving to Posthouse", "Moving back to James"
ROUTING = re.compile(r"\b(Close|Route) ([^.]+?) (?:on|to) (James|Posthouse)\b")
PROTOCOLS = ("imap", "pop3", "lmtp")
OPERATIONS_PER_STEP = 10
REINDEX = 'curl -fsS -X POST "$JAMES/mailboxes?task=reIndex"'  # the only step not tested: it needs OpenSearch


def steps(heading):
    items = re.findall(r"(?m)^(\d+\. )(.*\n(?:(?: {3}.*)?\n)*)", section(PAGE, heading))
    return [textwrap.dedent(" " * len(number) + text) for number, text in items]


def routing(step):
    """(verb, protocol, server) of each routing instruction."""
    found = ROUTING.findall(step)
    return [(verb, protocol, server) for verb, names, server in found for protocol in PROTOCOLS if protocol in names.lower()]


def test_the_page_keeps_imap_clients_off_james_while_posthouse_writes():
    instructions = [one for heading in (MOVE, RETURN) for step in steps(heading) for one in routing(step)]
    assert instructions[:2] == [("Close", "imap", "James"), ("Route", "imap", "Posthouse")]
    assert instructions[-2:] == [("Close", "imap", "Posthouse"), ("Route", "imap", "James")]
    assert len(instructions) == 8


class Operator:
    """Does what a step says."""

    def __init__(self, james, posthouse, traffic, session):
        self.james, self.posthouse, self.traffic, self.session = james, posthouse, traffic, session

    def follow(self, heading):
        for step in steps(heading):
            print(f"{heading}: {step}")
            settings, scripts, instructions = fenced_blocks(step, "yaml"), fenced_blocks(step, "sh"), routing(step)
            assert settings or scripts or instructions, "the step has nothing to do"
            for block in settings:
                self.configure(yaml.safe_load(block))
            for verb, protocol, server in instructions:
                if verb == "Close":
                    self.traffic.close(protocol)
                else:
                    self.traffic.route(protocol, self.james if server == "James" else self.posthouse)
            for command in "".join(scripts).splitlines():
                self.run(command)
            self.traffic.await_progress(OPERATIONS_PER_STEP)

    def configure(self, settings):
        for name, keys in settings.items():
            self.posthouse.config.setdefault(name, {}).update(keys)
        self.posthouse.write_config()

    def run(self, command):
        special = {
            "systemctl start posthouse": self.posthouse.start, "posthouse drain": self.posthouse.drain, "posthouse doctor": self.doctor,
            "systemctl start james": self.james.start, "systemctl stop james": self.james.stop,
        }  # fmt: skip
        program, *arguments = shlex.split(command)
        if command in special:
            special[command]()
        elif program == "posthouse":
            self.posthouse.cli(*arguments, timeout=600)
        elif command == REINDEX:
            status, answer = self.james.request("POST", "/mailboxes?task=reIndex")
            assert status == 400 and "Supported values" in answer["details"], "this James has a search index: run the command"
        elif program == "sleep":
            subprocess.run([program, *arguments], check=True)
        else:
            assert program == "curl" and '"$JAMES/' in command, command
            self.await_empty_queue(command)

    def doctor(self):
        statements = statements_of_doctor(self.posthouse, self.james.node, self.session)
        assert statements and all(text.upper().startswith("SELECT ") for text in statements), statements
        findings = james_findings(self.posthouse)
        assert [finding for finding in findings if finding["state"] == "wrong"] == []
        assert any("open IMAP sessions on James" in finding["what"] for finding in findings)

    def await_empty_queue(self, command):
        environment = {"PATH": os.environ["PATH"], "JAMES": "http://{}:{}".format(*self.james.address("webadmin"))}

        def request():
            return json.loads(subprocess.check_output(["sh", "-c", command], env=environment, timeout=300))

        wait_until(lambda: request()["size"] == 0, "an empty queue")


def new_user_with_inbox_only(james):
    """James creates Drafts, Sent and others at the first login. The ledger expects only the mailboxes that it creates."""
    name = new_name()
    james.user_add(name, PASSWORD)
    james.admin("PUT", f"/users/{name}/mailboxes/INBOX")
    with Client(james.address("imap"), name, PASSWORD) as client:
        client.command(b'LIST "" "*"')
        for mailbox in {line.words[4] for line in client.lines} - {b"INBOX"}:
            client.command(b"DELETE " + mailbox)
    return name


def check(traffic):
    """Compares the ledger with the servers that the protocols are routed to."""
    traffic.stop()
    traffic.ledger.check()


def maildrops(traffic):
    return [(account.uidl(), account.fetch()) for account in traffic.ledger.accounts]


@pytest.mark.long
def test_the_move_and_the_return_lose_nothing(node, session, tmp_path):
    keyspace = f"move_{uuid.uuid4().hex[:8]}"
    cassandra = {"contact_points": [f"{node.address}:{node.port}"], "local_datacenter": DATACENTER, "keyspace": keyspace}
    with James(tmp_path, node, keyspace) as james:
        traffic = Traffic(james, [new_user_with_inbox_only(james) for _ in range(5)], PASSWORD, seed=1)
        posthouse = Server({"store": {"engine": "cassandra"}, "cassandra": cassandra})
        operator = Operator(james, posthouse, traffic, session)
        try:
            for protocol in PROTOCOLS:
                traffic.route(protocol, james)
            operator.follow(MOVE)
            assert set(traffic.router.servers.values()) == {posthouse} and james.process is None
            check(traffic)

            for protocol in PROTOCOLS:
                traffic.route(protocol, posthouse)
            operator.follow(RETURN)
            assert set(traffic.router.servers.values()) == {james} and posthouse.process is None
            check(traffic)

            on_james = maildrops(traffic)
            traffic.router.servers["pop3"] = posthouse.start()
            assert maildrops(traffic) == on_james
        finally:
            traffic.stop()
            posthouse.close()
