# SPDX-License-Identifier: Apache-2.0
"""The two sites of the working day, and their DNS. They run one after the other, on the standard ports of a private network namespace."""

import base64
import os
import pathlib
import re
import socket
import subprocess
import time

import measure
import relay_servers
import servers
import sieve

ADDRESS, NETWORK = "198.18.0.1", "198.18.0.0/16"
HOSTNAME = f"mx.{servers.DOMAIN}"
SINK_PORT = 2525
SENDER_DOMAINS = 200
ACCOUNTS_PER_UID = 100  # Linux allows a user 128 inotify instances, and each Dovecot process in IDLE needs one
SCRIPT = sieve.script('if header :contains "list-id" "talk.example.net" { fileinto :create "Lists"; stop; }')

Word = str | pathlib.Path

POSTFIX_SETTINGS = f"""
smtpd_tls_security_level = may
smtp_tls_security_level = encrypt
smtp_tls_connection_reuse = yes
relayhost = [127.0.0.1]:{SINK_PORT}
inet_interfaces = all
message_size_limit = 52428800
virtual_mailbox_domains = {servers.DOMAIN}
virtual_transport = lmtp:unix:private/dovecot-lmtp
lmtp_connection_cache_destinations = static:all
smtpd_sasl_type = dovecot
smtpd_sasl_path = private/auth
smtpd_relay_restrictions = permit_sasl_authenticated, reject_unauth_destination
milter_default_action = tempfail
"""

POSTFIX_SERVICES = f"""
{ADDRESS}:25 inet n - n - - smtpd
{ADDRESS}:465 inet n - n - - smtpd -o smtpd_tls_wrappermode=yes -o smtpd_sasl_auth_enable=yes -o smtpd_milters=$signing_milter
  -o smtpd_sender_restrictions=reject_sender_login_mismatch
lmtp      unix  - - n - - lmtp
tlsmgr    unix  - - n 1000? 1 tlsmgr
tlsproxy  unix  - - n - 0 tlsproxy
"""

DOVECOT_MAILBOXES = "".join(f"mailbox {name} {{\nauto = subscribe\n}}\n" for name in ("Drafts", "Sent", "Junk", "Trash", "Archive"))

DOVECOT_SETTINGS = f"""
protocols = lmtp pop3 imap
listen = {ADDRESS}
hostname = {HOSTNAME}
default_client_limit = 8000
default_process_limit = 3000
mail_location = sdbox:~/sdbox
mail_fsync = always
pop3_no_flag_updates = yes
pop3_fast_size_lookups = yes
ssl = required
auth_cache_size = 16M
auth_cache_ttl = 1 week
namespace inbox {{
  inbox = yes
  separator = /
{DOVECOT_MAILBOXES}}}
protocol lmtp {{
  mail_plugins = sieve
}}
plugin {{
  sieve = ~/.dovecot.sieve
}}
service imap-login {{
  service_count = 0
  process_min_avail = {os.cpu_count()}
}}
service pop3-login {{
  service_count = 0
  process_min_avail = {os.cpu_count()}
}}
service imap {{
  process_limit = 3000
  process_min_avail = 4
}}
service pop3 {{
  service_count = 1000
  process_min_avail = 4
}}
"""

# Dovecot caches the stored hash of a passwd-file or SQL user, and computes Argon2id again at each login. If the passdb
# only gives a verdict, as this one does, Dovecot caches a fast hash of the verified password, as Posthouse does.
DOVECOT_PASSDB = """
function auth_password_verify(request, password)
  if request:password_verify("{ARGON2ID}%s", password) > 0 then
    return dovecot.auth.PASSDB_RESULT_OK, {}
  end
  return dovecot.auth.PASSDB_RESULT_PASSWORD_MISMATCH, ""
end
"""


def output_of(*command: Word, text: str = "") -> str:
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} failed:\n{done.stderr[-2000:]}")
    return done.stdout


def answers(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


class Processes:
    """Programs with a common directory and log."""

    def __init__(self, directory: pathlib.Path) -> None:
        directory.mkdir(mode=0o755)
        self.directory, self.log = directory, directory / "log"
        self.processes: list[subprocess.Popen[bytes]] = []

    def write(self, name: str, text: str) -> pathlib.Path:
        path = self.directory / name
        path.write_text(text)
        os.utime(path, (time.time() - 60,) * 2)  # Postfix waits for a file that has just changed
        return path

    def launch(self, command: list[Word], listener: tuple[str, int] | pathlib.Path) -> None:
        with self.log.open("ab") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.processes.append(process)

        def is_ready() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} did not start")
            return listener.exists() if isinstance(listener, pathlib.Path) else answers(*listener)

        relay_servers.wait_until(is_ready, str(command[0]))

    def stop(self) -> None:
        while self.processes:
            relay_servers.end(self.processes.pop())


class World(Processes):
    """The network, and a name server with the SPF, DKIM and DMARC records of the senders."""

    def start(self) -> None:
        output_of("ip", "link", "set", "lo", "up")
        output_of("ip", "address", "add", f"{ADDRESS}/16", "dev", "lo")
        output_of("mount", "--bind", self.write("resolv.conf", "nameserver 127.0.0.1\n"), "/etc/resolv.conf")
        self.dkim_key = self.write("dkim.key", output_of("openssl", "genrsa", "2048"))
        self.sink_pem = self.write("sink.pem", "".join(path.read_text() for path in servers.make_certificate(self.directory)))
        public = subprocess.run(["openssl", "pkey", "-in", self.dkim_key, "-pubout", "-outform", "DER"], stdout=subprocess.PIPE, check=True)
        key = base64.b64encode(public.stdout).decode()
        records = ["$TTL 3600", ". SOA ns.example. admin.example. 1 3600 600 86400 3600", ". NS ns.example.", "ns.example. A 127.0.0.1"]
        for domain in (f"sender{number}.example." for number in range(SENDER_DOMAINS)):
            records += [
                f'{domain} TXT "v=spf1 include:spf.provider.example -all"',
                f'day._domainkey.{domain} TXT "v=DKIM1; k=rsa; p={key[:200]}" "{key[200:]}"',
                f'_dmarc.{domain} TXT "v=DMARC1; p=reject"',
            ]
        zone = self.write("zone", "\n".join([*records, f'spf.provider.example. TXT "v=spf1 ip4:{NETWORK} -all"', ""]))
        files = "".join(f'  {name}: "{self.directory}/{name}"\n' for name in ("pidfile", "zonelistfile", "xfrdfile"))
        settings = 'server:\n  ip-address: 127.0.0.1\n  username: ""\n  database: ""\n  rrl-ratelimit: 0\n'
        settings += f'  xfrdir: "{self.directory}"\n{files}'
        settings += f'remote-control:\n  control-enable: no\nzone:\n  name: "."\n  zonefile: "{zone}"\n'
        self.launch(["/usr/sbin/nsd", "-d", "-c", self.write("nsd.conf", settings)], ("127.0.0.1", 53))


class Site(Processes):
    name: str
    stock_listener: tuple[str, str]  # the port and greeting for the mail that the accounts start with
    is_searched = True  # whether to search for the highest load

    def start(self, accounts: int) -> None:
        raise NotImplementedError

    def queue_is_empty(self) -> bool:
        """Whether all accepted incoming mail is in its mailbox."""
        return True

    def settle(self) -> None:
        """Waits for other background work."""

    def pids(self) -> list[int]:
        return [pid for process in self.processes for pid in measure.tree(process.pid)]

    def cpu_seconds(self) -> float:
        return float(sum(measure.cpu_s(process.pid) for process in self.processes))

    def pss_kib(self) -> int:
        return int(sum(measure.memory_kib(process.pid)[0] for process in self.processes))

    def written_bytes(self) -> int:
        """A process that has ended counts through its parent."""
        total = 0
        for pid in self.pids():
            try:
                total += int(pathlib.Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0])
            except (FileNotFoundError, ProcessLookupError):
                continue
        return total

    def device_bytes(self) -> int | None:
        """Returns what all processes and the file system's journal have written to the site's device, or None without a device."""
        subprocess.run(["sync", "--file-system", self.directory], check=True)
        device = self.directory.stat().st_dev
        path = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        return int(path.read_text().split()[6]) * 512 if path.exists() else None


class Posthouse(Site):
    name = "Posthouse"
    stock_listener = ("25", "EHLO")

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path) -> None:
        super().__init__(directory)
        self.config, self.store = directory / "posthouse.yaml", directory / "store"
        self.command: list[Word] = [binary, "--config", self.config]
        options = ["--hostname", HOSTNAME, "--domain", servers.DOMAIN, "--user", f"admin@{servers.DOMAIN}", "--address", ADDRESS]
        output_of(*self.command, "init", *options, "--data-dir", self.store, "--password-stdin", text=servers.PASSWORD)
        relay = f'  mode: relay\n  relay_host: "127.0.0.1:{SINK_PORT}"\n  relay_tls_verify: false\n'
        self.config.write_text(self.config.read_text().replace("  mode: direct\n", relay))
        self.export = output_of(*self.command, "user", "export")
        [self.password_hash] = re.findall(r"\$argon2id\$v=\d+\$m=\d+,t=\d+,p=\d+\$[\w+/]+\$[\w+/]+", self.export)

    def start(self, accounts: int) -> None:
        self.launch([*self.command, "serve"], self.store / "admin.sock")
        head, line = self.export.splitlines()
        lines = (line.replace("admin@", f"user{number}@") for number in range(accounts))
        output_of(*self.command, "user", "import", "-", text="\n".join([head, *lines, ""]))
        for number in range(accounts):
            user = f"user{number}@{servers.DOMAIN}"
            script = ("sieve put", {"user": user, "name": "rules", "activate": True}, SCRIPT.encode())
            servers.ask(self.store, script)

    def settle(self) -> None:
        relay_servers.wait_until(lambda: servers.ask(self.store, ("index status", {}, b""))[0]["state"] != "working", "the text index")


class Baseline(Posthouse):
    name = "baseline"
    is_searched = False

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path) -> None:
        super().__init__(directory, binary)
        self.name = output_of(binary, "--version").splitlines()[0]


class Floor(Site):
    """bench/floor.c."""

    name = "floor"
    stock_listener = ("25", "EHLO")
    is_searched = False

    def __init__(self, directory: pathlib.Path, binary: pathlib.Path, world: World) -> None:
        super().__init__(directory)
        self.binary, self.world = binary, world

    def start(self, accounts: int) -> None:
        self.launch([self.binary, str(accounts), self.world.dkim_key, self.world.sink_pem, self.directory / "mail"], (ADDRESS, 25))


class Stack(Site):
    """Postfix, Dovecot with Pigeonhole, OpenDKIM and OpenDMARC."""

    name = "Postfix and Dovecot"
    stock_listener = ("24", "LHLO")

    def __init__(self, directory: pathlib.Path, password_hash: str) -> None:
        super().__init__(directory)
        self.password_hash = password_hash
        self.certificate, self.key = servers.make_certificate(directory)
        self.queue = directory / "queue"

    def start(self, accounts: int) -> None:
        relay_servers.make_queue(self.directory)
        self.start_milters()
        self.start_dovecot(accounts)
        self.start_postfix(accounts)

    def start_milters(self) -> None:
        key = self.write("dkim.key", output_of("openssl", "genrsa", "2048"))
        common = f"UMask 000\nBackground false\nSyslog false\nAuthservID {HOSTNAME}\n"
        dkim = (
            f"Mode sv\nDomain {servers.DOMAIN}\nSelector day\nKeyFile {key}\nRequireSafeKeys no\nCanonicalization relaxed/relaxed\n"
            "OversignHeaders From\nNameservers 127.0.0.1\n"
        )
        dmarc = "SPFSelfValidate true\nSPFIgnoreResults true\n"
        for name, option, settings in (("opendkim", "-x", dkim), ("opendmarc", "-c", dmarc)):
            path = self.directory / f"{name}.sock"
            self.launch([f"/usr/sbin/{name}", option, self.write(f"{name}.conf", f"{common}{settings}Socket local:{path}\n")], path)

    def make_homes(self, accounts: int) -> pathlib.Path:
        """Returns the user database. POP3 accounts share one uid, so that their processes can be used again."""
        lines = []
        for number in range(accounts):
            uid = 20000 + min(number, accounts * 60 // 100) // ACCOUNTS_PER_UID
            home = self.directory / "mail" / f"user{number}"
            home.mkdir(parents=True)
            for path in (home, self.write(f"mail/user{number}/.dovecot.sieve", SCRIPT)):
                os.chown(path, uid, uid)
            lines.append(f"user{number}@{servers.DOMAIN}::{uid}:{uid}::{home}::\n")
        return self.write("users", "".join(lines))

    def start_dovecot(self, accounts: int) -> None:
        passdb = self.write("passdb.lua", DOVECOT_PASSDB % self.password_hash)
        private = self.queue / "private"
        settings = f"""{DOVECOT_SETTINGS}
base_dir = {self.directory}/run
state_dir = {self.directory}/state
log_path = {self.log}
ssl_cert = <{self.certificate}
ssl_key = <{self.key}
passdb {{\n  driver = lua\n  args = file={passdb} blocking=yes cache_key=%u\n}}
userdb {{\n  driver = passwd-file\n  args = {self.make_homes(accounts)}\n}}
service auth {{\n  unix_listener {private}/auth {{\n    user = postfix\n  }}\n}}
service auth-worker {{\n  process_limit = {os.cpu_count()}\n}}
auth_worker_max_count = {os.cpu_count()}
service lmtp {{
  process_min_avail = 4
  unix_listener {private}/dovecot-lmtp {{\n    user = postfix\n  }}
  inet_listener stock {{\n    port = {self.stock_listener[0]}\n  }}
}}
"""
        self.launch(["/usr/sbin/dovecot", "-F", "-c", self.write("dovecot.conf", settings)], (ADDRESS, 993))

    def start_postfix(self, accounts: int) -> None:
        users = self.write("mailboxes", "".join(f"user{n}@{servers.DOMAIN} user{n}@{servers.DOMAIN}\n" for n in range(accounts)))
        settings = {
            "queue_directory": self.queue,
            "data_directory": self.directory / "data",
            "maillog_file": self.log,
            "maillog_file_prefixes": self.directory,
            "smtpd_tls_chain_files": f"{self.key}, {self.certificate}",
            "virtual_mailbox_maps": f"hash:{users}",
            "smtpd_sender_login_maps": f"hash:{users}",
            "signing_milter": f"unix:{self.directory}/opendkim.sock",
            "smtpd_milters": f"$signing_milter, unix:{self.directory}/opendmarc.sock",
        }
        common = relay_servers.POSTFIX_SETTINGS.replace("inet_interfaces = loopback-only\n", "")
        self.write("main.cf", common + POSTFIX_SETTINGS + "".join(f"{key} = {value}\n" for key, value in settings.items()))
        self.write("master.cf", POSTFIX_SERVICES + relay_servers.POSTFIX_SERVICES)
        output_of("/usr/sbin/postmap", "-c", self.directory, users)
        self.launch(["/usr/lib/postfix/sbin/master", "-s", "-c", self.directory], (ADDRESS, 465))

    def queue_is_empty(self) -> bool:
        if any(files for _, _, files in os.walk(self.queue / "deferred")):
            raise RuntimeError("Postfix has deferred a message")
        return not any(files for name in ("incoming", "active") for _, _, files in os.walk(self.queue / name))
