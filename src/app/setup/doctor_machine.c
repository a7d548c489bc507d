/* SPDX-License-Identifier: Apache-2.0 */
/* What the machine under the server promises: room, syncs that reach a disk, the time. */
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
#include <unistd.h>

#include "admin/health.h"
#include "app/setup/doctor.h"
#include "base/clock.h"

enum { SYNCS = 5, SYNC_MS_MANY = 100 };

/* ---- The file system ---- */

#define LOCAL_DISK "put data_dir on a disk of this machine"

static const struct {
    unsigned type; /* statfs(2), linux/magic.h */
    const char *name;
    const char *why;
    const char *remedy;
} file_systems[] = {
    {0x6969, "NFS", "Locks and syncs do not hold there what a database needs: mail may be damaged.",
     LOCAL_DISK},
    {0x517B, "SMB", "Locks and syncs do not hold there what a database needs: mail may be damaged.",
     LOCAL_DISK},
    {0xFF534D42, "CIFS", "Locks and syncs do not hold there what a database needs: mail may be damaged.",
     LOCAL_DISK},
    {0xFE534D42, "SMB2", "Locks and syncs do not hold there what a database needs: mail may be damaged.",
     LOCAL_DISK},
    {0x01021997, "9p", "A sync may not reach the disk of the host.", LOCAL_DISK},
    {0x786F4256, "vboxsf", "A sync may not reach the disk of the host.", LOCAL_DISK},
    {0x65735546, "FUSE",
     "Whether a sync reaches a disk is for the program behind it to say, and many do not.",
     LOCAL_DISK ", or make sure that it does"},
    {0x01021994, "tmpfs", "It is memory: all mail goes with the next restart.", LOCAL_DISK},
    {0x858458F6, "ramfs", "It is memory: all mail goes with the next restart.", LOCAL_DISK},
    {0x794C7630, "overlay", "It is the container's own layer: all mail goes with the container.",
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
        ph_doctor_wrong(
            doctor, "A sync does not reach the disk: a power cut loses mail that was acknowledged.",
            "mount it without nobarrier (barrier=0)", "%.300s is mounted without write barriers", found);
    }
}

/* A file without a name: nothing is left of it. */
static void check_sync(struct ph_doctor *doctor, const char *data_dir)
{
    static const char octets[4096];
    int fd = open(data_dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0) {
        ph_doctor_note(doctor, "syncs were not tried: %.200s: %s", data_dir, strerrordesc_np(errno));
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
        ph_doctor_wrong(doctor, "No message can be taken.", "look at the disk: dmesg, smartctl -a",
                        "%.300s: %s", data_dir, strerrordesc_np(errnum));
    } else if (mean_ms > SYNC_MS_MANY) {
        ph_doctor_wrong(doctor, "Each delivery waits for one.",
                        "look who else writes to that disk: iostat -x 1", "a sync in %.300s takes %u ms",
                        data_dir, mean_ms);
    }
}

void ph_doctor_disk(struct ph_doctor *doctor)
{
    const struct ph_config_root *root = doctor->config->root;
    struct stat info;
    struct ph_health_finding room = {0};
    if (stat(root->data_dir, &info) != 0) {
        ph_doctor_note(doctor, "%.300s: %s; the server makes it when it first starts", root->data_dir,
                       strerrordesc_np(errno));
        return;
    }
    ph_health_disk(root->data_dir, root->limits.message_bytes, &room);
    if (room.status != PH_HEALTHY) {
        ph_doctor_wrong(doctor, "When it is full, senders keep their mail and users cannot delete theirs.",
                        "free or add space; nothing has to be restarted", "%s", room.cause);
    }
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
        ph_doctor_note(doctor, "the kernel does not say: %s", strerrordesc_np(errno));
    } else if (result == TIME_ERROR || (state.status & STA_UNSYNC) != 0) {
        bool is_cassandra = doctor->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
        ph_doctor_wrong(doctor,
                        is_cassandra
                            ? "On Cassandra the later write wins: by a clock that is wrong, the older one."
                            : "Dates of messages, certificates and logins by token go by it.",
                        "systemctl enable --now systemd-timesyncd (or chrony)",
                        "nothing keeps this machine's clock right, says the kernel");
    }
}
