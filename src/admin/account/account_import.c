/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_import.h"

#include <fcntl.h>
#include <unistd.h>

#include "admin/account/account_inventory.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "migrate/import_sweep.h"

json_t *ph_account_import_counts(const struct ph_import_counts *counts)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "found",
                     (json_int_t)counts->found, "bytes", (json_int_t)counts->octets, "imported",
                     (json_int_t)counts->imported, "present", (json_int_t)counts->present, "gone",
                     (json_int_t)counts->gone, "failed", (json_int_t)counts->failed, "verified",
                     (json_int_t)counts->verified, "differing", (json_int_t)counts->differing, "renumbered",
                     (json_int_t)counts->renumbered, "uidls_lost", (json_int_t)counts->uidls_lost, "flagged",
                     (json_int_t)counts->flagged, "removed", (json_int_t)counts->removed, "new_uid_validity",
                     (json_int_t)counts->renewed);
}

/* ---- The store ---- */

static int ask(const struct ph_account_import *import, const char *operation, json_t *arguments,
               struct ph_spool *batch, json_t **out_result, struct ph_error *err)
{
    return import->ask(import->ask_ctx, operation, arguments, batch, NULL, out_result, err);
}

static uint64_t number_of(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

static void add_counters(json_t *arguments, const struct ph_import_folder *folder)
{
    json_object_set_new(arguments, "source_uid_next", json_integer((json_int_t)folder->counters.uid_next));
    json_object_set_new(arguments, "source_modseq", json_integer((json_int_t)folder->counters.modseq));
}

/* Names the mailboxes that had FOLDER's name in an earlier import. */
static void add_renamed(json_t *arguments, const struct ph_import_folder *folder)
{
    json_auto_t *names = json_array();
    const int64_t wanted = ph_import_name_hash(folder->mailbox);
    for (size_t i = 0; folder->mailboxes != NULL && i < folder->mailboxes->all.count; i++) {
        const struct ph_import_mailbox *one = &folder->mailboxes->all.items[i];
        if (one->imported_as == wanted && !ph_bytes_eq(ph_bytes_str(one->name), folder->mailbox)) {
            json_array_append_new(names, json_string(one->name));
        }
    }
    if (json_array_size(names) > 0) {
        json_object_set(arguments, "renamed", names);
    }
}

static int begin(void *ctx, const struct ph_import_folder *folder, struct ph_import_begun *out_begun,
                 struct ph_import_counts *counts, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    json_t *result = NULL;
    json_t *name = json_stringn((const char *)folder->mailbox.ptr, folder->mailbox.len);
    if (name == NULL) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must be UTF-8");
    }
    json_t *arguments =
        json_pack("{s:s, s:o, s:I, s:I, s:I, s:b}", "user", import->user, "mailbox", name, "uid_validity",
                  (json_int_t)folder->uid_validity, "uid_next", (json_int_t)folder->uid_next, "origin",
                  (json_int_t)folder->origin, "dry_run", import->is_dry);
    if (import->is_after_export) {
        json_object_set_new(arguments, "after_export", json_true());
    }
    if (import->is_vault) {
        json_object_set_new(arguments, "vault", json_true());
    }
    if (import->restores) {
        json_object_set_new(arguments, "restores", json_true());
    }
    if (folder->source != 0) {
        json_object_set_new(arguments, "source", json_integer(folder->source));
        json_object_set_new(arguments, "delete", json_boolean(folder->takes_deletions));
        json_object_set_new(arguments, "may_be_export", json_boolean(folder->may_be_export));
        json_object_set_new(arguments, "switch", json_boolean(folder->is_forced));
        add_counters(arguments, folder);
    }
    if (folder->use.len > 0) {
        json_object_set_new(arguments, "use", json_stringn((const char *)folder->use.ptr, folder->use.len));
    }
    int code = ask(import, "import begin", arguments, NULL, &result, err);
    out_begun->keeps_uids = json_is_true(json_object_get(result, "keeps_uids"));
    counts->renewed = number_of(result, "new_uid_validity");
    code = json_is_true(json_object_get(result, "is_recreated")) ? PH_IMPORT_RECREATED : code;
    json_decref(result);
    return code;
}

static int append_records(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    (void)err;
    ph_buf_bytes(ctx, bytes);
    return PH_OK;
}

static int read_inventory(void *ctx, struct ph_inventory *inventory, struct ph_buf *records,
                          struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    const struct ph_admin_sink sink = {.ctx = records, .octets = append_records};
    json_auto_t *result = NULL;
    PH_TRY(ph_account_inventory_read(&(struct ph_admin_peer){import->ask, import->ask_ctx}, import->user,
                                     inventory, err));
    json_t *arguments = json_pack("{s:s, s:s, s:b, s:b}", "user", import->user, "mailbox", "INBOX",
                                  "list_records", 1, "dry_run", 1);
    return import->ask(import->ask_ctx, "import begin", arguments, NULL, &sink, &result, err);
}

static int add_digests(void *ctx, const struct ph_inventory *inventory, struct ph_copy *copies, size_t count,
                       struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    return ph_account_inventory_add_digests(&(struct ph_admin_peer){import->ask, import->ask_ctx},
                                            import->user, inventory, copies, count, !import->is_dry, err);
}

/* A batch to an operation that takes one. The caller releases *OUT_RESULT. */
static int send_batch(const struct ph_account_import *import, const char *operation,
                      const struct ph_import_folder *folder, struct ph_spool *batch,
                      struct ph_import_counts *counts,
                      void (*trouble)(void *trouble_ctx, unsigned index, const char *text), void *trouble_ctx,
                      json_t **out_result, struct ph_error *err)
{
    json_t *name = json_stringn((const char *)folder->mailbox.ptr, folder->mailbox.len);
    json_t *arguments = json_pack("{s:s, s:o, s:I, s:I, s:b, s:b, s:b}", "user", import->user, "mailbox",
                                  name, "uid_validity", (json_int_t)folder->uid_validity, "origin",
                                  (json_int_t)folder->origin, "dry_run", import->is_dry, "verify",
                                  import->wants_verify, "delete", folder->takes_deletions);
    if (!import->is_after_export) {
        add_renamed(arguments, folder);
    }
    if (import->is_vault) {
        json_object_set_new(arguments, "vault", json_true());
    }
    int code = ask(import, operation, arguments, batch, out_result, err);
    if (code == PH_OK) {
        const json_t *result = *out_result;
        counts->imported = number_of(result, "imported");
        counts->present = number_of(result, "present");
        counts->gone = number_of(result, "gone");
        counts->failed = number_of(result, "failed");
        counts->verified = number_of(result, "verified");
        counts->differing = number_of(result, "differing");
        counts->renumbered = number_of(result, "renumbered");
        counts->uidls_lost = number_of(result, "uidls_lost");
        counts->flagged = number_of(result, "flagged");
        counts->renewed = number_of(result, "new_uid_validity");
        const json_t *list = json_object_get(result, "trouble");
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *one = json_array_get(list, i);
            trouble(trouble_ctx, (unsigned)number_of(one, "index"),
                    json_string_value(json_object_get(one, "text")));
        }
    }
    return code;
}

static int put(void *ctx, const struct ph_import_folder *folder, struct ph_spool *batch, unsigned count,
               struct ph_import_counts *counts,
               void (*trouble)(void *trouble_ctx, unsigned index, const char *text), void *trouble_ctx,
               struct ph_error *err)
{
    (void)count;
    json_auto_t *result = NULL;
    return send_batch(ctx, "import put", folder, batch, counts, trouble, trouble_ctx, &result, err);
}

static int look(void *ctx, const struct ph_import_folder *folder, struct ph_spool *batch, unsigned count,
                struct ph_import_counts *counts, struct ph_uuid *out_ids,
                void (*trouble)(void *trouble_ctx, unsigned index, const char *text), void *trouble_ctx,
                struct ph_error *err)
{
    json_auto_t *result = NULL;
    PH_TRY(send_batch(ctx, "import look", folder, batch, counts, trouble, trouble_ctx, &result, err));
    struct ph_bytes ids = ph_json_bytes(result, "ids");
    for (unsigned i = 0; i < count; i++, ids = ph_bytes_from(ids, PH_UUID_TEXT_LEN)) {
        if (ph_uuid_parse(ph_bytes_first(ids, PH_UUID_TEXT_LEN), &out_ids[i]) != PH_OK) {
            return ph_fail(err, PH_EBUG, "the server did not list the ids of an import batch");
        }
    }
    return PH_OK;
}

static int sweep(void *ctx, struct ph_import_deletion *deletion, struct ph_spool *keys, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    const struct ph_import_folder *folder = &deletion->folder;
    json_t *result = NULL;
    json_t *arguments = json_pack(
        "{s:s, s:s%, s:I, s:I, s:I, s:b, s:b, s:b, s:b}", "user", import->user, "mailbox",
        folder->mailbox.ptr, folder->mailbox.len, "origin", (json_int_t)folder->origin, "source",
        (json_int_t)folder->source, "stamp", (json_int_t)deletion->stamp, "empty", keys == NULL, "whole",
        deletion->is_whole, "gone", deletion->is_gone, "dry_run", import->is_dry || deletion->only_counts);
    add_counters(arguments, folder);
    json_object_set_new(arguments, "switch", json_boolean(folder->is_forced));
    int code = ask(import, "import sweep", arguments, keys, &result, err);
    deletion->has_gone_back = json_is_true(json_object_get(result, "gone_back"));
    deletion->removed = number_of(result, "removed");
    deletion->foreign = number_of(result, "foreign");
    deletion->has_deleted_mailbox = json_is_true(json_object_get(result, "mailbox_deleted"));
    json_decref(result);
    /* A dry run of an import that would make the mailbox. */
    return code == PH_ENOTFOUND ? PH_OK : code;
}

static int add_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_import_mailboxes *mailboxes = ctx;
    const char *name = json_string_value(json_object_get(item, "mailbox"));
    if (name == NULL) {
        return ph_fail(err, PH_EINVALID, "the server listed a mailbox without a name");
    }
    const struct ph_import_mailbox one = {ph_strdup(name),
                                          (int64_t)number_of(item, "origin"),
                                          (int64_t)number_of(item, "stamp"),
                                          json_is_true(json_object_get(item, "keeps_uids")),
                                          json_is_true(json_object_get(item, "subscribed")),
                                          (int64_t)number_of(item, "imported_as")};
    ph_array_push(&mailboxes->all, one);
    return PH_OK;
}

static int list_mailboxes(void *ctx, int64_t source, struct ph_import_mailboxes *out, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    const struct ph_admin_sink sink = {.ctx = out, .item = add_mailbox};
    json_t *result = NULL;
    json_t *arguments = json_pack("{s:s, s:s, s:I, s:b, s:b}", "user", import->user, "mailbox", "INBOX",
                                  "source", (json_int_t)source, "list_mailboxes", 1, "dry_run", 1);
    const int code = import->ask(import->ask_ctx, "import begin", arguments, NULL, &sink, &result, err);
    json_decref(result);
    return code;
}

static int unsubscribe(void *ctx, struct ph_bytes mailbox, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    json_t *result = NULL;
    json_t *arguments =
        json_pack("{s:s, s:s%, s:b}", "user", import->user, "mailbox", mailbox.ptr, mailbox.len, "delete", 1);
    const int code = ask(import, "import subscribe", arguments, NULL, &result, err);
    json_decref(result);
    return code;
}

static int subscribe(void *ctx, struct ph_bytes mailbox, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    json_t *result = NULL;
    json_t *name = json_stringn((const char *)mailbox.ptr, mailbox.len);
    if (name == NULL) {
        return ph_fail(err, PH_EINVALID, "a mailbox name must be UTF-8");
    }
    int code = ask(import, "import subscribe", json_pack("{s:s, s:o}", "user", import->user, "mailbox", name),
                   NULL, &result, err);
    json_decref(result);
    return code;
}

static int write_to_sink(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    return ph_message_sink_write(ctx, bytes, err);
}

static int read_imported(void *ctx, const char *mailbox, const uint8_t key[PH_IMPORT_KEY_BYTES],
                         uint64_t size, struct ph_message_sink *sink, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    const struct ph_admin_sink receiver = {.ctx = sink, .octets = write_to_sink};
    json_auto_t *result = NULL;
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    ph_spool_init(&content, sink->spool.directory, PH_IMPORT_KEY_BYTES, PH_IMPORT_KEY_BYTES);
    PH_TRY(ph_spool_write(&content, ph_bytes_of(key, PH_IMPORT_KEY_BYTES), err));
    json_t *arguments =
        json_pack("{s:s, s:s, s:I}", "user", import->user, "mailbox", mailbox, "size", (json_int_t)size);
    return arguments == NULL
               ? ph_fail(err, PH_EINVALID, "a mailbox name must be UTF-8")
               : import->ask(import->ask_ctx, "import read", arguments, &content, &receiver, &result, err);
}

/* Takes the reference to ARGUMENTS, which is NULL if the name is not UTF-8. No mailbox has an invalid name. */
static int ask_about_mailbox(const struct ph_account_import *import, json_t *arguments, json_t **out_result,
                             struct ph_error *err)
{
    struct ph_error trouble = {0};
    const int code =
        arguments == NULL ? PH_EINVALID : ask(import, "import begin", arguments, NULL, out_result, &trouble);
    if (code == PH_OK || code == PH_EINVALID) {
        return PH_OK;
    }
    *err = trouble;
    return code;
}

static int probe(void *ctx, struct ph_bytes mailbox, int64_t origin, bool *out_exists, bool *out_has_origin,
                 struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    json_t *result = NULL;
    json_t *arguments = json_pack("{s:s, s:s%, s:I, s:b}", "user", import->user, "mailbox", mailbox.ptr,
                                  mailbox.len, "probe_origin", (json_int_t)origin, "dry_run", 1);
    const int code = ask_about_mailbox(import, arguments, &result, err);
    *out_exists = json_is_true(json_object_get(result, "exists"));
    *out_has_origin = json_is_true(json_object_get(result, "has_origin"));
    json_decref(result);
    return code;
}

static int can_file_into(void *ctx, struct ph_bytes mailbox, bool *out_can, struct ph_error *err)
{
    const struct ph_account_import *import = ctx;
    json_t *result = NULL;
    json_t *arguments = json_pack("{s:s, s:s%, s:b, s:b}", "user", import->user, "mailbox", mailbox.ptr,
                                  mailbox.len, "probe_default", 1, "dry_run", 1);
    const int code = ask_about_mailbox(import, arguments, &result, err);
    *out_can = json_is_true(json_object_get(result, "exists")) ||
               json_is_true(json_object_get(result, "is_default"));
    json_decref(result);
    return code;
}

struct ph_import_target ph_account_import_target(struct ph_account_import *import)
{
    return (struct ph_import_target){.ctx = import,
                                     .begin = begin,
                                     .put = put,
                                     .look = look,
                                     .sweep = sweep,
                                     .subscribe = subscribe,
                                     .read = read_imported,
                                     .probe = probe,
                                     .can_file_into = can_file_into,
                                     .read_inventory = read_inventory,
                                     .add_digests = add_digests,
                                     .unsubscribe = unsubscribe,
                                     .list_mailboxes = list_mailboxes};
}

int ph_account_import_check(struct ph_account_import *import, struct ph_error *err)
{
    json_t *result = NULL;
    json_t *arguments = json_pack("{s:s, s:s, s:b}", "user", import->user, "mailbox", "INBOX", "dry_run", 1);
    if (arguments == NULL) {
        return ph_fail(err, PH_EINVALID, "the user name is not valid UTF-8");
    }
    int code = ask(import, "import begin", arguments, NULL, &result, err);
    const char *separator = json_string_value(json_object_get(result, "separator"));
    import->separator = separator != NULL && separator[0] == '/' ? '/' : '.';
    import->number = (int64_t)number_of(result, "account");
    json_decref(result);
    return code;
}

/* A directory allows only read locks. The holder is the process that has one on the account's byte, and finds no other. */
int ph_account_import_lock(const struct ph_account_import *import, const char *data_dir, int *out_fd,
                           struct ph_error *err)
{
    struct flock own = {.l_type = F_RDLCK, .l_start = import->number, .l_len = 1};
    struct flock other = {.l_type = F_WRLCK, .l_start = import->number, .l_len = 1};
    *out_fd = import->is_dry ? -1 : open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*out_fd < 0 || fcntl(*out_fd, F_OFD_SETLK, &own) != 0 || fcntl(*out_fd, F_OFD_GETLK, &other) != 0 ||
        other.l_type == F_UNLCK) {
        return PH_OK;
    }
    close(*out_fd);
    *out_fd = -1;
    return ph_fail(err, PH_EBUSY, "another import into %.200s is running", import->user);
}
