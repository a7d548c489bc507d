# SPDX-License-Identifier: Apache-2.0
"""Checks of printed DNS records and of DKIM signatures, by nsd and dkimpy."""

import dkim

from support.process import program, run


def check_zone(fragment, directory, domain="example.org"):
    """Fails unless nsd accepts the fragment as part of the domain's zone."""
    path = directory / "checked.zone"
    path.write_text(f"$TTL 60\n{domain}. IN SOA ns.test. hostmaster.test. 1 3600 600 86400 60\n{domain}. IN NS ns.test.\n{fragment}")
    run(program("nsd-checkzone"), domain, path)


def signatures(message, lookup):
    """Returns the tags of each leading DKIM-Signature that dkimpy verifies. LOOKUP maps a name to the text of its record."""
    verifier = dkim.DKIM(message)
    verified = []
    for index, (name, _) in enumerate(verifier.headers):
        if name != b"DKIM-Signature":
            break
        try:
            if verifier.verify(index, dnsfunc=lambda name, timeout=0: lookup(name.decode().rstrip(".")).encode()):
                verified.append({tag.decode(): value.decode() for tag, value in verifier.signature_fields.items()})
        except dkim.ValidationError:
            pass  # the body hash differs
    return verified
