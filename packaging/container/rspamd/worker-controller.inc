# Posthouse trains rspamd without a password. This is ip_range of the network "filter", which excludes the host.
secure_ip = ["127.0.0.1", "::1", "172.30.26.128/25"];
