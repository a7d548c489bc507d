# SPDX-License-Identifier: Apache-2.0
"""A push service, and what a JMAP client does to be told of news there (RFC 8620 section 7.2)."""

import base64
import http.server
import json
import queue
import re
import ssl
import threading
import time

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from support.jmap import CORE, MAIL, Refused


class PushService:
    """`received`: (path, header, content) of each request; `status`: what it answers."""

    def __init__(self, certificate, key):
        service = self
        self.received = queue.Queue()
        self.status = 201

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                content = self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response(service.status)
                self.send_header("Content-Length", "0")
                self.end_headers()
                service.received.put((self.path, self.headers, content))

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def url(self, path):
        return f"https://localhost:{self.server.server_port}/{path}"

    def next(self, patience=30):
        path, header, content = self.received.get(timeout=patience)
        return path, header, json.loads(content)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def vapid_key(jmap):
    return jmap.session()["capabilities"]["urn:ietf:params:jmap:webpush-vapid"]["applicationServerKey"]


def vapid_claims(service, header, key):
    """Verifies a request as a push service does for a subscription that is restricted to KEY (RFC 8292 section 4.2)."""
    token, given = re.fullmatch(r"vapid t=([\w.-]+), k=([\w-]+)", header["Authorization"]).groups()
    assert given == key
    public = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), base64.urlsafe_b64decode(key + "="))
    claims = jwt.decode(token, public, algorithms=["ES256"], audience=service.url("")[:-1], options={"require": ["exp", "sub"]})
    assert claims["exp"] <= time.time() + 24 * 3600
    return claims


def call(jmap, name, **arguments):
    [[answered, answer, _]] = jmap.request([[name, arguments, "0"]], using=[CORE, MAIL])["methodResponses"]
    if answered == "error":
        raise Refused(answer["type"])
    return answer


def subscribe(jmap, url, **properties):
    answer = call(jmap, "PushSubscription/set", create={"a": {"deviceClientId": "a phone", "url": url, **properties}})
    return answer["created"]["a"]["id"] if answer["created"] else answer["notCreated"]["a"]


def verify(jmap, service, identifier):
    path, header, message = service.next()
    assert header["Content-Type"] == "application/json" and int(header["TTL"]) > 0
    assert message["@type"] == "PushVerification" and message["pushSubscriptionId"] == identifier
    wrong = call(jmap, "PushSubscription/set", update={identifier: {"verificationCode": "0" * 32}})
    assert wrong["notUpdated"][identifier]["type"] == "invalidProperties"
    right = call(jmap, "PushSubscription/set", update={identifier: {"verificationCode": message["verificationCode"]}})
    assert right["updated"] == {identifier: None}
    return path
