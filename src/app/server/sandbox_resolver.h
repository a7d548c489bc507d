/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Name resolution under Landlock.
 *
 * A Landlock rule for a file follows its inode. DHCP clients and editors replace /etc/resolv.conf and /etc/hosts by
 * rename, and the new file is unreadable unless all of /etc is allowed. From then on getaddrinfo uses the snapshot
 * taken here, in every library of the process.
 */
#ifndef PH_APP_SANDBOX_RESOLVER_H
#define PH_APP_SANDBOX_RESOLVER_H

/* Saves the resolver settings and keeps /etc/hosts open. Call it once, before Landlock and before any thread starts. */
void ph_resolver_snapshot(void);

#endif
