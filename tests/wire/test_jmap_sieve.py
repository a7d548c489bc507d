# SPDX-License-Identifier: Apache-2.0
"""SieveScript (RFC 9661)."""

import pytest

from conftest import PASSWORD
from support.jmap import CORE, Jmap, Refused

pytestmark = pytest.mark.asan

SIEVE = "urn:ietf:params:jmap:sieve"
BLOB = "urn:ietf:params:jmap:blob"
FLAG = b'require "imap4flags";\r\naddflag "\\\\Flagged";\r\n'


def call(jmap, name, **arguments):
    calls = [[f"SieveScript/{name}", {"accountId": jmap.account, **arguments}, "0"]]
    [[answered, answer, _]] = jmap.request(calls, using=[CORE, SIEVE])["methodResponses"]
    if answered == "error":
        raise Refused(answer["type"])
    return answer


def create(jmap, name, text=b"keep;", **arguments):
    return call(jmap, "set", create={"s": {"name": name, "blobId": jmap.upload(text, "application/sieve")}}, **arguments)


def active(jmap):
    return [script["name"] for script in call(jmap, "get")["list"] if script["isActive"]]


def test_capability(jmap):
    session = jmap.session()
    assert session["capabilities"][SIEVE] == {"implementation": "Posthouse"} and session["primaryAccounts"][SIEVE] == jmap.account
    limits = session["accounts"][jmap.account]["accountCapabilities"][SIEVE]
    assert {"fileinto", "vacation"} <= set(limits.pop("sieveExtensions"))
    assert limits == {"maxSizeScriptName": 512, "maxSizeScript": 1 << 20, "maxNumberScripts": 64, "maxNumberRedirects": 4,
                      "notificationMethods": ["mailto"], "externalLists": None}  # fmt: skip


def test_a_script_uploaded_and_activated_in_one_request_filters_mail(servers, jmap, user, deliver):
    account = {"accountId": jmap.account}
    calls = [
        ["Blob/upload", {**account, "create": {"b": {"data": [{"data:asText": FLAG.decode()}]}}}, "0"],
        ["SieveScript/set", {**account, "create": {"s": {"name": None, "blobId": "#b"}}, "onSuccessActivateScript": "#s"}, "1"],
    ]
    script = jmap.request(calls, using=[CORE, SIEVE, BLOB])["methodResponses"][1][1]["created"]["s"]
    assert script["isActive"] and call(jmap, "get")["list"] == [script]
    assert jmap.download(script["blobId"])[1] == FLAG == servers("jmap").cli("sieve", "get", user, script["name"]).stdout
    lookup = [["Blob/lookup", {**account, "typeNames": ["SieveScript"], "ids": [script["blobId"]]}, "0"]]
    [found] = jmap.request(lookup, using=[CORE, SIEVE, BLOB])["methodResponses"][0][1]["list"]
    assert found["matchedIds"] == {"SieveScript": [script["id"]]}
    deliver(b"Subject: tea\r\n\r\nGreen.\r\n")
    assert len(jmap.call("Email/query", filter={"hasKeyword": "$flagged"})["ids"]) == 1


def test_update_activate_and_destroy(jmap):
    one = create(jmap, "one", onSuccessActivateScript="#s")["created"]["s"]
    two = create(jmap, "two")["created"]["s"]
    state = call(jmap, "get")["state"]
    answer = call(jmap, "set", ifInState=state, update={one["id"]: {"name": "first", "blobId": jmap.upload(FLAG)}})
    assert answer["newState"] == call(jmap, "get")["state"] != state and active(jmap) == ["first"]
    assert jmap.download(answer["updated"][one["id"]]["blobId"])[1] == FLAG
    assert jmap.download(one["blobId"])[0].status == 404
    with pytest.raises(Refused, match="stateMismatch"):
        call(jmap, "set", ifInState=state)

    answer = call(jmap, "set", destroy=[one["id"]], onSuccessActivateScript=two["id"])
    assert answer["notDestroyed"][one["id"]]["type"] == "sieveIsActive" and active(jmap) == ["first"]
    assert call(jmap, "set", onSuccessActivateScript="unknown")["updated"] is None and active(jmap) == ["first"]
    answer = call(jmap, "set", onSuccessActivateScript=two["id"], onSuccessDeactivateScript=True)
    assert answer["updated"] == {one["id"]: {"isActive": False}, two["id"]: {"isActive": True}}
    assert call(jmap, "set", onSuccessDeactivateScript=True)["updated"] == {two["id"]: {"isActive": False}}
    assert call(jmap, "set", destroy=[one["id"], two["id"]])["destroyed"] == [one["id"], two["id"]]
    assert call(jmap, "get", ids=[one["id"]])["notFound"] == [one["id"]]


def test_set_errors(jmap):
    one = create(jmap, "one")["created"]["s"]
    error = create(jmap, "one")["notCreated"]["s"]
    assert (error["type"], error["existingId"]) == ("alreadyExists", one["id"])
    error = create(jmap, "two", b"keep;\n  frob;")["notCreated"]["s"]
    assert error["type"] == "invalidSieve" and error["description"].startswith("line 2, column 3: ")
    assert create(jmap, "two", b"#" * ((1 << 20) + 1))["notCreated"]["s"]["type"] == "tooLarge"
    assert create(jmap, "a\nb")["notCreated"]["s"]["properties"] == ["name"]
    assert call(jmap, "set", create={"s": {"blobId": "none"}})["notCreated"]["s"]["type"] == "blobNotFound"
    for patch in ({"isActive": True}, {"colour": "red"}, {"name": 5}, {"name": "two", "blobId": None}):
        assert call(jmap, "set", update={one["id"]: patch})["notUpdated"][one["id"]]["type"] == "invalidProperties"
    assert call(jmap, "get")["list"] == [one]
    answer = call(jmap, "set", create={str(i): {"blobId": one["blobId"]} for i in range(64)})
    assert [error["type"] for error in answer["notCreated"].values()] == ["overQuota"]


def test_validate(jmap):
    assert call(jmap, "validate", blobId=jmap.upload(FLAG))["error"] is None
    assert call(jmap, "validate", blobId=jmap.upload(b'fileinto "a";'))["error"]["type"] == "invalidSieve"
    assert call(jmap, "get")["list"] == []


def test_query(jmap):
    ids = {name: create(jmap, name)["created"]["s"]["id"] for name in ("Work", "away", "Homework")}
    call(jmap, "set", onSuccessActivateScript=ids["Work"])

    def found(**arguments):
        names = {script: name for name, script in ids.items()}
        return [names[script] for script in call(jmap, "query", **arguments)["ids"]]

    assert found(sort=[{"property": "name"}]) == ["away", "Homework", "Work"]
    assert found(sort=[{"property": "isActive", "isAscending": False}, {"property": "name"}], limit=2) == ["Work", "away"]
    assert found(filter={"name": "work", "isActive": False}) == ["Homework"]
    assert found(filter={"operator": "NOT", "conditions": [{"name": "WORK"}]}) == ["away"]
    with pytest.raises(Refused, match="unsupportedSort"):
        found(sort=[{"property": "size"}])


def test_another_user_cannot_read_a_script(servers, jmap, number):
    script = create(jmap, "one")["created"]["s"]
    name = f"stranger{number}@example.org"
    servers("jmap").user_add(name, PASSWORD)
    with Jmap(jmap.address, name, PASSWORD) as stranger:
        assert stranger.download(script["blobId"])[0].status == 404
        assert call(stranger, "set", destroy=[script["id"]])["notDestroyed"][script["id"]]["type"] == "notFound"
