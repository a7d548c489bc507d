# SPDX-License-Identifier: Apache-2.0
"""interimap, mbsync, imapflow and Jakarta Mail over IMAP, with their default settings."""

import json

import pytest
from test_imap import Mbsync, imap, ok

from support import jakarta
from support.packages import node_environment
from support.process import run

IMAPFLOW = "imapflow@2.15.0"
SUBJECTS = ["Größe", "заказ", "tea"]


def deliver(account):
    account.deliver(*(f"From: u{n}@example.net\r\nSubject: {subject}\r\n\r\nText\r\n".encode() for n, subject in enumerate(SUBJECTS)))


def test_interimap_does_not_bring_a_cleared_flag_back(make_account, tmp_path):
    accounts = {"local": make_account(), "remote": make_account()}
    config = tmp_path / "config"
    config.write_text(
        "database = sync.db\n"
        + "".join(
            f"[{side}]\ntype = imaps\nhost = localhost\nport = {one.server.port('imap', 'implicit')}\nusername = {one.user}\n"
            f"password = {one.password}\nSSL_CAfile = {one.server.authority.certificate}\n"
            for side, one in accounts.items()
        )
    )

    def sync():
        result = run("interimap", f"--config={config}", env={"HOME": str(tmp_path), "XDG_DATA_HOME": str(tmp_path)})
        assert b"onflict" not in result.stderr

    sync()
    for number, account in enumerate(accounts.values(), 1):
        with imap(account) as client:
            ok(client.append("INBOX", "(\\Seen)", None, b"Subject: %d\r\n\r\nText\r\n" % number))
            sync()
            ok(client.select("INBOX"))
            ok(client.store(str(number), "-FLAGS", "(\\Seen)"))
        sync()
        for one in accounts.values():
            with imap(one) as client:
                assert ok(client.select("INBOX")) == [b"%d" % number] and ok(client.search(None, "SEEN")) == [b""]


def test_mbsync_is_told_why_a_decomposed_folder_name_is_refused(make_server, make_account, tmp_path):
    mbsync = Mbsync(make_account(on=make_server()), tmp_path)
    mbsync.box("Cafe&AwE-").add(b"Subject: tea\n\nText\n")
    for _ in range(3):
        with pytest.raises(AssertionError, match="normalization form C"):
            mbsync.run()
    (tmp_path / "mail" / "Cafe&AwE-").rename(tmp_path / "mail" / "Caf&AOk-")
    for _ in range(3):
        mbsync.run()
    assert sorted(path.name for path in (tmp_path / "mail").iterdir()) == ["Caf&AOk-", "INBOX"]
    assert len(mbsync.messages("Caf&AOk-")) == 1


FLOW = r"""
import { ImapFlow } from "imapflow";
const [port, user, pass] = process.argv.slice(1);
const client = new ImapFlow({ host: "localhost", port: Number(port), secure: true, auth: { user, pass }, logger: false });
await client.connect();
await client.mailboxCreate("Sent");
await client.mailboxCreate("Büro");
await client.mailboxOpen("inbox");
const seen = {
    words: [await client.search({ subject: "Größe" }), await client.search({ subject: "заказ" })],
    senders: await client.search({ or: Array.from({ length: 200 }, (_, n) => ({ from: `u${n + 1}@example.net` })) }),
    subjects: (await client.fetchAll("1:*", { envelope: true })).map((message) => message.envelope.subject),
};
await client.messageMove("1", "Büro");
await client.append("Büro", "Subject: new\r\n\r\nText\r\n", ["\\Seen"]);
const { messages, unseen } = await client.status("Büro", { messages: true, unseen: true });
seen.status = [messages, unseen];
seen.folders = Object.fromEntries((await client.list()).map((folder) => [folder.path, folder.specialUse ?? null]));
await client.logout();
console.log(JSON.stringify(seen));
"""


def test_imapflow(account):
    node, directory = node_environment(IMAPFLOW)
    deliver(account)
    arguments = (account.server.port("imap", "implicit"), account.user, account.password)
    trust = {"NODE_EXTRA_CA_CERTS": str(account.server.authority.certificate)}
    assert json.loads(run(node, "--input-type=module", "--eval", FLOW, "--", *arguments, cwd=directory, env=trust).stdout) == {
        "words": [[1], [2]],
        "senders": [2, 3],
        "subjects": SUBJECTS,
        "status": [2, 1],
        "folders": {"INBOX": "\\Inbox", "Sent": "\\Sent", "Büro": None},
    }


SEARCHES = """
import jakarta.mail.*;
import jakarta.mail.search.*;
import java.util.*;

public class Main {
    public static void main(String[] arguments) throws Exception {
        SearchTerm[] senders = new SearchTerm[200];
        Arrays.setAll(senders, n -> new FromStringTerm("u" + (n + 1) + "@example.net"));
        for (int at = 0; at < arguments.length; at += 3) {
            try (Store store = Session.getInstance(new Properties()).getStore("imap")) {
                store.connect("127.0.0.1", Integer.parseInt(arguments[at]), arguments[at + 1], arguments[at + 2]);
                Folder inbox = store.getFolder("INBOX");
                inbox.open(Folder.READ_ONLY);
                for (SearchTerm term : List.of(new SubjectTerm("Größe"), new OrTerm(senders), new SubjectTerm("заказ"))) {
                    System.out.println(Arrays.stream(inbox.search(term)).map(Message::getMessageNumber).toList());
                }
            }
        }
    }
}
"""


def test_jakarta_mail_searches(account, make_server, make_account):
    """With UTF8=ACCEPT it sends only the low byte of each character, so Cyrillic needs that capability hidden."""
    other = make_account(on=make_server(settings={"imap": {"hidden_capabilities": ["UTF8=ACCEPT"]}}))
    arguments = []
    for one in (account, other):
        deliver(one)
        arguments += [str(one.server.port("imap")), one.user, one.password]
    found = [json.loads(line) for line in jakarta.run(SEARCHES, *arguments).splitlines()]
    assert (found[:2], found[3:]) == ([[1], [2, 3]], [[1], [2, 3], [2]])
