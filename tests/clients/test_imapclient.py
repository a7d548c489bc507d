# SPDX-License-Identifier: Apache-2.0
"""IMAP with Python's imapclient, which puts two spaces before the literals of a MULTIAPPEND."""

import json
import subprocess

from support.packages import environment

IMAPCLIENT = "imapclient==4.1.0"
SCRIPT = r"""
import datetime, json, ssl, sys
from imapclient import IMAPClient

host, port, user, password, authority = sys.argv[1:]
date = datetime.datetime(2021, 8, 7, 9, 30, tzinfo=datetime.timezone.utc)
messages = [f"From: kim@example.net\r\nSubject: {word}\r\n\r\n{word}\r\n".encode() for word in ("one", "two", "größer")]
seen = {}
with IMAPClient(host, int(port), ssl=False, timeout=60) as client:
    client.normalise_times = False
    client.starttls(ssl.create_default_context(cafile=authority))
    client.id_({"name": "test"})
    client.login(user, password)
    client.create_folder("Büro")
    client.create_folder("Done")
    seen["append"] = client.multiappend("Büro", [
        messages[0], {"msg": messages[1], "flags": [b"\\Seen", b"Work"], "date": date}, {"msg": messages[2]}])[0]
    seen["exists"] = client.select_folder("Büro")[b"EXISTS"]
    uids = client.search()
    fetched = client.fetch(uids, ["BODY.PEEK[]", "INTERNALDATE"])
    seen["intact"] = [fetched[uid][b"BODY[]"] for uid in uids] == messages
    seen["date"] = fetched[uids[1]][b"INTERNALDATE"].isoformat()
    seen["keyword"] = client.search(["KEYWORD", "Work", "ON", date.date()])
    seen["text"] = client.search(["BODY", "größer", "UNSEEN"], "UTF-8")
    seen["nested"] = client.search(["NOT", ["SEEN", "FROM", "kim@example.net"]])
    seen["sorted"] = client.sort(["REVERSE SUBJECT"])
    client.add_flags(uids[0], [b"\\Flagged"])
    seen["flagged"] = client.search("FLAGGED")
    client.move(uids[:1], "Done")
    client.delete_messages(uids[1:2])
    client.expunge()
    client.idle()
    with IMAPClient(host, int(port), ssl=False, timeout=60) as other:
        other.login(user, password)
        other.append("Büro", messages[0])
    while (2, b"EXISTS") not in client.idle_check(timeout=60):
        pass
    client.idle_done()
    client.rename_folder("Done", "Erledigt")
    seen["left"] = [client.folder_status(name, ["MESSAGES"])[b"MESSAGES"] for name in ("Büro", "Erledigt")]
    seen["listed"] = [name for _, _, name in client.list_folders(pattern="B*")]
print(json.dumps(seen))
"""


def test_imapclient_appends_searches_moves_and_idles(account):
    host, port = account.server.address("imap", "starttls")
    command = [environment(IMAPCLIENT) / "python", "-c", SCRIPT, host, str(port), account.user, account.password,
               account.server.authority.certificate]  # fmt: skip
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180, check=False)
    assert result.returncode == 0, result.stderr[-6000:]
    assert json.loads(result.stdout) == {
        "append": "OK",
        "exists": 3,
        "intact": True,
        "date": "2021-08-07T09:30:00+00:00",
        "keyword": [2],
        "text": [3],
        "nested": [1, 3],
        "sorted": [2, 1, 3],
        "flagged": [1],
        "left": [2, 1],
        "listed": ["Büro"],
    }
