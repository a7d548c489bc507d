# SPDX-License-Identifier: Apache-2.0
#
# Example configuration of Posthouse. posthouse.yaml(5) has every key; `posthouse check-config` says what is wrong.

# Selects the defaults of all other keys. An upgrade never raises it.
compatibility_level: 1

# What the server calls itself, in greetings and in Received fields. Default: the machine's name.
hostname: mx.example.org

# Database, messages, admin socket. For the server's user alone.
data_dir: /var/lib/posthouse

# Whom the server becomes, once its ports are bound, where root starts it.
user: posthouse

# kv or json; debug, info, warning or error. A reload takes a new level over.
log: {format: kv, level: info}

listeners:
  # Mail from other servers.
  - {protocol: smtp, address: "0.0.0.0:25", tls: starttls}
  - {protocol: smtp, address: "[::]:25", tls: starttls}
  # Mail from users' programs, with login.
  - {protocol: submission, address: "0.0.0.0:587", tls: starttls}
  - {protocol: submission, address: "0.0.0.0:465", tls: implicit}
  # Mail from another mail server on this machine. Postfix needs other settings: see docs/postfix.md.
  - {protocol: lmtp, address: "unix:/run/posthouse/lmtp.sock", tls: none, mode: "0660"}
  # Users' mailboxes.
  - {protocol: pop3, address: "0.0.0.0:110", tls: starttls}
  - {protocol: pop3, address: "0.0.0.0:995", tls: implicit}
  - {protocol: imap, address: "0.0.0.0:143", tls: starttls}
  - {protocol: imap, address: "0.0.0.0:993", tls: implicit}

tls:
  # The first is for clients that name no host. SIGHUP reads them again.
  certificates:
    - certificate: /etc/posthouse/tls/mx.example.org.pem
      key: /etc/posthouse/tls/mx.example.org.key
  min_version: "1.2"

auth:
  # From here a readable password is accepted without TLS.
  plaintext_networks: ["127.0.0.0/8", "::1/128"]

# A load balancer in front: set `proxy_protocol: true` on the listeners it feeds.
# proxy_protocol: {networks: ["192.0.2.10/32"]}

limits:
  message_bytes: 52428800
  recipients: 100
  connections: 10000
  connections_per_address: 100

# Several servers on one Apache Cassandra, instead of SQLite on this machine: see docs/cassandra.md.
# store: {engine: cassandra}
# cassandra:
#   contact_points: [192.0.2.11, 192.0.2.12]
#   local_datacenter: dc1
#   keyspace: posthouse
#   username: posthouse
#   password_file: /etc/posthouse/cassandra.password
#   tls_ca_file: /etc/posthouse/tls/cassandra-ca.pem
