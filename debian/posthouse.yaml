# Posthouse configuration. posthouse.yaml(5) lists all keys.
#
# As installed, only programs on this machine can reach the server, and it sends no mail. To receive and send mail:
#
#     posthouse init --force        prompts for names and ports, replaces this file and keeps the old one
#     posthouse check-config        validates this file after a manual change
#     systemctl restart posthouse   or: service posthouse restart

# System user that the server switches to when started as root.
user: posthouse

listeners:
  # Mail from another mail server on this machine. Postfix needs other settings: see docs/tasks/routing.md in /usr/share/doc/posthouse.
  - {protocol: lmtp, address: "unix:/run/posthouse/lmtp.sock", tls: none, mode: "0660"}
