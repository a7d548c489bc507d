# SPDX-License-Identifier: Apache-2.0
"""Compares what clients submitted with what reached the remote servers.

Every acknowledged recipient must be delivered or bounced. A duplicate needs a failure of the message's server."""

import collections
import dataclasses


@dataclasses.dataclass
class Submission:
    token: str
    recipients: list[str]
    is_acknowledged: bool = False
    had_failure: bool = False  # its server failed while it was being submitted or sent


def count_outcomes(messages):
    """Counts the deliveries and bounces of each (token, recipient) among the messages of smtp-sink."""
    outcomes = collections.Counter()
    for message in messages:
        if message.sender:
            outcomes.update((message.parsed["Subject"], recipient) for recipient in message.recipients)
            continue
        _, status, original = message.parsed.get_payload()
        token = original.get_payload(0)["Subject"]
        for fields in status.get_payload()[1:]:
            if fields["Action"] == "failed":
                outcomes[token, fields["Final-Recipient"].split(";")[1].strip()] += 1
    return outcomes


def check(submissions, outcomes):
    """Returns the violations."""
    violations = []
    for submission in submissions:
        for recipient in submission.recipients:
            count = outcomes[submission.token, recipient]
            if count == 0 and submission.is_acknowledged:
                violations.append(f"{submission.token} to {recipient} was neither delivered nor bounced")
            if count > 1 and not submission.had_failure:
                violations.append(f"{submission.token} to {recipient} has {count} outcomes without a failure")
    known = {(submission.token, recipient) for submission in submissions for recipient in submission.recipients}
    return violations + [f"{token} to {recipient} was never submitted" for token, recipient in outcomes.keys() - known]
