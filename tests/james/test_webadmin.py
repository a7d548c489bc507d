# SPDX-License-Identifier: Apache-2.0
"""The same webadmin requests against James and Posthouse. Every difference must be listed here and in docs/reference/admin-api.md.

Two responses agree if they have the same status, and Posthouse's JSON has every member of James's with the same value. Posthouse
may have more members. The order of a list does not count.
"""

import http.client
import json
import pathlib
import re
import string
import uuid

import pytest
from shared_keyspace import JamesAccount, beside
from webadmin_differences import DIFFERENCES
from webadmin_requests import DELIVER, NO_TASK, REQUESTS

DOCUMENT = pathlib.Path(__file__).parents[2] / "docs/reference/admin-api.md"
MESSAGE = b"Subject: tea\r\n\r\nEarl Grey.\r\n"
ABSENT = "absent"
# Ids, times, host names and prose: only the JSON type is compared.
VARIABLE = {"taskId", "mailboxId", "timestamp", "submittedFrom", "executedOn", "message"}
TASK_DATES = {"submitDate", "startedDate", "completedDate"}  # only the format after the seconds is compared
WORKING = ("healthy", "degraded")  # James is degraded once another test has left mail in its error repository
# These also list the data of other tests, and of the other server.
SHARED_LISTS = {"/domains", "/users", "/address/aliases", "/address/forwards", "/address/groups", "/mappings", "/domainMappings", "/tasks"}


class Client:
    """Sends REQUESTS to one server, with names that no other test uses."""

    def __init__(self, server, address, headers):
        self.server, self.address, self.headers = server, address, headers
        self.unique = f"w{uuid.uuid4().hex[:12]}"
        domain = f"{self.unique}.example"
        self.names = {
            "d": domain, "other": f"other-{domain}", "none": f"none-{domain}", "u": f"u@{domain}", "v": f"v@{domain}",
            "nobody": f"nobody@{domain}", "task": NO_TASK,
        }  # fmt: skip

    def send(self, request):
        """Returns the status and the JSON, with this client's names replaced by common ones."""
        method, path, *body = string.Template(re.sub(r" \(.*\)$", "", request)).substitute(self.names).split(" ", 2)
        connection = http.client.HTTPConnection(*self.address, timeout=300)
        try:
            connection.request(method, path, body[0] if body else None, self.headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        answer = json.loads(text.replace(self.unique, "UNIQUE")) if text else None
        if response.status == 201:
            self.names["task"] = answer["taskId"]
            assert response.headers["Location"] == f"/tasks/{answer['taskId']}"
        if response.status == 200 and path.partition("?")[0] in SHARED_LISTS:
            answer = own_part(answer)
        return response.status, answer

    def run(self):
        responses = {}
        for request in REQUESTS:
            if request == DELIVER:
                JamesAccount(self.server, self.names["u"], "second").deliver(MESSAGE)
            else:
                responses[request] = self.send(request)
        return responses


def own_part(answer):
    if isinstance(answer, dict):
        return {name: value for name, value in answer.items() if "UNIQUE" in name}
    return [item for item in answer if "UNIQUE" in json.dumps(item)]


def sort_key(item):
    return json.dumps({name: item[name] for name in item.keys() - VARIABLE} if isinstance(item, dict) else item, sort_keys=True)


def compare(theirs, ours, path=""):
    """Yields the path, James's value and Posthouse's value of each difference."""
    name = path.rpartition(".")[2]
    if name == "checks" or (isinstance(theirs, list) and theirs and "componentName" in theirs[0]):
        # Each server has its own components.
        if not ours or not all(check.keys() >= theirs[0].keys() for check in ours):
            yield path, theirs, ours
    elif isinstance(theirs, dict) and isinstance(ours, dict):
        for member, value in theirs.items():
            inner = f"{path}.{member}".lstrip(".")
            yield from compare(value, ours[member], inner) if member in ours else [(inner, value, ABSENT)]
    elif isinstance(theirs, list) and isinstance(ours, list) and len(theirs) == len(ours):
        for one, other in zip(sorted(theirs, key=sort_key), sorted(ours, key=sort_key), strict=True):
            yield from compare(one, other, path)
    elif isinstance(theirs, list) and isinstance(ours, list):
        yield f"{path} length".strip(), len(theirs), len(ours)
    elif name in TASK_DATES:
        forms = [re.sub(r"\d", "0", date)[len("0000-00-00T00:00:00") :].replace("-", "+") for date in (theirs, ours)]
        if forms[0] != forms[1]:
            yield path, *forms
    elif name == "status" and theirs in WORKING:
        if ours not in WORKING:
            yield path, theirs, ours
    elif name == "details":  # James has null here unless an exception caused the error
        if not isinstance(ours, str):
            yield path, theirs, ours
    elif type(theirs) is not type(ours) or (theirs != ours and name not in VARIABLE):
        yield path, theirs, ours


def differences(theirs, ours):
    if theirs[0] != ours[0]:
        return {"HTTP": (theirs[0], ours[0])}
    if theirs[1] is None:  # no body for a script to read
        return {}
    return {path: (one, other) for path, one, other in compare(theirs[1], ours[1])}


@pytest.fixture(scope="module")
def client(james):
    """A client of Posthouse on the keyspace of James."""
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "lmtp")]
    with beside(james, listeners=listeners) as server:
        name = f"webadmin-{uuid.uuid4().hex[:12]}"
        token = json.loads(server.cli("token", "create", name, "--scope", "all", "--json").stdout)["token"]
        yield Client(server, server.address("admin", "none"), {"Password": token})
        server.cli("token", "revoke", name)


def test_only_the_listed_responses_differ(james, client):
    assert len(set(REQUESTS)) == len(REQUESTS)
    theirs = Client(james, james.address("webadmin"), {}).run()
    ours = client.run()
    found = {request: different for request in theirs if (different := differences(theirs[request], ours[request]))}
    listed = {}
    for row in DIFFERENCES.values():
        for request, different in row.items():
            listed.setdefault(request, {}).update(different)
    assert found == listed


def test_the_manual_lists_the_same_differences():
    section = DOCUMENT.read_text(encoding="utf-8").partition("## Different responses")[2].partition("\n#")[0]
    assert re.findall(r"^\| (.+?) \|", section, re.MULTILINE)[1:] == list(DIFFERENCES)


@pytest.mark.long
@pytest.mark.parametrize(
    ("path", "members"),
    [
        ("/mailboxes?task=RecomputeMailboxCounters", ["processedMailboxes"]),
        ("/mailboxes?task=SolveInconsistencies", ["processedMailboxEntries", "processedMailboxPathEntries"]),
        ("/mailboxes?task=fixPop3Inconsistencies", ["processedImapUidEntries", "processedPop3MetaDataStoreEntries"]),
        ("/messages?task=SolveInconsistencies", ["processedImapUidEntries", "processedMessageIdEntries"]),
    ],
)
def test_repair_reports_have_the_counts_of_james(client, user, path, members):
    """The tested James lacks these routes. The names of the members are from its source."""
    user.on_posthouse.deliver(MESSAGE)
    assert client.send(f"POST {path}&dryRun&messagesPerSecond=100000")[0] == 201
    report = client.send("GET /tasks/$task/await")[1]
    information = report["additionalInformation"]
    assert report["status"] == "completed", report
    assert all(information[member] > 0 for member in members), information
    assert not any(information.get(member) for member in ("errors", "failedMailboxes", "fixedInconsistencies")), information
