# Configuration of Posthouse; posthouse.yaml(5) has every key.
#
# Installed so, the server is reached by programs of this machine alone. To receive mail from the network:
#
#     posthouse init --force        asks for names and ports, writes this file anew and keeps the old one
#     posthouse check-config        says what is wrong after a change by hand
#     systemctl restart posthouse   or: service posthouse restart

# Selects the defaults of all other keys. An upgrade never raises it.
compatibility_level: 1

data_dir: /var/lib/posthouse
# Whom the server becomes where root starts it.
user: posthouse

listeners:
  # Mail from another mail server on this machine. Postfix needs other settings: see postfix.md in /usr/share/doc/posthouse.
  - {protocol: lmtp, address: "unix:/run/posthouse/lmtp.sock", tls: none, mode: "0660"}
