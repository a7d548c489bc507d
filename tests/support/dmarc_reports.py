# SPDX-License-Identifier: Apache-2.0
"""Reads DMARC aggregate reports as a report consumer does."""

import collections
import gzip
from xml.etree import ElementTree

NAMESPACE = "{urn:ietf:params:xml:ns:dmarc-2.0}"


def document(received):
    """The XML of a message from smtp-sink, without namespaces."""
    [attachment] = received.parsed.iter_attachments()
    assert attachment.get_content_type() == "application/gzip"
    root = ElementTree.fromstring(gzip.decompress(attachment.get_content()))
    for element in root.iter():
        assert element.tag.startswith(NAMESPACE)
        element.tag = element.tag.removeprefix(NAMESPACE)
    return root


def counts(messages, *paths):
    """The number of reported messages for each combination of the values at PATHS in a record."""
    total = collections.Counter()
    for received in messages:
        for record in document(received).iter("record"):
            total[tuple(record.findtext(path) for path in paths)] += int(record.findtext("row/count"))
    return total
