# SPDX-License-Identifier: Apache-2.0
"""Verification of incoming DKIM signatures, compared with dkimpy on generated and damaged messages."""

import base64
import functools
import hashlib
import random
import re

import dkim
import nacl.signing
import pytest
from cryptography.hazmat.primitives import serialization as formats
from cryptography.hazmat.primitives.asymmetric import rsa
from dkim.canonicalization import CanonicalizationPolicy
from incoming import STRANGER, connection
from sending import PASSWORD, USER, inbox

DOMAIN = "example.com"
MESSAGE = f"From: {STRANGER}\r\nSubject: a  test\r\n\r\nSome text. \r\n\r\n".encode()
NAMES = [b"To", b"Subject", b"Cc", b"X-Note", b"List-Id"]


@functools.cache
def rsa_key(bits, form=formats.PublicFormat.SubjectPublicKeyInfo):
    key = rsa.generate_private_key(65537, bits)
    private = key.private_bytes(formats.Encoding.PEM, formats.PrivateFormat.TraditionalOpenSSL, formats.NoEncryption())
    return b"rsa-sha256", private, "k=rsa; p=" + base64.b64encode(key.public_key().public_bytes(formats.Encoding.DER, form)).decode()


def ed25519_key(seed):
    public = bytes(nacl.signing.SigningKey(bytes([seed]) * 32).verify_key)
    return b"ed25519-sha256", base64.b64encode(bytes([seed]) * 32), "k=ed25519; p=" + base64.b64encode(public).decode()


def txt(selector, text):
    return f"{selector}._domainkey.{DOMAIN}. TXT " + " ".join(f'"{text[at:at + 200]}"' for at in range(0, len(text), 200)) + "\n"


@pytest.fixture
def verify(make_server, dns):
    """verify(zone, messages) returns (result, reason) for each signature of each message."""

    def run(zone, messages):
        dns.publish(zone)
        server = make_server(settings={"dns": dns.settings, "sender_auth": {"dkim": True}})
        server.user_add(USER, PASSWORD)
        with connection(server, source="198.51.100.7") as client:
            for message in messages:
                client.sendmail(STRANGER, [USER], message)
        fields = [re.search(rb"^Authentication-Results:.*\r\n(?:\t.*\r\n)*", stored, re.MULTILINE)[0].decode() for stored in inbox(server)]
        assert len(fields) == len(messages)
        return [[one for one in re.findall(r'\tdkim=(\w+)(?: reason="([^"]*)")?', field) if one[0] != "none"] for field in fields]

    return run


# ---- Generated messages ----


def text(rng):
    return b"".join(rng.choices([b"word", b"x", b" ", b"  ", b"\t", b".", b":", "ü".encode()], k=rng.randrange(12)))


def generate(rng):
    fields = [b"From: " + STRANGER.encode()]
    for name in rng.choices(NAMES, k=rng.randrange(7)):
        folds = b"".join(b"\r\n" + rng.choice([b" ", b"\t"]) + b"x" + text(rng) for _ in range(rng.randrange(3)))
        fields.append(rng.choice([name, name.upper()]) + b":" + text(rng) + folds)
    rng.shuffle(fields)
    lines = [rng.choice([b"", b" ", text(rng), text(rng) * 9]) for _ in range(rng.choices([0, 1, 3, 20, 3000], [3, 3, 9, 9, 1])[0])]
    return b"".join(line + b"\r\n" for line in [*fields, b"", *lines])


def sign(rng, message, keys):
    selector = rng.choice(list(keys))
    algorithm, private, _ = keys[selector]
    return dkim.sign(message, selector.encode(), DOMAIN.encode(), private, signature_algorithm=algorithm,
                     identity=rng.choice([None, f"ann@sub.{DOMAIN}".encode()]), length=rng.random() < 0.3,
                     canonicalize=rng.choices([b"simple", b"relaxed"], k=2),
                     include_headers=[b"from", *rng.choices(NAMES, k=rng.randrange(8))]) + message


def replace_one(rng, message, pattern, replacement):
    """Replaces one match of PATTERN, and leaves the From field alone."""
    author = re.search(rb"(?m)^From: .*\n", message)
    found = [match for match in re.finditer(pattern, message) if not author.start() <= match.start() < author.end()]
    match = rng.choice(found) if found else None
    return message[:match.start()] + match.expand(replacement) + message[match.end():] if match else message


def damage(rng, message):
    header, _, body = message.partition(b"\r\n\r\n")
    header += b"\r\n"
    in_header = [(rb"[A-Za-z0-9]", b"Q"), (rb" ", b"  "), (rb"\r\n[ \t]", b" "), (rb"; ", b";\r\n\t"), (rb"(?m)^Subject", b"SUBJECT"),
                 (rb" [a-z]+=[^;]*;", b""), (rb" [a-z]+=[^;]*;", rb"\g<0>\g<0>"), (rb" b=\w\w", b"\\g<0>\r\n "),
                 (rb"(?mi)^(?:To|Cc|X-Note):.*\n(?:[ \t].*\n)*", b"")]
    changes = [
        lambda: (replace_one(rng, header, *rng.choice(in_header)), body),
        lambda: (replace_one(rng, header, *rng.choice(in_header)), body),
        lambda: (rng.choice(NAMES) + b": added\r\n" + header, body),
        lambda: (header + rng.choice(NAMES) + b": added\r\n", body),
        lambda: (header, body + rng.choice([b"\r\n", b" \r\n", b"footer\r\n"])),
        lambda: (header, body.replace(*rng.choice([(b" ", b"\t"), (b"\r\n", b" \r\n"), (b"word", b"Word"), (b"\r\n\r\n", b"\r\n")]), 1)),
    ]
    return b"\r\n".join(rng.choice(changes)())


def dkimpy_passes(message, records):
    passes = []
    for index in range(len(re.findall(rb"(?mi)^DKIM-Signature:", message))):
        try:
            passes.append(bool(dkim.DKIM(message).verify(index, dnsfunc=lambda name, timeout=0: records.get(name.decode().lower()))))
        except (dkim.DKIMException, ValueError, IndexError):
            passes.append(False)
    return passes


@pytest.mark.parametrize("count", [150, pytest.param(2000, marks=[pytest.mark.long, pytest.mark.timeout(900)])])
def test_agrees_with_dkimpy(verify, count):
    rng = random.Random(count)
    keys = {"20270101": rsa_key(1024), "large.rsa": rsa_key(2048), "ed": ed25519_key(1)}
    messages = []
    for _ in range(count):
        message = generate(rng)
        for _ in range(rng.choice([1, 1, 2, 3])):
            message = sign(rng, message, keys)
        messages.append(damage(rng, message) if rng.random() < 0.75 else message)
    records = {f"{selector}._domainkey.{DOMAIN}.": key[2].encode() for selector, key in keys.items()}
    results = verify("".join(txt(selector, key[2]) for selector, key in keys.items()), messages)
    passes = [[result == "pass" for result, _ in one] for one in results]
    for message, ours, reasons in zip(messages, passes, results, strict=True):
        assert ours == dkimpy_passes(message, records), (reasons, message[:3000])
    assert sum(one.count(True) for one in passes) > count / 2
    assert sum(one.count(False) for one in passes) > count / 5


# ---- Tags and keys ----


def signed_with(key, selector, changes):
    """A signature that is cryptographically valid with these tags. None removes a tag."""
    algorithm, private, _ = key
    policy = CanonicalizationPolicy.from_c_value(b"simple/simple")
    signer = dkim.DKIM(MESSAGE, signature_algorithm=algorithm)
    signer.hasher = hashlib.sha256
    body = policy.canonicalize_body(signer.body)[:int(changes.get("l", 1000))]
    tags = {"v": "1", "a": algorithm.decode(), "d": DOMAIN, "s": selector, "h": "From:Subject",
            "bh": base64.b64encode(hashlib.sha256(body).digest()).decode(), **changes, "b": "0" * 60}
    fields = [(name.encode(), value.encode()) for name, value in tags.items() if value is not None]
    loaded = dkim.parse_pem_private_key(private) if b"rsa" in algorithm else nacl.signing.SigningKey(base64.b64decode(private))
    names = tags["h"].lower().encode().split(b":")
    return b"DKIM-Signature: " + signer.gen_header(fields, names, policy, b"DKIM-Signature", loaded) + MESSAGE


@pytest.mark.asan
@pytest.mark.tsan
def test_each_problem_has_its_result(verify):
    key = ed25519_key(1)
    huge = rsa.RSAPublicNumbers(65537, 2**9000 + 1).public_key().public_bytes(formats.Encoding.DER, formats.PublicFormat.PKCS1)
    cases = [  # key, record, tags, result, part of the reason
        (key, "{}", {}, "pass", ""),
        (key, "v=DKIM1 ; n=note; h=sha1:sha256; s=other:email; t=y:s; {};", {"d": "Example.COM", "z": "From:x", "new": "1"}, "pass", ""),
        (key, "{}", {"x": "9" * 30, "q": "other:dns/txt", "h": "From:DKIM-Signature", "i": "a=40b@sub.example.com"}, "pass", ""),
        (rsa_key(1024, formats.PublicFormat.PKCS1), "{}", {}, "pass", ""),
        (key, "{}", {"l": "0"}, "pass", "not signed"),
        (key, "{}", {"l": "4"}, "pass", "not signed"),
        (key, "{}", {"l": "400"}, "fail", "shorter"),
        (key, ed25519_key(2)[2], {}, "fail", "signature does not match"),
        (key, "{}", {"v": "2"}, "neutral", "version"),
        (key, "{}", {"bh": None}, "neutral", "bh tag is missing"),
        (key, "{}", {"a": "rsa-sha512"}, "neutral", "algorithm"),
        (key, "{}", {"c": "simple/strict"}, "neutral", "canonicalization"),
        (key, "{}", {"d": "example..com"}, "neutral", "malformed"),
        (key, "{}", {"t": "soon"}, "neutral", "number"),
        (rsa_key(1024), "{}", {"a": "rsa-sha1"}, "permerror", "rsa-sha1"),
        (key, "{}", {"h": "Subject"}, "permerror", "From"),
        (key, "{}", {"x": "1000000000"}, "permerror", "expired"),
        (key, "{}", {"i": "@notexample.com"}, "permerror", "i tag"),
        (key, "t=s; {}", {"i": "@sub.example.com"}, "permerror", "subdomain"),
        (key, "{}", {"s": "absent"}, "permerror", "no key"),
        (key, "v=DKIM2; {}", {}, "permerror", "no key"),
        (key, "v=DKIM1; p=", {}, "permerror", "revoked"),
        (key, "h=sha1; {}", {}, "permerror", "SHA-256"),
        (key, "s=other; {}", {}, "permerror", "not for email"),
        (key, "{}; p=QUJD", {}, "permerror", "malformed"),
        (key, rsa_key(1024)[2], {}, "permerror", "another algorithm"),
        (rsa_key(1024), "p=QUJD", {}, "permerror", "malformed"),
        (rsa_key(1024), "p=" + base64.b64encode(huge).decode(), {}, "permerror", "too large"),
        (rsa_key(768), "{}", {}, "permerror", "fewer than 1024"),
    ]
    zone = "".join(txt(f"s{index}", case[1].format(case[0][2])) for index, case in enumerate(cases))
    results = verify(zone, [signed_with(case[0], f"s{index}", case[2]) for index, case in enumerate(cases)])
    for (_, record, tags, expected, cause), [(result, reason)] in zip(cases, results, strict=True):
        assert result == expected and cause in reason and bool(cause) == bool(reason), (record, tags, result, reason)
