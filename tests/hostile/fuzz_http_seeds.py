# SPDX-License-Identifier: Apache-2.0
"""What clients of JMAP and of the admin API say, for fuzz_http.py to begin with. $NAME is something that the server has: see Stage there."""

from support.jmap import ref

USING = [f"urn:ietf:params:jmap:{name}" for name in ("core", "mail", "submission", "quota", "vacationresponse", "blob")]
DATE = "2026-01-01T00:00:00Z"
MESSAGE = (b"From: Bob <bob@example.net>\r\nTo: all: a@example.org;\r\nSubject: =?utf-8?q?caf=C3=A9?= tea\r\nMessage-ID: <1@example.net>\r\n"
           b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>Earl Grey</p>\r\n"
           b"--b\r\nContent-Type: image/png; name=a.png\r\nContent-Transfer-Encoding: base64\r\n\r\niVBORw0KGgo=\r\n"
           b"--b\r\nContent-Type: message/rfc822\r\n\r\nSubject: inside\r\n\r\nDeeper.\r\n--b--\r\n")

# ---- JMAP: the calls of one request each ----

FILTER = {"operator": "OR", "conditions": [{"inMailbox": "$inbox", "text": "tea", "after": DATE, "minSize": 1}, {"header": ["Subject", "a"]},
                                           {"operator": "NOT", "conditions": [{"hasKeyword": "$seen", "from": "bob", "hasAttachment": True}]}]}
SORT = [{"property": "subject", "isAscending": False}, {"property": "receivedAt"}]
VALUES = {"properties": ["bodyStructure", "bodyValues", "textBody", "attachments", "preview", "headers", "header:To:asGroupedAddresses:all"],
          "bodyProperties": ["partId", "blobId", "name", "subParts", "header:Content-Type"], "fetchAllBodyValues": True, "maxBodyValueBytes": 5}
DRAFT = {"mailboxIds": {"$inbox": True}, "keywords": {"$draft": True}, "from": [{"name": "Me", "email": "$me"}], "to": [{"email": "$me"}],
         "subject": "tea", "sentAt": DATE, "references": ["1@example.net"], "header:X-Tea:asText": "grey", "bodyValues": {"t": {"value": "Text."}},
         "bodyStructure": {"type": "multipart/mixed", "subParts": [{"partId": "t", "type": "text/plain"},
                                                                   {"blobId": "$blob", "type": "image/png", "name": "a.png", "cid": "c"}]}}
VACATION = {"fromDate": DATE, "toDate": None, "subject": "away", "textBody": "Back soon.", "htmlBody": "<p>Soon.</p>"}

JMAP_CALLS = [
    [("Core/echo", {"a": [{"b": 1}, {"b": [None]}]}), ("Core/echo", {"#c": ref(0, "Core/echo", "/a/*/b")})],
    [("Mailbox/query", {"filter": {"hasAnyRole": True}, "sort": [{"property": "name"}], "sortAsTree": True}),
     ("Mailbox/get", {"#ids": ref(0, "Mailbox/query", "/ids"), "properties": ["name", "myRights", "totalThreads"]})],
    [("Mailbox/set", {"create": {"a": {"name": "A"}, "b": {"name": "B", "parentId": "#a", "isSubscribed": True}}}),
     ("Email/set", {"update": {"$email": {"mailboxIds/#b": True}}}),
     ("Mailbox/set", {"update": {"#b": {"name": "C", "parentId": None}}, "destroy": ["#a", "#b"], "onDestroyRemoveEmails": True})],
    [("Email/query", {"filter": FILTER, "sort": SORT, "position": -2, "limit": 3, "collapseThreads": True, "calculateTotal": True}),
     ("Email/get", {"#ids": ref(0, "Email/query", "/ids")}), ("Thread/get", {"#ids": ref(1, "Email/get", "/list/*/threadId")})],
    [("Email/query", {"anchor": "$email", "anchorOffset": -1}), ("SearchSnippet/get", {"filter": {"text": "grey"}, "emailIds": ["$email"]})],
    [("Email/get", {"ids": ["$email"], **VALUES}), ("Email/parse", {"blobIds": ["$blob"], **VALUES})],
    [("Email/set", {"update": {"$email": {"keywords/$seen": True, "keywords/tea": None}}}),
     ("Email/set", {"update": {"$email": {"keywords": {"grey": True}, "mailboxIds": {"$inbox": True}}}})],
    [("Email/import", {"emails": {"e": {"blobId": "$blob", "mailboxIds": {"$inbox": True}, "keywords": {"a": True}, "receivedAt": DATE}}}),
     ("Email/set", {"destroy": ["#e"]})],
    [("Email/copy", {"fromAccountId": "$shared", "create": {"c": {"id": "$theirs", "mailboxIds": {"$inbox": True}}}, "onSuccessDestroyOriginal": False}),
     ("Blob/copy", {"fromAccountId": "$shared", "blobIds": ["$blob", "$their_blob"]}), ("Email/query", {"accountId": "$shared"})],
    [("Email/set", {"create": {"d": DRAFT}}),
     ("EmailSubmission/set", {"create": {"s": {"emailId": "#d", "identityId": "self", "envelope": {"mailFrom": {"email": "$me"}, "rcptTo": [{"email": "$me"}]}}},
                              "onSuccessUpdateEmail": {"#s": {"keywords/$draft": None}}, "onSuccessDestroyEmail": ["#s"]})],
    [("Identity/set", {"create": {"i": {"name": "Me", "email": "$me", "replyTo": [{"email": "$me"}], "textSignature": "me"}}}),
     ("Identity/set", {"update": {"self": {"name": "I"}}, "destroy": ["#i"]})],
    [("VacationResponse/set", {"update": {"singleton": {"isEnabled": True, **VACATION}}}), ("VacationResponse/get", {"ids": ["singleton"]})],
    [("PushSubscription/get", {"ids": None}), ("PushSubscription/set", {"destroy": ["$email"]})],
    [("Blob/upload", {"create": {"b": {"data": [{"data:asText": "tea"}, {"data:asBase64": "dGVh"}, {"blobId": "$blob", "offset": 2, "length": 9}]}}}),
     ("Blob/get", {"ids": ["#b", "$blob"], "properties": ["data", "size", "digest:sha-256"], "offset": 1, "length": 4}),
     ("Blob/lookup", {"typeNames": ["Email", "Mailbox"], "ids": ["$blob"]})],
    [("Email/changes", {"sinceState": "$state", "maxChanges": 2})],
    *([(f"{kind}/get", {"ids": []}), (f"{kind}/changes", {"#sinceState": ref(0, f"{kind}/get", "/state"), "maxChanges": 2})]
      for kind in ("Mailbox", "Thread", "Identity", "EmailSubmission", "Quota")),
    *([(f"{kind}/query", {}), (f"{kind}/queryChanges", {"#sinceQueryState": ref(0, f"{kind}/query", "/queryState"), "calculateTotal": True})]
      for kind in ("Mailbox", "Email", "EmailSubmission", "Quota")),
]

# (method, path, header fields, content)
JMAP_OTHERS = [
    ("GET", "/.well-known/jmap", {}, None),
    ("OPTIONS", "/jmap/api", {"Origin": "https://example.net", "Access-Control-Request-Method": "POST"}, None),
    ("POST", "/jmap/upload/$account/", {"Content-Type": "message/rfc822"}, MESSAGE),
    ("GET", "/jmap/download/$account/$blob/a%20b.eml?accept=message%2Frfc822", {"Range": "bytes=2-9"}, None),
    ("GET", "/jmap/events?types=Email,Mailbox&closeafter=state&ping=1", {"Last-Event-ID": "$state"}, None),
]
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
           "Sec-WebSocket-Protocol": "jmap"}
PUSH = [{"@type": "WebSocketPushEnable", "dataTypes": ["Email"], "pushState": "$state"}, {"@type": "WebSocketPushDisable"}]

# ---- The admin API: routes are those of its own document; these are values for them, by the names there ----

ADDRESSES = ["$victim", "$victim", "$victim", "a@$domain", "b@$domain"]
API_VALUES = {
    "user": ADDRESSES, "name": ["$victim", "$domain"], "address": ADDRESSES[2:], "target": ADDRESSES[2:], "domain": ["$domain", "other.$domain"],
    "source": ["other.$domain"], "mailbox": ["INBOX", "INBOX", "Work", "Work/2026"], "id": ["$kept"], "message": ["$kept"], "part": ["count", "size"],
    "new": ["$domain"],
    "file": ["user.js"], "check": ["store"], "task": ["$task", "$task", "check", "reIndex", "SolveInconsistencies", "RecomputeCurrentQuotas"],
    "action": ["restore", "restore", "export", "import"], "scope": ["expired", "unreferenced"], "olderThan": ["30d"], "timeout": ["1s"],
    "status": ["completed"], "type": ["alias", "forward", "check"], "text": ["tea"], "from": ["a"], "mode": ["rebuildAll"], "quotaComponent": ["MAILBOX"],
}
API_VALUES_BY_TYPE = {"boolean": ["true", "false"], "integer": ["1", "1000"], "number": ["0.5"], "string": [DATE], "array": ["a"]}
API_CONTENTS = {
    "AppPasswordOptions": {"name": "phone", "protocols": ["imap", "submission"]},
    "DkimOptions": {"selector": "one", "algorithm": "ed25519"}, "DkimImport": {"privateKey": "not a key"}, "QueueFlush": {"delayed": False},
    "Password": {"password": "correct-horse-battery"}, "DomainName": b"other.example.com", "Limit": 1000000, "Names": ["$victim"],
    "Quota": {"count": 1000000, "size": None}, "Vacation": {"enabled": True, **VACATION},
    "SieveScript": b'require "fileinto"; if header :contains "subject" "tea" { fileinto "Tea"; }', "Message": b"Subject: tea\r\n\r\nGreen.\r\n",
    "DomainRemoval": {"with-users": True, "dry-run": True}, "DomainSettings": {"user_limit": 100, "bytes_limit": "10G", "isolation": "on"},
    "Enrolment": {"password": "correct-horse-battery", "secret": "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", "code": "005924"},
    "HoldReason": {"reason": "case 1"}, "LoginSettings": {"protocols": "imap", "networks": "127.0.0.0/8"},
    "NextHop": {"hop": "smtp:relay.invalid"}, "PolicyValue": {"value": "on"}, "RetentionDays": {"days": "30"},
    "Role": {"role": "helpdesk", "domain": "$domain"}, "RouteTest": {"from": "$me", "to": "$victim", "client": "127.0.0.1", "spam": False},
    "SearchCriteria": {"subject": "tea", "since": "2026-01-01"}, "SenderAction": {"action": "allow"},
    "SignIn": {"user": "$victim", "password": "correct-horse-battery"}, "SupportOptions": {"to": "$me", "for": "30m", "reason": "case 1"},
    "DeletedQuery": {"combinator": "and", "limit": 2, "criteria": [
        {"fieldName": "subject", "operator": "containsIgnoreCase", "value": "TEA"}, {"fieldName": "recipients", "operator": "contains", "value": "a@example.org"},
        {"fieldName": "deletionDate", "operator": "afterOrEquals", "value": DATE}, {"fieldName": "originMailboxes", "operator": "equals", "value": "INBOX"}]},
}
