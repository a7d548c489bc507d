# SPDX-License-Identifier: Apache-2.0
"""The requests with which the console and the self-service page sign in through an identity provider."""

import contextlib
import http.client
import json

from support.identity_provider import SIGN_IN_CLIENT

PAGES = ["console", "account"]
URLS = {"console": "https://admin.example.org/", "account": "https://mail.example.org/account/"}


def settings(provider, **keys):
    oidc = {"issuer": provider.issuer, "sign_in_client_id": SIGN_IN_CLIENT, "console_url": URLS["console"],
            "self_service_url": URLS["account"], "retry_seconds": 0, **keys}
    return {"self_service": {"serve_page": True}, "oidc": oidc}


class Tab:
    def __init__(self, server, page):
        self.page = page
        self.address = server.address("admin" if page == "console" else "jmap", "none")

    def send(self, method, path, body=None, headers=None):
        """Returns the status and the JSON answer."""
        with contextlib.closing(http.client.HTTPConnection(*self.address, timeout=120)) as connection:
            connection.request(method, ("/" if self.page == "console" else "/account/api/") + path,
                               None if body is None else json.dumps(body), {"Content-Type": "application/json", **(headers or {})})
            response = connection.getresponse()
            return response.status, json.loads(response.read())

    def begin(self, provider, user, **changes):
        """Returns what the browser has when it is back from a mock provider."""
        status, start = self.send("POST", "session/sso/start", {})
        assert status == 200, start
        return {"flow": start["flow"], **provider.authorize(start["url"], user, **changes)}

    def finish(self, callback):
        """Returns the user of the new session, or None if the sign-in is refused."""
        status, answer = self.send("POST", "session/sso", callback)
        if status != 200:
            assert status == (401 if self.page == "console" else 403), answer
            return None
        assert list(answer) == ["token"]
        headers = {"Authorization": f"Bearer {answer['token']}"}
        if self.page == "console":
            return self.send("GET", "session", headers=headers)[1]["actor"].removeprefix("admin:")
        return self.send("GET", "account", headers=headers)[1]["user"]
