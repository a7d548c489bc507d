# SPDX-License-Identifier: Apache-2.0
"""`posthouse sieve apply` on each kind of keyspace."""

SCRIPT = b"""require ["fileinto", "mailbox", "copy", "imap4flags"];
if header :is "subject" "move" { fileinto :create :flags "\\\\Seen" "Tea"; }
if header :is "subject" "copy" { fileinto :create :copy "Tea"; }
if header :is "subject" "discard" { discard; }
"""


def test_apply_and_repeat(variant, owner, tmp_path):
    server, user = variant.server, owner.user
    for subject in ("move", "copy", "discard", "plain"):
        server.deliver(f"Subject: {subject}\r\n\r\n{subject}".encode(), user)
    (tmp_path / "rules.sieve").write_bytes(SCRIPT)

    def texts(mailbox):
        ids = [line.split()[0].decode() for line in server.cli("message", "list", user, "--mailbox", mailbox).stdout.splitlines()]
        return sorted(server.cli("message", "show", user, one, "--mailbox", mailbox).stdout.split()[-1] for one in ids)

    for _ in range(2):
        server.cli("sieve", "apply", user, "--script", tmp_path / "rules.sieve", "--discard")
        assert (texts("INBOX"), texts("Tea")) == ([b"copy", b"plain"], [b"copy", b"move"])
