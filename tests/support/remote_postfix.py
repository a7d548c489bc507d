# SPDX-License-Identifier: Apache-2.0
"""A real Postfix as a remote MX or a smarthost. It accepts mail for any domain and passes it to a sink, where the test reads it."""

import pathlib
import shutil
import subprocess
import tempfile

from support.process import end, run, until
from support.smtp_sink import Sink

SETTINGS = {
    "compatibility_level": "3.6",
    "myhostname": "remote.example.net",
    "mydestination": "",
    "mynetworks": "0.0.0.0/0 [::]/0",
    "inet_interfaces": "loopback-only",
    "inet_protocols": "all",
    "alias_maps": "",
    "alias_database": "",
    "smtpd_relay_restrictions": "permit_mynetworks, reject",
    "smtpd_peername_lookup": "no",
    "smtpd_tls_loglevel": "1",
    "smtpd_tls_received_header": "yes",
    "smtp_dns_support_level": "disabled",
    "smtputf8_autodetect_classes": "sendmail",
    "message_size_limit": "0",
    "mailbox_size_limit": "0",
    # Pass the message on unchanged.
    "local_header_rewrite_clients": "",
    "message_drop_headers": "",
    "disable_mime_output_conversion": "yes",
    "smtp_line_length_limit": "0",
}

QUEUE_FOLDERS = ["active", "bounce", "corrupt", "defer", "deferred", "flush", "hold", "incoming", "private", "public", "saved", "trace"]

SERVICES = """
postlog   unix-dgram n - n - 1 postlogd
cleanup   unix  n - n - 0 cleanup
qmgr      unix  n - n 300 1 qmgr
tlsmgr    unix  - - n 1000? 1 tlsmgr
rewrite   unix  - - n - - trivial-rewrite
bounce    unix  - - n - 0 bounce
defer     unix  - - n - 0 bounce
trace     unix  - - n - 0 bounce
flush     unix  n - n 1000? 0 flush
proxymap  unix  - - n - - proxymap
smtp      unix  - - n - - smtp
error     unix  - - n - - error
retry     unix  - - n - - error
showq     unix  n - n - - showq
anvil     unix  - - n - 1 anvil
scache    unix  - - n - 1 scache
"""


class Postfix:
    """Listens on port 25 of HOST. With TLS, a pair (certificate, key), it offers STARTTLS there and implicit TLS on port 465.
    PREFIX is a command that runs it. SETTINGS are main.cf parameters."""

    def __init__(self, host, tls=None, prefix=(), **settings):
        self.host = host
        self.sink = Sink()
        # The postfix user must be able to enter it, so it is not below pytest's private directory.
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="posthouse-postfix-"))
        self.directory.chmod(0o755)
        for name in ("queue", "queue/pid", "data"):
            (self.directory / name).mkdir(mode=0o755)
        shutil.chown(self.directory / "data", "postfix")
        for name in QUEUE_FOLDERS:
            (self.directory / "queue" / name).mkdir(mode=0o700)
            shutil.chown(self.directory / "queue" / name, "postfix")
        self.configure(tls, settings)
        command = [*prefix, "/usr/lib/postfix/sbin/master", "-s", "-c", self.directory]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True)
        until(lambda: self.process.poll() is not None or "daemon started" in self.log())
        assert self.process.poll() is None, self.log()

    def configure(self, tls, settings):
        main = SETTINGS | {
            "queue_directory": self.directory / "queue",
            "data_directory": self.directory / "data",
            "maillog_file": self.directory / "maillog",
            "maillog_file_prefixes": self.directory,
            "relayhost": f"[{self.sink.host}]:{self.sink.port}",
        }
        host = f"[{self.host}]" if ":" in self.host else self.host
        listeners = f"{host}:25 inet n - n - - smtpd\n"
        if tls is not None:
            main |= {"smtpd_tls_security_level": "may", "smtpd_tls_cert_file": tls[0], "smtpd_tls_key_file": tls[1]}
            listeners += f"{host}:465 inet n - n - - smtpd -o smtpd_tls_wrappermode=yes\n"
        (self.directory / "main.cf").write_text("".join(f"{name} = {value}\n" for name, value in (main | settings).items()))
        (self.directory / "master.cf").write_text(listeners + SERVICES)
        # Postfix's programs wait for a main.cf that has just been written.
        run("touch", "-d", "1 minute ago", self.directory / "main.cf")

    def log(self):
        path = self.directory / "maillog"
        return path.read_text(errors="replace") if path.exists() else ""

    def messages(self):
        """Each begins with Postfix's Received field, which names the TLS version and cipher."""
        return self.sink.messages()

    def wait(self, count=1, seconds=60):
        return self.sink.wait(count, seconds)

    def close(self):
        end(self.process)
        self.sink.close()
        shutil.rmtree(self.directory)
