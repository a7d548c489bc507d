# SPDX-License-Identifier: Apache-2.0
#
# Example Posthouse configuration. posthouse.yaml(5) lists all keys; `posthouse check-config` validates the file.

# Host name used in greetings and Received fields. Default: the machine's host name.
hostname: mx.example.org

# Holds the database, messages and admin socket. Only the server's user can access it.
data_dir: /var/lib/posthouse

# System user that the server switches to after binding its ports, when started as root.
user: posthouse

# format: kv or json. level: debug, info, warning or error. A reload applies a new level.
log: {format: kv, level: info}

mailboxes:
  # Hierarchy separator. It is recorded when the store is created; an existing store keeps its own.
  separator: "/"
  # Created and subscribed at each account's first IMAP or JMAP login.
  defaults: [Drafts, Sent, Junk, Trash, Archive]

listeners:
  # Mail from other servers.
  - {protocol: smtp, address: "0.0.0.0:25", tls: starttls}
  - {protocol: smtp, address: "[::]:25", tls: starttls}
  # Authenticated submission from mail clients.
  - {protocol: submission, address: "0.0.0.0:587", tls: starttls}
  - {protocol: submission, address: "0.0.0.0:465", tls: implicit}
  # Mail from another mail server on this machine. Postfix needs other settings: see docs/tasks/routing.md.
  - {protocol: lmtp, address: "unix:/run/posthouse/lmtp.sock", tls: none, mode: "0660"}
  # Mailbox access.
  - {protocol: pop3, address: "0.0.0.0:110", tls: starttls}
  - {protocol: pop3, address: "0.0.0.0:995", tls: implicit}
  - {protocol: imap, address: "0.0.0.0:143", tls: starttls}
  - {protocol: imap, address: "0.0.0.0:993", tls: implicit}
  # Editing of Sieve filters.
  - {protocol: managesieve, address: "0.0.0.0:4190", tls: starttls}

tls:
  # The first certificate is used for clients without SNI. SIGHUP reloads the files.
  certificates:
    - certificate: /etc/posthouse/tls/mx.example.org.pem
      key: /etc/posthouse/tls/mx.example.org.key
  min_version: "1.2"

# direct delivers to each recipient's MX, and needs outgoing port 25. The others are relay and off: see docs/tasks/sending.md.
outbound:
  mode: direct

# Checks of incoming mail (docs/tasks/filtering.md). An action is mark, junk, defer or reject.
sender_auth:
  spf: true
  dkim: true
  dmarc: true
  trusted_networks: ["127.0.0.0/8", "::1"]

smtp:
  # Users may put only their own addresses in the From header.
  check_from_header: true
  # Receives mail for postmaster@ in every domain that has no such address.
  # postmaster: alice@example.org

auth:
  # Clients in these networks may send a plaintext password without TLS.
  plaintext_networks: ["127.0.0.0/8", "::1/128"]

# With a load balancer, also set `proxy_protocol: true` on the listeners that it connects to.
# proxy_protocol: {networks: ["192.0.2.10/32"]}

limits:
  message_bytes: 52428800
  recipients: 100
  connections: 10000
  connections_per_user: 200

# To run several servers on an Apache Cassandra cluster instead of SQLite, see docs/cluster/setup.md.
# store: {engine: cassandra}
# cassandra:
#   contact_points: [192.0.2.11, 192.0.2.12]
#   local_datacenter: dc1
#   keyspace: posthouse
#   username: posthouse
#   password_file: /etc/posthouse/cassandra.password
#   tls_ca_file: /etc/posthouse/tls/cassandra-ca.pem
