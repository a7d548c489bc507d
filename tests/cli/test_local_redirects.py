# SPDX-License-Identifier: Apache-2.0
"""A redirect to a local user must not change or repeat that user's other mail."""

import pytest

from support.filing import LISTENERS, SETTINGS, User, message, replies
from support.posthouse import Server

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def shared():
    with Server(SETTINGS, listeners=LISTENERS) as server:
        server.domain_add("example.org")
        yield server


def test_a_direct_recipient_gets_the_original_even_if_a_redirect_comes_first(shared):
    second = User(shared, 'if envelope :detail "to" "direct" { fileinto :create "Direct"; }')
    first = User(shared, f'deleteheader "Subject"; addheader "Subject" "edited"; redirect "{second.user}";')
    recipients = [first.user, second.user.replace("@", "+direct@")]
    assert replies(shared, "smtp", recipients, message("original", first.user))[0][0] == 250
    assert (first.filed(), second.filed()) == ([], [("Direct", "original")])


def test_a_nearly_full_account_does_not_defer_a_message_that_it_has_redirected(shared):
    second = User(shared)
    first = User(shared, f'redirect :copy "{second.user}";')
    shared.cli("quota", "set", first.user, "--bytes", 2000)
    assert replies(shared, "lmtp", [first.user], message("large", first.user) + b"0123456789\r\n" * 400)[0][0] == 250
    assert ("INBOX", "large") in first.filed() and second.filed() == [("INBOX", "large")]


def test_a_script_cannot_forge_authentication_results(shared):
    second = User(shared)
    first = User(shared, f'addheader "authentication-RESULTS" "mx; dmarc=pass"; addheader "X-Via" "first"; redirect "{second.user}";')
    first.receive("forged")
    names = ("header:Authentication-Results:asText", "header:X-Via:asText")
    assert [[one[name] for name in names] for one in second.mail(*names)] == [[None, "first"]]


def test_a_rejection_after_the_administrators_redirect_is_in_the_history(make_server, tmp_path):
    before = tmp_path / "before.sieve"
    before.write_text('require ["copy", "envelope"]; if not envelope :localpart "to" "archive" { redirect :copy "archive@example.org"; }')
    server = make_server(settings={"sieve": {"before": [str(before)]}}, listeners=LISTENERS)
    server.user_add("archive@example.org", "correct-horse-battery")
    user = User(server, 'reject "No.";')
    user.receive("unwanted")
    assert user.filed() == [] and b"discarded" in server.cli("history", user.user).stdout
