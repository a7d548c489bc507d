# SPDX-License-Identifier: Apache-2.0
"""Lockdowns and removals that delete nothing, on a SQLite store."""

import contextlib
import sqlite3

# The tables with what an account owns, except its messages.
OWNED = ("annotation", "admintoken", "apppassword", "user", "rrt", "quotalimit", "aclv2", "usermailboxacl", "subscription",
         "outboundsubmissions", "mailbox", "mailboxpathv3", "messagecounter", "modseq")


def store_of(site):
    return contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db", timeout=60))


def states(site, letter):
    """Returns the stored rows of one kind of account/records.def."""
    with store_of(site) as store:
        return store.execute("SELECT * FROM annotation WHERE key LIKE ?", [f"{letter}/%"]).fetchall()


@contextlib.contextmanager
def without_the_sweep(site, only_rights=False):
    """Puts back the rows that the block deletes, and the scripts, replies and identities that it turns off. The server is restarted."""
    with store_of(site) as store:
        before = {table: store.execute(f"SELECT * FROM {table}").fetchall() for table in OWNED}
    yield
    site.server.stop()
    with store_of(site) as store, store:
        [(of_states,)] = store.execute("SELECT DISTINCT mailboxId FROM annotation WHERE key GLOB 'V/*'")  # the site needs a policy setting
        for table, rows in before.items():
            for row in set(rows) - set(store.execute(f"SELECT * FROM {table}")):
                letter = row[1][0] if table == "annotation" and row[0] == of_states else ""
                is_of_ids = letter in ("1", "2", "o")
                if table == "admintoken" or letter in ("M", "G") or not (only_rights or is_of_ids):
                    conflict = "REPLACE" if table == "annotation" and not letter else "IGNORE"
                    store.execute(f"INSERT OR {conflict} INTO {table} VALUES ({', '.join('?' * len(row))})", row)
    site.server.start()


def lock_down_without_the_sweep(site, user):
    """Gives the user the new epoch of another account, and changes nothing else of theirs. They are not even suspended."""
    other = f"other-{user}"
    site.add(other)
    site.run("user", "lockdown", other)
    site.server.stop()
    with store_of(site) as store, store:
        assert store.execute("UPDATE annotation SET key = ? WHERE key = ?", [f"4/{user}", f"4/{other}"]).rowcount == 1
    site.server.start()
