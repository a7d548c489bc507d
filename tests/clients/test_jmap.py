# SPDX-License-Identifier: Apache-2.0
"""JMAP by jmapc, as somebody else reads the RFCs: mailboxes, messages, keywords, moves, a draft that is sent."""

import json
import os
import subprocess

from support.packages import environment

JMAPC = "jmapc==0.4.0"
PASSWORD = "correct-horse-battery"
USER = "alice@example.org"
MESSAGES = [
    f"Message-ID: <{i}@example.net>\r\nFrom: Bob <bob@example.net>\r\nTo: {USER}\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe?= {i}\r\n"
    f"Date: Sat, 19 Dec 2026 10:0{i}:00 +0100\r\n\r\nTea at {i}?\r\n".encode()
    for i in range(3)
]
PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))

# Runs in the environment that has jmapc; says what it saw as JSON.
SCRIPT = r"""
import json, pathlib, sys
from jmapc import (Client, Comparator, Email, EmailAddress, EmailBodyPart, EmailBodyValue, EmailQueryFilterCondition, EmailSubmission,
                   Address, Envelope, Mailbox, Ref)
from jmapc.methods import (EmailChanges, EmailGet, EmailQuery, EmailSet, EmailSubmissionSet, IdentityGet, MailboxGet, MailboxSet,
                           SearchSnippetGet, ThreadGet)

host, user, password, directory = sys.argv[1:]
directory = pathlib.Path(directory)
client = Client.create_with_password(host=host, user=user, password=password)
seen = {}

def ask(*methods):
    return [one.response for one in client.request(list(methods), raise_errors=True)]

(boxes,) = ask(MailboxGet(ids=None))
seen["mailboxes"] = [(one.name, one.role, one.total_emails, one.unread_emails) for one in boxes.data]
inbox = boxes.data[0].id
query, mails, threads = ask(
    EmailQuery(filter=EmailQueryFilterCondition(in_mailbox=inbox), sort=[Comparator(property="receivedAt", is_ascending=True)], limit=10),
    EmailGet(ids=Ref("/ids"), fetch_all_body_values=True),
    ThreadGet(ids=Ref("/list/*/threadId")))
seen["mails"] = [[one.subject, one.mail_from[0].name, one.sent_at.isoformat(), one.preview, one.body_values[one.text_body[0].part_id].value]
                 for one in mails.data]
seen["threads"] = len(threads.data)

made, = ask(MailboxSet(create={"d": Mailbox(name="Drafts", role="drafts"), "w": Mailbox(name="Work")}))
drafts, work = made.created["d"].id, made.created["w"].id
ids = [one.id for one in mails.data]
ask(EmailSet(update={ids[0]: {"keywords/$seen": True, "keywords/$flagged": True}, ids[1]: {"mailboxIds": {work: True}}}))
changed, = ask(EmailGet(ids=ids, properties=["keywords", "mailboxIds"]))
seen["keywords"] = [one.keywords for one in changed.data]
seen["places"] = [list(one.mailbox_ids) == [work] for one in changed.data]
changes, = ask(EmailChanges(since_state=mails.state))
seen["changes"] = [sorted(changes.updated) == sorted(ids[:2]), changes.created, changes.destroyed]

picture = client.upload_blob(directory / "tea.png")
identity = ask(IdentityGet())[0].data[0]
draft = Email(mailbox_ids={drafts: True}, keywords={"$draft": True}, mail_from=[EmailAddress(name="Älice", email=user)],
              to=[EmailAddress(name=None, email=user)], subject="Tee für zwei", body_values={"t": EmailBodyValue(value="Hallo ü\n")},
              text_body=[EmailBodyPart(part_id="t", type="text/plain")],
              attachments=[EmailBodyPart(blob_id=picture.id, type=picture.type, name="tea.png", disposition="attachment")])
stored, sent, *_ = ask(
    EmailSet(create={"draft": draft}),
    EmailSubmissionSet(create={"sent": EmailSubmission(
                           email_id="#draft", identity_id=identity.id,
                           envelope=Envelope(mail_from=Address(email=user), rcpt_to=[Address(email=user)]))},
                       on_success_update_email={"#sent": {"keywords/$draft": None, "keywords/$seen": True}}))
seen["sent"] = sent.created["sent"].undo_status.value
query, mails, snippets = ask(
    EmailQuery(filter=EmailQueryFilterCondition(in_mailbox=inbox, text="hallo")), EmailGet(ids=Ref("/ids")),
    SearchSnippetGet(ids=Ref("/ids", method=0), filter=EmailQueryFilterCondition(text="hallo")))
seen["received"] = [[one.subject, one.mail_from[0].name, one.has_attachment] for one in mails.data]
seen["snippet"] = snippets.data[0].preview
client.download_attachment(mails.data[0].attachments[0], directory / "back.png")
ask(EmailSet(destroy=ids))
seen["left"] = [one.total_emails for one in ask(MailboxGet(ids=[inbox, work, drafts]))[0].data]
print(json.dumps(seen))
"""


def test_jmapc(make_server, tmp_path):
    python = environment(JMAPC) / "python"
    server = make_server(listeners=[{"protocol": "jmap", "address": "127.0.0.1:0", "tls": "implicit"},
                                    {"protocol": "lmtp", "address": "127.0.0.1:0", "tls": "none"}])  # fmt: skip
    server.user_add(USER, PASSWORD)
    for message in MESSAGES:
        server.deliver(message, USER)
    (tmp_path / "tea.png").write_bytes(PICTURE)
    host = "{}:{}".format(*server.address("jmap", "implicit"))
    result = subprocess.run([python, "-c", SCRIPT, host, USER, PASSWORD, tmp_path], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                            timeout=120, env={**os.environ, "REQUESTS_CA_BUNDLE": str(server.authority.certificate)})  # fmt: skip
    assert result.returncode == 0, result.stderr[-6000:]
    assert json.loads(result.stdout) == {
        "mailboxes": [["INBOX", "inbox", 3, 3]],
        "mails": [[f"Grüße {i}", "Bob", f"2026-12-19T10:0{i}:00+01:00", f"Tea at {i}?", f"Tea at {i}?\n"] for i in range(3)],
        "threads": 3,
        "keywords": [{"$flagged": True, "$seen": True}, {}, {}],
        "places": [False, True, False],
        "changes": [True, [], []],
        "sent": "final",
        "received": [["Tee für zwei", "Älice", True]],
        "snippet": "<mark>Hallo</mark> ü",
        "left": [1, 0, 1],
    }
    assert (tmp_path / "back.png").read_bytes() == PICTURE
