# SPDX-License-Identifier: Apache-2.0
"""A lockdown that removes nothing, on an unencrypted SQLite store."""

import contextlib
import sqlite3


def store_of(site):
    return contextlib.closing(sqlite3.connect(site.server.data_dir / "posthouse.db", timeout=60))


def states(site, letter):
    """Returns the stored rows of one kind of account/records.def."""
    with store_of(site) as store:
        return store.execute("SELECT * FROM annotation WHERE key LIKE ?", [f"{letter}/%"]).fetchall()


def lock_down_without_the_sweep(site, user):
    """Gives the user the new epoch of another account, and changes nothing else of theirs. They are not even suspended."""
    other = f"other-{user}"
    site.add(other)
    site.run("user", "lockdown", other)
    site.server.stop()
    with store_of(site) as store, store:
        assert store.execute("UPDATE annotation SET key = ? WHERE key = ?", [f"4/{user}", f"4/{other}"]).rowcount == 1
    site.server.start()
