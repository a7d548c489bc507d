# SPDX-License-Identifier: Apache-2.0
"""Content in S3 on a keyspace shared with James. James's S3 module is not on Maven Central, so the tests write its objects."""

import re
import time
import uuid

import pytest
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server
from support.s3 import BUCKET, Service

pytestmark = pytest.mark.thorough

PASSWORD = "correct-horse-battery"
MAIL = b"From: a@example.net\r\nSubject: one\r\n\r\nbody\r\n"


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with Service(tmp_path_factory.mktemp("s3")) as running:
        yield running


def rename(session, keyspace, service, header, body):
    """Gives the only message the blob ids that James would have chosen. Returns the files of the two objects."""
    row = session.execute(f"SELECT * FROM {keyspace}.messageV3").one()
    place = session.execute(f"SELECT * FROM {keyspace}.imapUidTable WHERE messageId = %s", [row.messageid]).one()
    files = [service.root / BUCKET / name for name in (header, body)]
    for old, new in zip((row.headercontent, row.bodycontent), files, strict=True):
        new.parent.mkdir(parents=True, exist_ok=True)
        (service.root / BUCKET / old).rename(new)
    session.execute(f"UPDATE {keyspace}.messageV3 SET headerContent = %s, bodyContent = %s WHERE messageId = %s",
                    [header, body, row.messageid])  # fmt: skip
    session.execute(f"UPDATE {keyspace}.imapUidTable SET headerContent = %s, bodyContent = null WHERE messageId = %s "
                    "AND mailboxId = %s AND uid = %s", [header, place.messageid, place.mailboxid, place.uid])  # fmt: skip
    return files


def refusal(server):
    result = server.cli("serve", check=False)
    assert result.returncode != 0
    return result.stderr.decode()


def test_ids_removal_and_refusals(make_keyspace, session, service):
    settings = make_keyspace(shared_with_james=True)
    keyspace = settings["cassandra"]["keyspace"]
    with Server({**settings, "store": {**settings["store"], "content": "s3"}, "s3": service.settings(prefix="")}) as server:
        server.domain_add(DOMAIN)
        server.user_add(f"ann@{DOMAIN}", PASSWORD)
        account = Account(server, f"ann@{DOMAIN}", PASSWORD)
        account.deliver(MAIL)
        assert session.execute(f"SELECT * FROM {keyspace}.messageV3").one().bodycontent.startswith("1_2147483647_")
        server.stop()
        generation = int(time.time()) // (30 * 86400)
        hashed, random = rename(session, keyspace, service, f"3_{generation}_47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=",
                                f"3_{generation}_{uuid.uuid4()}")  # fmt: skip

        header, body = hashed.read_bytes(), random.read_bytes()
        hashed.write_bytes(b"\x28" + bytes(39 + len(header) + 16))
        assert "James's content is encrypted" in refusal(server)
        hashed.write_bytes(b"\x28\xb5\x2f\xfd\x00")
        assert "compressed with zstd" in refusal(server)
        hashed.unlink()
        random.unlink()
        assert "not in the configured content store" in refusal(server)
        hashed.write_bytes(header)
        random.write_bytes(body)

        server.start()
        account.deliver(MAIL)
        account.assert_holds(MAIL, MAIL)
        ours = [path for path in (service.root / BUCKET).iterdir() if re.fullmatch(r"3_\d{3,4}_\w{8}-\w{4}-1[-\w]+", path.name)]
        assert len(ours) == 2
        with account.pop3() as client:
            client.dele(1)
            client.dele(2)
        server.stop()  # finishes the pending removals
        assert [path.exists() for path in (hashed, random, *ours)] == [True, False, False, False]
