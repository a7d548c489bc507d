# SPDX-License-Identifier: Apache-2.0
"""Content in a shared keyspace: James's garbage collector, deduplication, and freeing what James wrote."""

import concurrent.futures
import imaplib
import threading

import pytest
from shared_keyspace import beside, new_user

COLLECT = "/blobs?scope=unreferenced&expectedBlobCount=100000"


def mail(number, body=b"the same body\r\n"):
    return b"From: ann@example.net\r\nSubject: number %d\r\n\r\n" % number + body


def login(account):
    client = imaplib.IMAP4(*account.server.address("imap"), timeout=120)
    client.login(account.user, account.password)
    return client


def messages(account, folder="INBOX"):
    with login(account) as client:
        client.select(folder, readonly=True)
        status, answer = client.fetch("1:*", "(BODY.PEEK[])")
        assert status == "OK", answer
        return [item[1] for item in answer if isinstance(item, tuple)]


@pytest.fixture(scope="module")
def deduplicating_user(deduplicating_james):
    """Returns a function that makes a user. James has stored mail before Posthouse starts."""
    new_user(deduplicating_james, None).on_james.deliver(mail(0))
    with beside(deduplicating_james) as server:
        yield lambda: new_user(deduplicating_james, server)


def test_mail_delivered_during_garbage_collection_survives(deduplicating_james, deduplicating_user):
    user = deduplicating_user()
    sent = []
    finished = threading.Event()

    def deliver():
        while not finished.is_set():
            batch = [mail(len(sent) + number) for number in range(5)]
            user.on_posthouse.deliver(*batch)
            sent.extend(batch)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        delivering = pool.submit(deliver)
        try:
            runs = 0
            while (runs < 3 or len(sent) < 20) and not delivering.done():
                deduplicating_james.task("DELETE", COLLECT)
                runs += 1
        finally:
            finished.set()
        delivering.result()
    for account in user.on_posthouse, user.on_james:
        found = messages(account)
        assert len(found) == len(sent)
        assert all(got.endswith(wanted) for got, wanted in zip(found, sent, strict=True))
