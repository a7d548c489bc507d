/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the master key opens the store, and whether its file is kept apart from what it protects. */
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "app/setup/doctor.h"
#include "app/storage/encryption.h"

static bool is_same_file(const char *one, const char *other)
{
    struct stat a;
    struct stat b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static bool has_entry(const char *directory, const char *name)
{
    char path[PATH_MAX + NAME_MAX];
    struct stat info;
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    return stat(path, &info) == 0;
}

static bool is_backup_directory(const struct ph_config_root *root, const char *directory)
{
    return is_same_file(directory, root->mirror.backup_directory) ||
           is_same_file(directory, "/var/backups/posthouse") ||
           (has_entry(directory, "generations") && has_entry(directory, "segments"));
}

static void check_place(struct ph_doctor *doctor, const char *path)
{
    const struct ph_config_root *root = doctor->config->root;
    char *directory = realpath(path, NULL);
    for (char *end = NULL; directory != NULL && (end = strrchr(directory, '/')) != NULL;) {
        *end = '\0';
        const bool is_data = is_same_file(directory, root->data_dir);
        if (is_data || is_backup_directory(root, directory)) {
            ph_doctor_wrong(doctor, "Any copy of that directory then contains the key to its mail.",
                            "move the file elsewhere, and change " PH_APP_KEY_SETTING,
                            "the key file %.300s is inside %s", path,
                            is_data ? "data_dir" : "a backup directory");
        }
    }
    free(directory);
}

static void check_mode(struct ph_doctor *doctor, const char *path)
{
    struct ph_doctor_user user;
    struct stat info;
    ph_doctor_find_user(doctor, &user);
    if (stat(path, &info) != 0) {
        return;
    }
    const bool has_other_group = (info.st_mode & S_IRWXG) != 0 && info.st_gid != user.gid && info.st_gid != 0;
    if ((info.st_mode & S_IRWXO) != 0 || has_other_group) {
        ph_doctor_wrong(doctor, "With the key, they can read any copy of the store.",
                        "give it the owner root, the server's group, and mode 0640",
                        "other users have access to the key file %.300s", path);
    } else if (!doctor->is_served && !ph_doctor_can_read(&user, path)) {
        ph_doctor_note(doctor,
                       "the user %s cannot read %.300s, so the systemd service needs it as a credential",
                       user.name, path);
    }
}

static void check_store(struct ph_doctor *doctor)
{
    const struct ph_master_key *key = doctor->config->master_key;
    const bool is_unreadable = key != NULL && key->failure.code != PH_OK;
    struct ph_key_row row;
    struct ph_error err = {0};
    const int result = ph_app_encryption_check(doctor->config, &row, &err);
    if (is_unreadable && doctor->is_served && row.count > 0) {
        ph_doctor_note(doctor, "the server starts again only if it has a systemd credential: %s", err.text);
    } else if (is_unreadable || (result == PH_EINVALID && (key != NULL || row.count > 0))) {
        ph_doctor_wrong(doctor, "The server will not start.", "see docs/tasks/encryption.md", "%s",
                        is_unreadable ? key->failure.text : err.text);
    } else if (result == PH_OK && key != NULL) {
        ph_doctor_note(doctor, "the store is encrypted, and opens with the key %s", key->fingerprint);
    }
    if (row.count > 1) {
        ph_doctor_advise(doctor, "A key rotation is not finished.",
                         "once every server uses the new key, run posthouse key retire",
                         "several master keys open the store");
    }
}

void ph_doctor_encryption(struct ph_doctor *doctor)
{
    const char *path = doctor->config->root->store.encryption_key_file;
    doctor->is_irrelevant = true; /* the schema check reports a store that cannot be read */
    check_store(doctor);
    if (path[0] != '\0') {
        check_mode(doctor, path);
        check_place(doctor, path);
    }
}
