# Posthouse configuration, written by `posthouse init`. posthouse.yaml(5) lists all keys.
# After a change, run `posthouse check-config`, then restart or reload.

# Selects the defaults of all other keys. An upgrade never raises it.
compatibility_level: 4

hostname: mx.example.org
data_dir: "/var/lib/posthouse"

mailboxes:
  # Hierarchy separator. It is recorded when the store is created; an existing store keeps its own.
  separator: "/"
  # Created and subscribed at each account's first IMAP or JMAP login.
  defaults: [Drafts, Sent, Junk, Trash, Archive]

# Deleted mail can be restored for this long (posthouse deleted restore). 0 keeps none.
vault:
  days: 30

listeners:
  - {protocol: smtp, address: "0.0.0.0:25", tls: starttls}
  - {protocol: smtp, address: "[::]:25", tls: starttls}
  - {protocol: submission, address: "0.0.0.0:587", tls: starttls}
  - {protocol: submission, address: "[::]:587", tls: starttls}
  - {protocol: submission, address: "0.0.0.0:465", tls: implicit}
  - {protocol: submission, address: "[::]:465", tls: implicit}
  - {protocol: pop3, address: "0.0.0.0:110", tls: starttls}
  - {protocol: pop3, address: "[::]:110", tls: starttls}
  - {protocol: pop3, address: "0.0.0.0:995", tls: implicit}
  - {protocol: pop3, address: "[::]:995", tls: implicit}
  - {protocol: imap, address: "0.0.0.0:143", tls: starttls}
  - {protocol: imap, address: "[::]:143", tls: starttls}
  - {protocol: imap, address: "0.0.0.0:993", tls: implicit}
  - {protocol: imap, address: "[::]:993", tls: implicit}
  - {protocol: managesieve, address: "0.0.0.0:4190", tls: starttls}
  - {protocol: managesieve, address: "[::]:4190", tls: starttls}
  # JMAP, the users' page and client set-up. Optional, in case a web server has the port.
  - {protocol: jmap, address: "0.0.0.0:443", tls: implicit, optional: true}
  - {protocol: jmap, address: "[::]:443", tls: implicit, optional: true}
  # For delivery from an upstream MTA.
  # - {protocol: lmtp, address: "unix:/run/posthouse/lmtp.sock", tls: none, mode: "0660"}

tls:
  certificates:
    - certificate: "/etc/posthouse/tls/mx.example.org.pem"
      key: "/etc/posthouse/tls/mx.example.org.key"
      alt_certificate: "/etc/posthouse/tls/mx.example.org.rsa.pem"
      alt_key: "/etc/posthouse/tls/mx.example.org.rsa.key"

# Checks of incoming mail (docs/tasks/filtering.md). An action is mark, junk, defer or reject.
sender_auth:
  spf: true
  dkim: true
  dmarc: true
  spf_fail: mark
  dmarc_quarantine: junk
  dmarc_reject: junk
  # Mail from these clients is not checked. Add gateways and backup MX hosts.
  trusted_networks: [127.0.0.0/8, "::1"]
  # blocklists: [bl.example.org]

# direct delivers to each recipient's MX, and needs outgoing port 25. The others are relay and off.
outbound:
  mode: direct

smtp:
  # Users may put only their own addresses in the From header.
  check_from_header: true
  # Receives mail for postmaster@ in every domain that has no such address.
  # postmaster: alice@example.org
