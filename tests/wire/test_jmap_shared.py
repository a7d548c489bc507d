# SPDX-License-Identifier: Apache-2.0
"""Accounts that others share: what is seen of them, what may be done there, and copies from one account to another."""

import http.client
import json

import pytest

from conftest import PASSWORD
from support.jmap import CORE, Jmap, MAIL, Refused

pytestmark = [pytest.mark.asan]

LETTER = b"Subject: shared\r\n\r\nFor both.\r\n"


@pytest.fixture
def friend(servers, user):
    """Another user, who shares a mailbox "Both" with USER and has one "Mine" for himself."""
    server = servers("jmap")
    name = f"friend-of-{user}"
    server.user_add(name, PASSWORD)
    with Jmap(server.listener_address("jmap"), name, PASSWORD) as client:
        client.name = name
        created = client.call("Mailbox/set", create={"both": {"name": "Both"}, "mine": {"name": "Mine"}})["created"]
        client.both, client.mine = created["both"]["id"], created["mine"]["id"]
        yield client


def grant(servers, friend, user, rights, mailbox="Both"):
    servers("jmap").cli("mailbox", "grant", friend.name, mailbox, user, rights)


def put(client, mailbox, octets=LETTER):
    answer = client.call("Email/import", emails={"a": {"blobId": client.upload(octets), "mailboxIds": {mailbox: True}}})
    return answer["created"]["a"]["id"]


def there(jmap, friend, name, **arguments):
    """The answer of a method on the friend's account."""
    return jmap.call(name, accountId=friend.account, **arguments)


def test_what_is_shared_is_an_account(servers, jmap, friend, user):
    before = jmap.session()
    assert list(before["accounts"]) == [jmap.account]
    with pytest.raises(Refused, match="accountNotFound"):
        there(jmap, friend, "Mailbox/get", ids=None)
    shown, hidden = put(friend, friend.both), put(friend, friend.mine)

    grant(servers, friend, user, "lr")
    session = jmap.session()
    assert before["state"] != session["state"] == jmap.request([])["sessionState"]
    account = session["accounts"][friend.account]
    assert (account["name"], account["isPersonal"], account["isReadOnly"]) == (friend.name, False, True)
    assert MAIL in account["accountCapabilities"] and session["primaryAccounts"][MAIL] != friend.account

    (mailbox,) = there(jmap, friend, "Mailbox/get", ids=None)["list"]
    assert mailbox["id"] == friend.both and mailbox["totalEmails"] == 1
    assert [name for name, may in mailbox["myRights"].items() if may] == ["mayReadItems"]
    assert there(jmap, friend, "Email/query")["ids"] == [shown]
    answer = there(jmap, friend, "Email/get", ids=[shown, hidden], properties=["subject", "blobId"])
    assert answer["notFound"] == [hidden] and answer["list"][0]["subject"] == "shared"

    def download(client, account, message):
        return client.http("GET", f"/jmap/download/{account}/m{message}/a?accept=a")

    response, octets = download(jmap, friend.account, shown)
    assert (response.status, octets) == (200, LETTER)
    assert download(jmap, friend.account, hidden)[0].status == 404
    assert download(jmap, jmap.account, shown)[0].status == 404


def test_what_the_list_does_not_allow_is_forbidden(servers, jmap, friend, user):
    message = put(friend, friend.both)
    grant(servers, friend, user, "lr")
    answer = there(jmap, friend, "Email/set", update={message: {"keywords/$flagged": True}}, destroy=[message],
                   create={"a": {"mailboxIds": {friend.both: True}, "subject": "no"}})
    assert answer["notUpdated"][message]["type"] == answer["notCreated"]["a"]["type"] == "forbidden"
    assert answer["notDestroyed"][message]["type"] == "forbidden"
    answer = there(jmap, friend, "Mailbox/set", update={friend.both: {"name": "Gone"}},
                   create={"a": {"name": "New"}, "b": {"name": "New", "parentId": friend.both}})
    assert answer["notUpdated"][friend.both]["type"] == "forbidden" and set(answer["notCreated"]) == {"a", "b"}
    answer = there(jmap, friend, "Mailbox/set", destroy=[friend.both], onDestroyRemoveEmails=True)
    assert answer["notDestroyed"][friend.both]["type"] == "forbidden"
    for method in ("Identity/get", "Quota/get"):
        with pytest.raises(Refused, match="accountNotSupportedByMethod"):
            there(jmap, friend, method, ids=None)
    assert friend.call("Email/get", ids=[message], properties=["keywords"])["list"][0]["keywords"] == {}


def test_changes_by_who_may(servers, jmap, friend, user):
    message = put(friend, friend.both)
    grant(servers, friend, user, "lrswite")
    assert not jmap.session()["accounts"][friend.account]["isReadOnly"]
    state = there(jmap, friend, "Email/get", ids=[])["state"]
    answer = there(jmap, friend, "Email/set", update={message: {"keywords/$flagged": True}},
                   create={"a": {"mailboxIds": {friend.both: True}, "subject": "mine too"}})
    assert list(answer["updated"]) == [message] and answer["created"]["a"]["id"]
    changes = there(jmap, friend, "Email/changes", sinceState=state)
    assert (changes["updated"], changes["created"]) == ([message], [answer["created"]["a"]["id"]])
    assert friend.call("Email/get", ids=[message], properties=["keywords"])["list"][0]["keywords"] == {"$flagged": True}
    assert there(jmap, friend, "Email/set", destroy=[message])["destroyed"] == [message]
    assert friend.call("Email/get", ids=[message])["notFound"] == [message]
    assert there(jmap, friend, "Mailbox/set", update={friend.both: {"sortOrder": 3}})["notUpdated"]


def test_all_is_allowed_or_nothing_is_done(servers, jmap, friend, user):
    """What a message's mailboxes allow differs: nobody finds half of a change done, nor a change that was none."""
    message, other = put(friend, friend.both), put(friend, friend.mine)
    friend.call("Email/set", update={message: {f"mailboxIds/{friend.mine}": True}})
    grant(servers, friend, user, "lrsite")
    grant(servers, friend, user, "lr", mailbox="Mine")
    state = {"ids": [message, other], "properties": ["mailboxIds", "keywords"]}
    before = friend.call("Email/get", **state)["list"]
    both = {"mailboxIds": {friend.both: True, friend.mine: True}, "subject": "in two places"}
    answer = there(jmap, friend, "Email/set", create={"a": both}, destroy=[message, other], update={other: {"keywords/$seen": True}})
    assert answer["notCreated"]["a"]["type"] == answer["notUpdated"][other]["type"] == "forbidden"
    assert {one["type"] for one in answer["notDestroyed"].values()} == {"forbidden"} and len(answer["notDestroyed"]) == 2
    assert friend.call("Email/get", **state)["list"] == before and len(friend.call("Email/query")["ids"]) == 2

    assert list(there(jmap, friend, "Email/set", update={message: {f"mailboxIds/{friend.both}": None}})["updated"]) == [message]
    assert friend.call("Email/get", ids=[message], properties=["mailboxIds"])["list"][0]["mailboxIds"] == {friend.mine: True}

    message = put(friend, friend.both)
    update = {message: {"keywords/$seen": True, "keywords/$flagged": True}}
    assert there(jmap, friend, "Email/set", update=update)["notUpdated"][message]["type"] == "forbidden"
    assert list(there(jmap, friend, "Email/set", update={message: {"keywords/$seen": True}})["updated"]) == [message]


def test_expunging_is_not_deleting(servers, jmap, friend, user):
    """Who may expunge what others marked, and mark nothing, destroys nothing."""
    message = put(friend, friend.both)
    grant(servers, friend, user, "lre")
    assert not there(jmap, friend, "Mailbox/get", ids=None)["list"][0]["myRights"]["mayRemoveItems"]
    assert there(jmap, friend, "Email/set", destroy=[message])["notDestroyed"][message]["type"] == "forbidden"
    assert friend.call("Email/get", ids=[message])["list"]


def test_a_subscription_is_of_who_made_it(servers, jmap, friend, user):
    grant(servers, friend, user, "lr")

    def subscribed():
        return [there(jmap, friend, "Mailbox/get", ids=None)["list"][0]["isSubscribed"],
                friend.call("Mailbox/get", ids=[friend.both])["list"][0]["isSubscribed"]]

    assert subscribed() == [True, True]  # what an administrator grants starts subscribed
    assert there(jmap, friend, "Mailbox/set", update={friend.both: {"isSubscribed": False}})["updated"]
    assert subscribed() == [False, True]
    assert there(jmap, friend, "Mailbox/set", update={friend.both: {"isSubscribed": True}})["updated"]
    friend.call("Mailbox/set", update={friend.both: {"isSubscribed": False}})
    assert subscribed() == [True, False]


def test_a_right_that_is_taken_away(servers, jmap, friend, user):
    grant(servers, friend, user, "lr")
    assert there(jmap, friend, "Mailbox/get", ids=None)["list"]
    servers("jmap").cli("mailbox", "revoke", friend.name, "Both", user)
    with pytest.raises(Refused, match="accountNotFound"):
        there(jmap, friend, "Mailbox/get", ids=None)


def test_copies_between_accounts(servers, jmap, friend, user):
    shown, hidden = put(friend, friend.both), put(friend, friend.mine)
    friend.call("Email/set", update={shown: {"keywords/$flagged": True}})
    grant(servers, friend, user, "lrtei")
    inbox = jmap.call("Mailbox/get", ids=None)["list"][0]["id"]
    place = {"mailboxIds": {inbox: True}}
    arguments = {"fromAccountId": friend.account,
                 "create": {"a": {"id": shown, **place}, "b": {"id": hidden, **place},
                            "c": {"id": shown, "mailboxIds": {friend.both: True}}}}
    answer = jmap.call("Email/copy", **arguments)
    assert list(answer["created"]) == ["a"] and set(answer["notCreated"]) == {"b", "c"}
    assert answer["notCreated"]["b"]["type"] == "notFound" and answer["oldState"] != answer["newState"]
    copied = answer["created"]["a"]["id"]
    (email,) = jmap.call("Email/get", ids=[copied], properties=["subject", "keywords", "receivedAt"])["list"]
    (original,) = friend.call("Email/get", ids=[shown], properties=["subject", "keywords", "receivedAt"])["list"]
    assert {**email, "id": shown} == original and email["keywords"] == {"$flagged": True}

    first, second = jmap.many(("Email/copy", {**arguments, "create": {"a": {"id": shown, **place, "keywords": {}}},
                                              "onSuccessDestroyOriginal": True}))
    assert first[0] == "Email/copy" and first[1]["created"]["a"]["id"] != copied
    assert second[0] == "Email/set" and second[1]["accountId"] == friend.account and second[1]["destroyed"] == [shown]
    assert friend.call("Email/get", ids=[shown])["notFound"] == [shown]

    message = put(friend, friend.both)
    bad = jmap.call("Email/copy", **{**arguments, "create": {"a": {"id": message, "subject": "another", **place}}})["notCreated"]["a"]
    assert (bad["type"], bad["properties"]) == ("invalidProperties", ["subject"])
    imported, *_, second = jmap.many(
        ("Email/import", {"accountId": friend.account, "emails": {"k": {"blobId": jmap.upload(LETTER), "mailboxIds": {friend.both: True}}}}),
        ("Email/copy", {**arguments, "create": {"k": {"id": "#k", **place}}, "onSuccessDestroyOriginal": True}))
    assert second[1]["destroyed"] == [imported[1]["created"]["k"]["id"]]

    for wrong, problem in (({"fromAccountId": jmap.account}, "invalidArguments"), ({"fromAccountId": "ux"}, "fromAccountNotFound"),
                           ({"ifFromInState": "x"}, "stateMismatch"), ({"ifInState": "x"}, "stateMismatch")):
        with pytest.raises(Refused, match=problem):
            jmap.call("Email/copy", **{**arguments, **wrong})


def test_blobs_between_accounts(servers, jmap, friend, user):
    shown, hidden = "m" + put(friend, friend.both), "m" + put(friend, friend.mine)
    theirs = friend.upload(b"tea")

    def copy(*blobs, source=friend.account, target=None, using=(CORE,)):
        arguments = {"fromAccountId": source, "accountId": target or jmap.account, "blobIds": list(blobs)}
        [[answered, answer, _]] = jmap.request([["Blob/copy", arguments, "0"]], using=using)["methodResponses"]
        assert answered == "Blob/copy" or answered == "error"
        return answer

    assert copy(shown)["type"] == "fromAccountNotFound"
    grant(servers, friend, user, "lr")
    answer = copy(shown, hidden, theirs)
    assert (answer["fromAccountId"], answer["accountId"]) == (friend.account, jmap.account)
    assert list(answer["copied"]) == [shown] and {name: one["type"] for name, one in answer["notCopied"].items()} == {
        hidden: "notFound", theirs: "notFound"}
    assert jmap.download(answer["copied"][shown])[1] == LETTER and jmap.download(shown)[0].status == 404

    mine = jmap.upload(b"milk")
    back = copy(mine, source=jmap.account, target=friend.account)
    assert back["notCopied"] is None
    response, octets = jmap.http("GET", f"/jmap/download/{friend.account}/{back['copied'][mine]}/a?accept=a")
    assert (response.status, octets) == (200, b"milk")
    assert copy()["copied"] is None
    assert copy(mine, source=jmap.account)["type"] == copy(1)["type"] == "invalidArguments"
    assert copy(*["u"] * 501)["type"] == "requestTooLarge"



def test_one_request_on_two_accounts(servers, jmap, friend, user):
    """What was read of one account is not taken for the other's."""
    message = put(friend, friend.both)
    grant(servers, friend, user, "lr")
    answers = jmap.many(("Email/query", {}), ("Email/query", {"accountId": friend.account}), ("Email/query", {}),
                        ("Email/get", {"ids": [message]}))
    assert [answer[1].get("ids") for answer in answers[:3]] == [[], [message], []]
    assert answers[3][1]["notFound"] == [message], json.dumps(answers[3])


def test_what_happens_there_is_pushed(servers, jmap, friend, user):
    grant(servers, friend, user, "lr")
    accounts = jmap.account, friend.account
    events = http.client.HTTPConnection(*jmap.address, timeout=60)
    events.request("GET", "/jmap/events?types=Email&closeafter=no&ping=0", headers=jmap.headers)
    lines = (line.decode() for line in events.getresponse())
    put(friend, friend.mine)  # which is nobody else's business
    put(friend, friend.both)
    change = json.loads(next(line for line in lines if line.startswith("data: "))[6:])
    assert change["changed"] == {accounts[1]: {"Email": there(jmap, friend, "Email/get", ids=[])["state"]}}
    put(jmap, jmap.call("Mailbox/get", ids=None)["list"][0]["id"])
    change = json.loads(next(line for line in lines if line.startswith("data: "))[6:])
    assert list(change["changed"]) == [accounts[0]]
    events.close()


def test_keywords_that_a_move_cannot_keep_are_reported(servers, jmap, friend, user):
    message = put(friend, friend.both)
    friend.call("Email/set", update={message: {"keywords": {"$seen": True, "todo": True}}})
    grant(servers, friend, user, "lrswite")
    grant(servers, friend, user, "lrsi", "Mine")
    answer = there(jmap, friend, "Email/set", update={message: {"mailboxIds": {friend.mine: True}}})
    assert answer["updated"] == {message: {"keywords": {"$seen": True}}}
    assert friend.call("Email/get", ids=[message])["list"][0]["keywords"] == {"$seen": True}
