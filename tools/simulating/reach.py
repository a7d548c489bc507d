# SPDX-License-Identifier: Apache-2.0
"""Counts the rare paths and the prepared statements that a search has reached."""

import collections
import fnmatch
import textwrap

from simulating.runs import Run

# The statements that a running server prepares and that the search does not make it send, by reason.
OUT_OF_REACH = {
    "they copy, back up or restore a store, which no plan does":
        "MIGRATE_ACME_STATES MIGRATE_ANNOTATIONS* MIGRATE_AUDIT_RECORDS MIGRATE_DIRECTORY_LINKS MIGRATE_DKIM_KEYS* MIGRATE_DOMAIN* "
        "MIGRATE_IMPORTED* MIGRATE_MAILBOXES_OF MIGRATE_PROCESSES MIGRATE_SECRETS MIGRATE_SUBMISSION* MIGRATE_SUBSCRIPTIONS* "
        "MIGRATE_USER_* MIGRATE_SECRET_PUT MIGRATE_ARRIVAL* APP_PASSWORD_ALL",
    "only `posthouse schema` fills the account index":
        "ACCOUNT_INDEX_FILL_* ACCOUNT_INDEX_COMPLETE ACCOUNT_INDEX_TOKENS MIGRATE_USERS MIGRATE_MAPPINGS",
    "ACME and LDAP are not simulated": "ACME_STATE_* DIRECTORY_LINK_*",
    "mail leaves through a relay, so no MTA-STS policy is fetched": "STS_POLICY_*",
    "no plan repeats an import": "IMPORTED_ABSENT IMPORTED_GET IMPORTED_LIST IMPORTED_SET_FLAGS",
    "no plan removes mail by `search --delete`, `import --delete` or `deleted purge` with an id": "ARRIVAL_GET",
    "JMAP push needs a real HTTP connection": "PUSH_NOTICE_* CHANGE_LOG_ADDED",
    "they are for the rows and tables of James or of an earlier release":
        "METADATA_FILL_* METADATA_GET_* METADATA_PREVIEW_* EMAIL_INDEX_REMOVE_SEEN* EMAIL_INDEX_REMOVE_FROM_THREAD POP3_METADATA_LIST "
        "USAGE_OF_MAILBOX POP3_METADATA_INSERT_UIDL POP3_METADATA_INSERT_BARE POP3_METADATA_ID_SHOWN POP3_METADATA_UIDL_SHOWN",
    "a removal deletes the user's mappings one by one first, so this finds only one that a race has added":
        "MAPPING_DELETE_SOURCE_INDEX_* MAPPING_DELETE_SOURCE_OF_TARGET",
    "it needs an interrupted expunge of a late row below the watermark, which a thousand seeds do not draw": "POP3_LATE_DELETE_SEEN",
    "only the SQLite backend asks for them": "MESSAGE_COUNTER_DELETE_LWT MODSEQ_DELETE_LWT IMAP_UID_DELETE_PRESENT",
    "no plan makes a DKIM key, because OpenSSL would make a different one in each run": "DKIM_KEY_PUT DKIM_KEY_DELETE",
}  # fmt: skip


def matching(statements: list[str], patterns: str) -> set[str]:
    return {name for pattern in patterns.split() for name in fnmatch.filter(statements, pattern)}


def paragraph(title: str, items: list[str]) -> str:
    return textwrap.fill(f"{title}: {', '.join(items) or 'none'}", 130, subsequent_indent="    ", break_on_hyphens=False)


class Reach:
    def __init__(self, paths: list[str]) -> None:
        self.paths = collections.Counter(dict.fromkeys(paths, 0))  # the number of runs that reached each
        self.statements: collections.Counter[str] = collections.Counter()

    def add(self, run: Run) -> None:
        self.paths.update(run.reached.keys())
        self.statements.update(run.statements)

    def missed_paths(self) -> list[str]:
        return sorted(path for path, runs in self.paths.items() if runs == 0)

    def missed_statements(self) -> list[str]:
        idle = [name for name, count in self.statements.items() if count == 0]
        return sorted(set(idle) - matching(idle, " ".join(OUT_OF_REACH.values())))

    def describe(self, names_statements: bool) -> str:
        ran, missed = len(+self.statements), self.missed_statements()
        return "\n".join([
            paragraph("runs that reached a path", [f"{path}={runs}" for path, runs in sorted((+self.paths).items())]),
            paragraph("paths not reached", self.missed_paths()),
            f"prepared statements: {ran} ran, {len(missed)} did not, {len(self.statements) - ran - len(missed)} are out of reach",
            *([paragraph("statements that did not run", missed)] if names_statements else []),
        ])  # fmt: skip
