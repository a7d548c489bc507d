# SPDX-License-Identifier: Apache-2.0

sources = files('upgrade.c')
needs = [jansson, sqlite, yaml]

# The configuration.

# SQLite.

# Cassandra.

# Accounts and the queue.

# Mailboxes and messages.

# Customers.
