# SPDX-License-Identifier: Apache-2.0
"""The known differences between James's responses and Posthouse's.

Each key is the first cell of a row under "Different responses" in docs/reference/admin-api.md. Its value has the requests that show the
difference, and for each the members that differ, as (James, Posthouse). "HTTP" is the status code.
"""

from webadmin_requests import NO_TASK

UNSET = {"count": None, "size": None}
CLEAR_REPORTS = ["GET /tasks/$task/await", "GET /tasks/$task", "GET /tasks?status=completed&type=ClearMailboxContentTask"]
SUBSCRIBE_REPORT = "GET /tasks/$task/await (subscribeAll)"


def task_type(*names):
    return {"type": names, "additionalInformation.type": names}


DIFFERENCES = {
    "`type` of a task": {
        **dict.fromkeys(CLEAR_REPORTS, task_type("ClearMailboxContentTask", "mailbox clear")),
        SUBSCRIBE_REPORT: task_type("SubscribeAllTask", "mailbox subscribe-all"),
    },
    "dates of a task": dict.fromkeys(
        [*CLEAR_REPORTS, SUBSCRIBE_REPORT], dict.fromkeys(["submitDate", "startedDate", "completedDate"], (".000+0000", ".000Z"))
    ),
    "canceling an unknown task": {f"DELETE /tasks/{NO_TASK}": {"HTTP": (204, 404)}},
    "malformed task id": {"GET /tasks/1": {"HTTP": (400, 404)}},
    "`type` of a 404 for a domain, group or forward, or for `allowedFromHeaders`": dict.fromkeys(
        [
            "GET /domains/$none",
            "GET /domains/$d (deleted)",
            "GET /users/$nobody/allowedFromHeaders",
            "PUT /address/forwards/$nobody/targets/$u",
            "GET /address/forwards/$u",
            "GET /address/groups/missing@$d",
        ],
        {"type": ("InvalidArgument", "notFound")},
    ),
    "wrong method for a path": {"POST /domains/$d": {"HTTP": (404, 405)}},
    "unknown query parameter": {"GET /domains/$d?unknown=1": {"HTTP": (204, 400)}},
    "new user, alias or group in an unknown domain": dict.fromkeys(
        ['PUT /users/a@$none {"password": "first"}', "PUT /address/aliases/$u/sources/info@$none", "PUT /address/groups/team@$none/$u"],
        {"HTTP": (400, 404)},
    ),
    "deleting a domain that has users": {"DELETE /domains/$d (has a user)": {"HTTP": (204, 409)}},
    "new mailbox with `*` in its name": {"PUT /users/$v/mailboxes/a%2Ab": {"HTTP": (400, 204)}},
    "subscription of a new mailbox": {
        # The task finds INBOX and Lists subscribed already, and the deleted Work and Work.2026 still subscribed.
        SUBSCRIBE_REPORT: {"additionalInformation.subscribedCount": (2, 0), "additionalInformation.unsubscribedCount": (0, 2)},
    },
    "deleting all mailboxes of a user": {"GET /users/$u/mailboxes (all deleted)": {"length": (0, 1)}},
    "alias or group with the address of a user": {
        "PUT /address/aliases/$u/sources/$v": {"HTTP": (204, 409)},
        "PUT /address/groups/$u/$v": {"HTTP": (204, 409)},
        "GET /address/aliases/$u (the source is a user)": {"length": (1, 0)},
        "GET /address/groups/$u": {"HTTP": (200, 404)},
    },
    "`type` of a mapping from `/mappings/address`": {"GET /mappings/user/sales@$d": {"type": ("Address", "Alias")}},
    "`GET /domainMappings/{domain}` after a `PUT`": {"GET /domainMappings/$other": {"HTTP": (404, 200)}},
    "`global`, `domain` or `user` in a user's quota, without limits": {
        "GET /quota/users/$v (no limits)": dict.fromkeys(["global", "domain", "user"], (None, UNSET)),
        "GET /quota/users/$v": {"global": (None, UNSET)},
        "GET /quota/users/$v (size omitted from PUT)": {"global": (None, UNSET)},
    },
    "`computed` in a user's quota, without limits": {
        "GET /quota/users/$v (no limits)": dict.fromkeys(["computed.count", "computed.size"], (None, -1)),
    },
    "`PUT` of a quota without `count` or `size`": {
        "GET /quota/users/$v (size omitted from PUT)": {"user.size": (None, 5000), "computed.size": (200000, 5000)},
    },
    "`GET` of a user's `count` or `size` that only the domain sets": {"GET /quota/users/$v/count": {"HTTP": (200, 204)}},
}
