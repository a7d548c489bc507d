# SPDX-License-Identifier: Apache-2.0
"""A check of Email/queryChanges for every engine."""


def check_query_changes(jmap, deliver):
    """Each query must list exactly the messages that entered, left or moved. The account must be empty."""
    inbox = jmap.call("Mailbox/query", filter={"role": "inbox"})["ids"][0]
    other = jmap.call("Mailbox/set", create={"o": {"name": "Other"}})["created"]["o"]["id"]
    for number in range(5):
        deliver(f"Subject: {number}\r\n\r\ntext\r\n".encode())
    by_subject = [{"property": "subject"}]
    read, flagged, leaving, entering, destroyed = jmap.call("Email/query", sort=by_subject)["ids"]
    jmap.call("Email/set", update={entering: {"mailboxIds": {other: True}}})
    queries = [{"filter": {"inMailbox": inbox}},
               {"filter": {"operator": "AND", "conditions": [{"inMailbox": inbox}, {"notKeyword": "$seen"}]}},
               {"sort": [{"property": "hasKeyword", "keyword": "$flagged", "isAscending": False}, *by_subject]}]
    before = [jmap.call("Email/query", **query) for query in queries]

    jmap.call("Email/set", destroy=[destroyed], update={
        read: {"keywords/$seen": True}, flagged: {"keywords/$flagged": True},
        leaving: {"mailboxIds": {other: True}}, entering: {"mailboxIds": {inbox: True}}})
    deliver(b"Subject: 9\r\n\r\ntext\r\n")
    new = jmap.call("Email/query", sort=by_subject)["ids"][-1]

    expected = [({leaving, destroyed}, {entering, new}), ({read, leaving, destroyed}, {entering, new}),
                ({flagged, destroyed}, {flagged, new})]
    for query, old, (removed, added) in zip(queries, before, expected, strict=True):
        changes = jmap.call("Email/queryChanges", sinceQueryState=old["queryState"], **query)
        assert (set(changes["removed"]), {one["id"] for one in changes["added"]}) == (removed, added)
        ids = [one for one in old["ids"] if one not in removed]
        for one in changes["added"]:
            ids.insert(one["index"], one["id"])
        now = jmap.call("Email/query", **query)
        assert (ids, changes["newQueryState"]) == (now["ids"], now["queryState"])
