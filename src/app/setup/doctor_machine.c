/* SPDX-License-Identifier: Apache-2.0 */
/* What the machine under the server promises: room, syncs that reach a disk, the time. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/timex.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "admin/health/health.h"
#include "app/setup/doctor.h"
#include "base/clock.h"
#include "db/restored.h"

enum { SYNCS = 5, SYNC_MS_MANY = 100, REPLACED_DAYS_MANY = 30 };

/* ---- The file system ---- */

#define LOCAL_DISK "put data_dir on a local disk"

static const struct {
    unsigned type; /* statfs(2), linux/magic.h */
    const char *name;
    const char *why;
    const char *remedy;
} file_systems[] = {
    {0x6969, "NFS", "Its locks and syncs are not reliable enough for a database: mail may be corrupted.",
     LOCAL_DISK},
    {0x517B, "SMB", "Its locks and syncs are not reliable enough for a database: mail may be corrupted.",
     LOCAL_DISK},
    {0xFF534D42, "CIFS", "Its locks and syncs are not reliable enough for a database: mail may be corrupted.",
     LOCAL_DISK},
    {0xFE534D42, "SMB2", "Its locks and syncs are not reliable enough for a database: mail may be corrupted.",
     LOCAL_DISK},
    {0x01021997, "9p", "A sync may not reach the disk of the host.", LOCAL_DISK},
    {0x786F4256, "vboxsf", "A sync may not reach the disk of the host.", LOCAL_DISK},
    {0x65735546, "FUSE", "Many FUSE file systems do not write to disk on sync.",
     LOCAL_DISK ", or verify that this one does"},
    {0x01021994, "tmpfs", "It is a memory file system: all mail is lost at the next reboot.", LOCAL_DISK},
    {0x858458F6, "ramfs", "It is a memory file system: all mail is lost at the next reboot.", LOCAL_DISK},
    {0x794C7630, "overlay",
     "It is the container's writable layer: all mail is lost when the container is removed.",
     "mount a volume at data_dir"},
};

static void check_kind(struct ph_doctor *doctor, const char *data_dir)
{
    struct statfs info;
    for (size_t i = 0; statfs(data_dir, &info) == 0 && i < sizeof file_systems / sizeof file_systems[0];
         i++) {
        if ((unsigned)info.f_type == file_systems[i].type) {
            ph_doctor_wrong(doctor, file_systems[i].why, file_systems[i].remedy, "%.300s is on %s", data_dir,
                            file_systems[i].name);
        }
    }
}

/* Of the mount that PATH is below, which is the longest and, among equals, the last. */
static void check_mount(struct ph_doctor *doctor, const char *data_dir)
{
    char path[PATH_MAX];
    char found[PATH_MAX] = "";
    bool has_no_barrier = false;
    FILE *mounts = realpath(data_dir, path) == NULL ? NULL : setmntent("/proc/self/mounts", "re");
    const struct mntent *entry;
    while (mounts != NULL && (entry = getmntent(mounts)) != NULL) {
        size_t len = strlen(entry->mnt_dir);
        bool is_above = strncmp(path, entry->mnt_dir, len) == 0 &&
                        (path[len] == '/' || path[len] == '\0' || strcmp(entry->mnt_dir, "/") == 0);
        if (is_above && len >= strlen(found)) {
            snprintf(found, sizeof found, "%s", entry->mnt_dir);
            has_no_barrier =
                hasmntopt(entry, "nobarrier") != NULL || strstr(entry->mnt_opts, "barrier=0") != NULL;
        }
    }
    if (mounts != NULL) {
        endmntent(mounts);
    }
    if (has_no_barrier) {
        ph_doctor_wrong(doctor, "Syncs do not reach the disk: a power failure loses acknowledged mail.",
                        "mount it without nobarrier (barrier=0)", "%.300s is mounted without write barriers",
                        found);
    }
}

/* A file without a name: nothing is left of it. */
static void check_sync(struct ph_doctor *doctor, const char *data_dir)
{
    static const char octets[4096];
    int fd = open(data_dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0) {
        ph_doctor_note(doctor, "cannot test sync latency: %.200s: %s", data_dir, strerrordesc_np(errno));
        return;
    }
    uint64_t began_us = ph_mono_us(&ph_clock_system);
    int errnum = 0;
    for (int i = 0; i < SYNCS && errnum == 0; i++) {
        bool is_done = write(fd, octets, sizeof octets) == (ssize_t)sizeof octets && fdatasync(fd) == 0;
        errnum = is_done ? 0 : errno;
    }
    unsigned mean_ms = (unsigned)((ph_mono_us(&ph_clock_system) - began_us) / 1000U / SYNCS);
    close(fd);
    if (errnum != 0) {
        ph_doctor_wrong(doctor, "The server cannot accept mail.", "check the disk: dmesg, smartctl -a",
                        "%.300s: %s", data_dir, strerrordesc_np(errnum));
    } else if (mean_ms > SYNC_MS_MANY) {
        ph_doctor_wrong(doctor, "Every delivery waits for a sync.",
                        "check what else writes to that disk: iostat -x 1", "a sync in %.300s takes %u ms",
                        data_dir, mean_ms);
    }
}

static void check_replaced_stores(struct ph_doctor *doctor, const char *data_dir)
{
    struct dirent **entries = NULL;
    const int count = scandir(data_dir, &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        struct tm parts = {0};
        const bool is_replaced =
            strptime(entries[i]->d_name, PH_RESTORED_ASIDE_PREFIX "%Y%m%dT%H%M%SZ", &parts) != NULL;
        const int64_t days =
            is_replaced ? ((int64_t)(ph_real_us(&ph_clock_system) / 1000000) - timegm(&parts)) / 86400 : 0;
        if (days >= REPLACED_DAYS_MANY) {
            char what[700];
            (void)snprintf(what, sizeof what, "%.300s/%s has a store that a restore replaced %lld days ago",
                           data_dir, entries[i]->d_name, (long long)days);
            ph_doctor_advise(doctor, "It takes space, and deletions and `erase` do not reach its mail.",
                             "remove it once you need none of its mail", what);
        }
        free(entries[i]);
    }
    free((void *)entries);
}

void ph_doctor_disk(struct ph_doctor *doctor)
{
    const struct ph_config_root *root = doctor->config->root;
    struct stat info;
    struct ph_health_finding room = {0};
    if (stat(root->data_dir, &info) != 0) {
        ph_doctor_note(doctor, "%.300s: %s; the server creates it at first start", root->data_dir,
                       strerrordesc_np(errno));
        return;
    }
    ph_health_disk(root->data_dir, root->limits.message_bytes, &room);
    if (room.status != PH_HEALTHY) {
        ph_doctor_wrong(doctor,
                        "When the disk is full, incoming mail is deferred, and deleting mail depends on "
                        "the disk reserve.",
                        "free or add space; no restart is needed", "%s", room.cause);
    }
    check_replaced_stores(doctor, root->data_dir);
    if (root->store.engine != PH_CONFIG_ENGINE_CASSANDRA) { /* there it has nothing that has to last */
        check_kind(doctor, root->data_dir);
        check_mount(doctor, root->data_dir);
        check_sync(doctor, root->data_dir);
    }
}

/* ---- The clock ---- */

void ph_doctor_clock(struct ph_doctor *doctor)
{
    struct timex state = {0};
    int result = adjtimex(&state);
    if (result < 0) {
        ph_doctor_note(doctor, "cannot get the clock status from the kernel: %s", strerrordesc_np(errno));
    } else if (result == TIME_ERROR || (state.status & STA_UNSYNC) != 0) {
        bool is_cassandra = doctor->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
        ph_doctor_wrong(
            doctor,
            is_cassandra
                ? "Cassandra resolves conflicts by timestamp, so a wrong clock can let an older write win."
                : "Message dates, certificate validity and token expiry depend on the clock.",
            "systemctl enable --now systemd-timesyncd (or chrony)",
            "the kernel reports that the clock is not synchronized");
    }
}
