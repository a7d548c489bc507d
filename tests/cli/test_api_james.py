# SPDX-License-Identifier: Apache-2.0
"""Members and routes of the admin API that exist for scripts written for Apache James. tests/james compares them with James."""

import imaplib

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from test_api import BOB, MESSAGE, Api, token

pytestmark = pytest.mark.asan


@pytest.fixture
def server():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "imap")]
    with Store(settings=SETTINGS, listeners=listeners) as one:
        one.add_alice()
        yield one


@pytest.fixture
def api(server):
    return Api(server, token(server))


def report(api, method, path, body=None):
    status, submitted = api.ask(method, path, body)
    assert status == 201, submitted
    task = api.ask("GET", f"/tasks/{submitted['taskId']}/await")[1]
    assert (task["status"], task["cancelledFrom"]) == ("completed", None), task
    return task["additionalInformation"]


def test_task_reports_have_the_members_of_james(server, api):
    server.deliver(MESSAGE, USER)
    server.deliver(MESSAGE, USER)
    quotas = report(api, "POST", "/quota/users?task=RecomputeCurrentQuotas")
    assert (quotas["processedQuotaRoots"], quotas["failedQuotaRoots"]) == (1, [])
    assert report(api, "POST", f"/users/{USER}/mailboxes?task=reIndex")["username"] == USER
    assert report(api, "POST", "/mailboxes?task=reIndex")["successfullyReprocessedMailCount"] == 2
    expired = report(api, "DELETE", "/messages?olderThan=30d")
    assert [expired[name] for name in ("mailboxesProcessed", "mailboxesExpired", "mailboxesFailed", "messagesDeleted")] == [1, 0, 0, 0]
    assert report(api, "DELETE", f"/users/{USER}/mailboxes/INBOX/messages?dryRun")["messagesSuccessCount"] == 0
    cleared = report(api, "DELETE", f"/users/{USER}/mailboxes/INBOX/messages")
    assert [cleared[name] for name in ("username", "mailboxName", "messagesSuccessCount", "messagesFailCount")] == [USER, "INBOX", 2, 0]

    types = {"ClearMailboxContentTask": 2, "mailbox%20clear": 2, "user-reindexing": 1, "index%20rebuild": 2, "BlobGCTask": 0}
    for name, count in types.items():
        assert len(api.ask("GET", f"/tasks?type={name}")[1]) == count, name


def test_subscribe_all(server, api):
    with imaplib.IMAP4(*server.address("imap", "none"), timeout=60) as imap:
        imap.login(USER, PASSWORD)
        for name in ("Work", "Gone"):
            assert imap.create(name)[0] == imap.subscribe(name)[0] == "OK"
        assert imap.delete("Gone")[0] == imap.create("Caf&AOk-")[0] == "OK"
        for counts in [(2, 1), (0, 0)]:
            done = report(api, "POST", f"/users/{USER}/mailboxes?task=subscribeAll")
            assert (done["subscribedCount"], done["unsubscribedCount"]) == counts
        assert sorted(line.split()[-1].strip(b'"') for line in imap.lsub()[1]) == [b"Caf&AOk-", b"INBOX", b"Work"]
    assert api.status("POST", f"/users/{BOB}/mailboxes?task=subscribeAll") == 404


def test_allowed_from_headers_lists_only_what_submission_accepts(server, api):
    server.user_add(BOB, PASSWORD)
    for alias, target in [("al", USER), ("a", "al@example.org"), ("both", USER), ("both", BOB), ("", USER)]:
        server.cli("alias", "add", f"{alias}@example.org", target)
    assert api.ask("GET", f"/users/{USER}/allowedFromHeaders") == (200, [USER, "al@example.org", "a@example.org"])
    assert api.ask("GET", f"/users/{BOB}/allowedFromHeaders") == (200, [BOB])
    status, problem = api.ask("GET", "/users/nobody@example.org/allowedFromHeaders")
    assert (status, problem["details"]) == (404, problem["detail"])


def test_an_alias_or_group_with_the_address_of_a_user_is_refused(server, api):
    server.user_add(BOB, PASSWORD)
    for path in (f"/address/aliases/{USER}/sources/{BOB}", f"/address/groups/{BOB}/{USER}"):
        status, error = api.ask("PUT", path)
        assert (status, error["message"]) == (409, f"{BOB} is a user: use a forward instead")
    for path in (f"/address/aliases/{USER}/sources/info.{BOB}", f"/address/groups/team.{BOB}/{USER}"):
        assert [api.ask("PUT", path)[0] for _ in range(2)] == [204, 204]
