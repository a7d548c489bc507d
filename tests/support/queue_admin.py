# SPDX-License-Identifier: Apache-2.0
"""Reads the outbound queue, and sends through JMAP, as the tests of several suites do."""

import json

from support.process import until


def queued(server, *filters):
    """The items of `queue list`."""
    return json.loads(server.cli("--json", "queue", "list", *filters).stdout)


def wait_deferred(server, count=1):
    return until(lambda: len(found := queued(server, "--state", "deferred")) == count and found)


def draft(jmap, message):
    """Stores MESSAGE in a mailbox other than INBOX, and returns its id."""
    found = jmap.call("Mailbox/query", filter={"name": "Outgoing"})["ids"]
    mailbox = found[0] if found else jmap.call("Mailbox/set", create={"m": {"name": "Outgoing"}})["created"]["m"]["id"]
    return jmap.call("Email/import", emails={"e": {"blobId": jmap.upload(message), "mailboxIds": {mailbox: True}}})["created"]["e"]["id"]


def envelope(sender, recipients, **parameters):
    listed = [{"email": one, "parameters": None} for one in recipients]
    return {"mailFrom": {"email": sender, "parameters": parameters or None}, "rcptTo": listed}


def send(jmap, email, **properties):
    """Creates a submission. Returns what the server set, or its SetError."""
    answer = jmap.call("EmailSubmission/set", create={"s": {"emailId": email, "identityId": "self", **properties}})
    return (answer["created"] or answer["notCreated"])["s"]


def submission_of(jmap, submission_id):
    [found] = jmap.call("EmailSubmission/get", ids=[submission_id])["list"]
    return found


def wait_status(jmap, submission_id, recipient, code):
    """Returns the recipient's DeliveryStatus once a reply with that code has replaced the initial one."""

    def status():
        found = submission_of(jmap, submission_id)["deliveryStatus"][recipient]
        return found["smtpReply"].startswith(code) and "Queued for delivery" not in found["smtpReply"] and found

    return until(status)


def cancel(jmap, submission_id):
    """Returns None, or the type of the SetError."""
    answer = jmap.call("EmailSubmission/set", update={submission_id: {"undoStatus": "canceled"}})
    return None if answer["updated"] else answer["notUpdated"][submission_id]["type"]
