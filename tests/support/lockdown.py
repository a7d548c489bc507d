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
    """Leaves the store as it was, with only the row of the new epoch added. The user is not even suspended."""
    site.server.stop()
    with store_of(site) as store, contextlib.closing(sqlite3.connect(":memory:")) as before:
        store.backup(before)
        site.run("user", "lockdown", user)
        [epoch] = states(site, "4")
        before.backup(store)
        with store:
            store.execute(f"INSERT INTO annotation VALUES ({', '.join('?' * len(epoch))})", epoch)
    site.server.start()
