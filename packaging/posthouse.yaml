# SPDX-License-Identifier: Apache-2.0
#
# Example Posthouse configuration. posthouse.yaml(5) lists all keys; `posthouse check-config` validates the file.

# Host name used in greetings and Received fields. Default: the machine's host name.
hostname: mx.example.org

# System user that the server switches to after binding its ports, when started as root.
user: posthouse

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

# direct delivers to each recipient's MX, and needs outgoing port 25. The others are relay and off: see docs/tasks/sending.md.
outbound:
  mode: direct

# Mail from gateways and backup MX hosts must not be checked with SPF and DMARC (docs/tasks/filtering.md).
# sender_auth: {trusted_networks: ["127.0.0.0/8", "::1", "192.0.2.20"]}

smtp:
  # Receives mail for postmaster@ in every domain that has no such address.
  # postmaster: alice@example.org

# With a load balancer, also set `proxy_protocol: true` on the listeners that it connects to.
# proxy_protocol: {networks: ["192.0.2.10/32"]}

# To run several servers on an Apache Cassandra cluster instead of SQLite, see docs/cluster/setup.md.
# store: {engine: cassandra}
# cassandra:
#   contact_points: [192.0.2.11, 192.0.2.12]
#   local_datacenter: dc1
#   keyspace: posthouse
#   username: posthouse
#   password_file: /etc/posthouse/cassandra.password
#   tls_ca_file: /etc/posthouse/tls/cassandra-ca.pem
