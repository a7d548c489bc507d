# SPDX-License-Identifier: Apache-2.0
"""Debian's Postfix and Dovecot with their packaged configuration, set up for virtual users, and a Posthouse next to them.

All share a private network and private copies of /etc, /run, /root and /var, so commands run as a page prints them. Needs root."""

import contextlib
import pathlib
import subprocess
import sys

from support.certificates import Authority
from support.posthouse import Server
from support.process import WITH_US, run, until

from dovecot import PASSWORD

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "outbound"))

from network import OUR_ADDRESS as CLIENT  # noqa: E402
from network import private_network  # noqa: E402

ANN, BO, CY = "ann@example.org", "bo@example.org", "cy@example.org"
# The old server has a second address, MAIL, which clients use. The routes give each connection the source address of its real origin.
OLD, NEW, MAIL = "198.51.100.1", "198.51.100.2", "198.51.100.3"
PORTS = {"smtp": 25, "imap": 143, "pop3": 110, "managesieve": 4190}
ENVIRONMENT = {"PATH": "/run/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}

BOOT = f"""
set -e
ip address add {OLD}/32 dev lo
ip address add {MAIL}/32 dev lo
ip route replace table local local {OLD} dev lo src {NEW}
ip route replace table local local {NEW} dev lo src {OLD}
ip route replace table local local {MAIL} dev lo src {CLIENT}
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/bin
for name in etc root var; do
    mkdir /run/upper-$name /run/work-$name
    mount -t overlay -o lowerdir=/$name,upperdir=/run/upper-$name,workdir=/run/work-$name overlay /$name
done
for directory in /var/spool/postfix /var/lib/postfix /var/lib/dovecot /var/log /var/vmail /var/lib/mail-move; do
    mkdir -p $directory
    mount -t tmpfs -o mode=755 tmpfs $directory
done
echo ready
while :; do sleep 3600 & wait $!; done
"""

INSTALL = f"""
printf '127.0.0.1 localhost\\n{OLD} old.example.org\\n{NEW} mx.example.org\\n{MAIL} mail.example.org\\n' > /run/hosts
mount --bind /run/hosts /etc/hosts
for authority in $AUTHORITIES; do
    cat $authority >> /etc/ssl/certs/ca-certificates.crt
done
printf '#!/bin/sh\\nexec %s "$@"\\n' "$POSTHOUSE" > /run/bin/posthouse
printf '#!/bin/sh\\nshift\\nexec sh -c "$*"\\n' > /run/bin/ssh
chmod +x /run/bin/*
echo 'vmail:x:60200:60200::/var/vmail:/usr/sbin/nologin' >> /etc/passwd
echo 'vmail:x:60200:' >> /etc/group
mkdir -p /var/spool/postfix/etc /etc/cron.d
chown vmail: /var/vmail
chown postfix /var/lib/postfix

cd /etc/dovecot
printf '# The users\\n{ANN}:{{PLAIN}}{PASSWORD}::::::\\n{BO}:{{PLAIN}}{PASSWORD}::::::\\n' > users
echo '{CY}:{{PLAIN}}{PASSWORD}::::::' >> users
echo 'admin:{{PLAIN}}master-secret' > master-users
sed -i 's/^!include auth-system/#&/; s/^#\\(!include auth-\\(master\\|passwdfile\\)\\)/\\1/' conf.d/10-auth.conf
cat > local.conf <<END
listen = {OLD}, {MAIL}
log_path = /var/log/dovecot.log
mail_location = maildir:~/Maildir
mail_home = /var/vmail/%u
mail_uid = vmail
mail_gid = vmail
ssl_cert = <$CERTIFICATE
ssl_key = <$KEY
service lmtp {{
  unix_listener /var/spool/postfix/private/dovecot-lmtp {{
    user = postfix
  }}
}}
service auth {{
  unix_listener /var/spool/postfix/private/auth {{
    user = postfix
  }}
}}
END

cd /etc/postfix
cp /usr/share/postfix/master.cf.dist master.cf
cp /usr/share/postfix/main.cf.debian main.cf
echo 'info@example.org {ANN}' > virtual
echo '{ANN} {ANN}, {CY}' >> virtual
postconf myhostname=old.example.org mydestination= mynetworks=127.0.0.0/8 inet_interfaces={OLD},{MAIL} inet_protocols=ipv4 \\
    alias_maps= alias_database= maillog_file=/var/log/maillog smtpd_peername_lookup=no smtp_host_lookup=native \\
    virtual_mailbox_domains=example.org 'virtual_mailbox_maps=inline:{{{ANN}=ok,{BO}=ok,{CY}=ok}}' \\
    virtual_alias_maps=texthash:/etc/postfix/virtual \\
    virtual_transport=lmtp:unix:private/dovecot-lmtp smtpd_sasl_type=dovecot smtpd_sasl_path=private/auth smtpd_sasl_auth_enable=yes \\
    'smtpd_relay_restrictions=permit_mynetworks permit_sasl_authenticated defer_unauth_destination'
touch -d '1 minute ago' main.cf master.cf
/usr/lib/postfix/configure-instance.sh -
postfix start
dovecot > /var/log/dovecot.out 2>&1

cd /var/lib/mail-move
cp /etc/dovecot/users /etc/postfix/virtual .
(umask 077; echo master-secret > master)
"""


class Machines:
    """`new` is the Posthouse. All other processes end with the PID namespace."""

    def __init__(self, holder, new):
        self.new = new
        init = pathlib.Path(f"/proc/{holder.pid}/task/{holder.pid}/children").read_text().strip()
        self.enter = ["nsenter", "-t", init, "--mount", "--pid"]
        new.prefix = self.enter[:-1]

    def shell(self, script, **variables):
        command = [*self.enter, "sh", "-ec", f"cd /var/lib/mail-move\n{script}"]
        return run(*command, env=ENVIRONMENT | variables).stdout.decode()

    def logs(self):
        return self.shell("tail -n 60 /var/log/maillog /var/log/dovecot.log || true") + self.new.log_tail()


@contextlib.contextmanager
def machines(directory):
    listeners = [{"protocol": protocol, "address": f"{NEW}:{port}", "tls": "starttls"} for protocol, port in PORTS.items()]
    with private_network(), contextlib.ExitStack() as stack:
        new = Server({"auth": {}, "outbound": {"mode": "relay", "relay_host": "relay.invalid"}}, listeners)  # no mail takes the relay
        stack.callback(new.remove)
        holder = subprocess.Popen([*WITH_US, "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", BOOT],
                                  env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        stack.callback(holder.communicate)
        stack.callback(holder.kill)
        assert holder.stdout.readline() == b"ready\n", "the namespaces could not be set up"
        both = Machines(holder, new)
        stack.callback(lambda: print(both.logs()))
        authority = Authority(directory / "authority")
        both.authority = authority.certificate
        certificate, key = authority.issue("old.example.org", ("DNS:old.example.org", "DNS:mail.example.org", f"IP:{MAIL}", f"IP:{OLD}"))
        both.shell(INSTALL, AUTHORITIES=f"{authority.certificate} {new.authority.certificate}", CERTIFICATE=str(certificate), KEY=str(key),
                   POSTHOUSE=f"{new.binary} --config {new.config_path}")
        until(lambda: "starting up" in both.shell("cat /var/log/dovecot.log"))
        new.domain_add("example.org")
        stack.enter_context(new)
        yield both
