# SPDX-License-Identifier: Apache-2.0
"""The sources in which a fault loses mail, or gives it to the wrong person."""

import fnmatch

# Patterns under src/. A file belongs to the first area that names it.
AREAS = {
    "removal": [
        "mailbox/*/expunge.c", "mailbox/*/mailbox_delete.c", "mailbox/deleter/*", "mailbox/maildrop/maildrop.c",
        "mailbox/message/removal.c", "mailbox/message/unfinished.c", "mailbox/message/vault*", "account/holds.c",
        "task/expire*", "task/repair/orphans.c", "task/repair/long_gone.c", "blob/segment/compactor.c", "blob/segment/erase.c",
    ],
    "recipients": ["delivery/expand/*", "account/mapping/*", "smtp/envelope.c"],
    "rights": [
        "mailbox/acl/*", "auth/access.c", "auth/delegated.c", "auth/grant.c", "auth/roles.c", "auth/support*", "account/customers.c",
        "account/deputies.c", "admin/operations/permission*", "admin/core/*rights.c", "admin/core/narrowing.c",
        "admin/core/redaction.c",
    ],
    "recovery": [
        "blob/segment/damage.c", "blob/segment/recovery.c", "blob/segment/rollback.c", "blob/segment/salvage.c", "db/sqlite/went_back.c",
        "admin/recovery/*", "task/backup/restore.c", "task/backup/unpack.c", "app/cli/restore/*",
    ],
    "copying": [
        "migrate/store/*", "task/backup/*", "db/sqlite/copy.c", "app/cli/backup/*", "app/mirror/*",
        "app/server/standby.c", "app/server/mirror_answer.c", "app/server/handover.c", "app/server/successor.c",
    ],
}  # fmt: skip


def area_of(path: str) -> str | None:
    """PATH is relative to src/."""
    return next((area for area, patterns in AREAS.items() if any(fnmatch.fnmatch(path, one) for one in patterns)), None)
