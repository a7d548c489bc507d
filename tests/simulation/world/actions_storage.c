/* SPDX-License-Identifier: Apache-2.0 */
/* Where and how content is stored: the master keys of an encrypted keyspace, the faults of S3, and leftovers. */
#include "base/json.h"
#include "simulation/world/plan.h"
#include "simulation/world/s3.h"

#define ORPHAN_AGE (100 * SIM_HOUR) /* the audit removed everyone a week before its end */

/* ---- Master keys ---- */

struct key {
    const char *text, *path;
    const char *fingerprint; /* NULL: not known yet */
    bool is_retired;
};

static uint64_t is_encrypted;
static PH_ARRAY(struct key) keys; /* the configurations name the last */
static bool is_changing_keys;     /* one operator follows the manual's steps */
static unsigned key_commands;

uint64_t sim_key_row_writes(void)
{
    return is_encrypted != 0 ? 1 + key_commands : 0;
}

static struct key generate_key(void)
{
    static unsigned count;
    const char *text = sim_printf("%064x\n", ++count);
    return (struct key){text, sim_write_file(sim_printf("store-%u.key", count), text)};
}

const char *sim_store_config(void)
{
    const char *store = "store:\n  engine: cassandra\n";
    if (is_encrypted != 0 && keys.count == 0) {
        ph_array_push(&keys, generate_key());
    }
    if (is_encrypted != 0) {
        store = sim_printf("%s  encryption_key_file: %s\n", store, keys.items[keys.count - 1].path);
    }
    return sim_s3.is_used == 0 ? store
                               : sim_printf("%s  content: s3\ns3: {endpoint: '" SIM_S3_ENDPOINT
                                            "', bucket: " SIM_S3_BUCKET ", key_file: %s}\n",
                                            store, sim_write_file("s3.key", "access\nsecret\n"));
}

static void learn_first_fingerprint(void)
{
    if (is_encrypted != 0) {
        keys.items[0].fingerprint =
            ph_json_text(json_array_get(sim_admin(0, "key list", NULL).items, 0), "fingerprint");
    }
}

static struct sim_answer run(unsigned server, const char *command, const char *content)
{
    return sim_admin_event(sim_begin((struct sim_event){SIM_COMMAND, command, .server = server}), content);
}

/* Each server uses the new key from its next start. */
static void rotate_key(const struct sim_step *step)
{
    if (is_encrypted == 0 || is_changing_keys) {
        return;
    }
    is_changing_keys = true;
    key_commands++;
    struct key key = generate_key();
    const struct sim_answer answer = run(step->server, sim_printf("key rotate %s", key.path), key.text);
    if (answer.outcome == SIM_DONE) {
        key.fingerprint = ph_json_text(answer.result, "fingerprint");
        ph_array_push(&keys, key);
        sim_servers_configure();
    }
    is_changing_keys = false;
}

static void retire_key(const struct sim_step *step)
{
    size_t oldest = 0;
    while (oldest < keys.count && keys.items[oldest].is_retired) {
        oldest++;
    }
    if (oldest + 1 >= keys.count || is_changing_keys) {
        return;
    }
    is_changing_keys = true;
    key_commands++;
    if (run(step->server, sim_printf("key retire %s", keys.items[oldest].fingerprint), NULL).outcome ==
        SIM_DONE) {
        sim_reach("key-retired");
        keys.items[oldest].is_retired = true;
    }
    is_changing_keys = false;
}

static void judge_keys(void)
{
    for (unsigned server = 0; keys.count > 1 && server < sim_settings.servers; server++) {
        const char *listed = json_dumps(sim_admin(server, "key list", NULL).items, 0);
        for (size_t i = 0; i < keys.count; i++) {
            const struct key *key = &keys.items[i];
            const bool is_listed = strstr(listed, key->fingerprint) != NULL;
            if (is_listed ? key->is_retired : i + 1 == keys.count) {
                sim_violation("key-wrong", 0, "`key list` on %c %s key %s", 'a' + server,
                              is_listed ? "has the retired" : "lacks the configured", key->fingerprint);
            }
        }
    }
}

/* ---- S3 ---- */

/* An outage affects the datacenter of the step's server. */
static void disturb_s3(const struct sim_step *step)
{
    const bool is_outage = step->action->variant != 0;
    const int64_t duration = sim_number(step->words[0]) * SIM_SECOND;
    unsigned *faults = is_outage ? &sim_s3.outages[step->server % 2] : &sim_s3.timeout_faults;
    if (sim_s3.is_used == 0) {
        return;
    }
    sim_disturb(sim_now() + duration + (is_outage ? 0 : SIM_S3_LATEST_WRITE));
    (void)sim_end(sim_begin((struct sim_event){SIM_COMMAND, step->action->name, .server = step->server}),
                  SIM_DONE, "");
    ++*faults;
    sim_sleep(duration);
    --*faults;
}

static void remove_orphans(const struct sim_step *step)
{
    (void)run(step->server, "remove-orphaned-content --age 1h", NULL);
}

/* ---- Leftovers ---- */

/* Reports whether the run had one of the manual's causes of orphans: a fault, or copies whose deletions can meet. */
static bool may_leave_orphans(void)
{
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        const bool is_fault = event->text == event->action && event->action != sim_wait_action.name;
        if (is_fault || event->outcome == SIM_UNKNOWN || event->kind == SIM_COPY) {
            return true;
        }
    }
    return false;
}

/* After an outage beyond gc_grace_seconds, a read repair can return the key of a deleted row, and a full repair the rest. If a second such
 * outage comes first and purges the other side's deletion too, only the key returns (docs/cluster/repair.md#removing-orphaned-content). */
static bool may_leave_keys(void)
{
    unsigned outages = 0;
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        outages += strcmp(event->text, "cut-beyond-grace") == 0 ? 1 : 0;
    }
    return outages > 1;
}

/* Describes content or a row that is older than all remaining mail, or returns NULL. Other tables keep rows on purpose. */
static const char *find_orphan(void)
{
    static const char *const tables[] = {"imapuidtable", "pop3metadata", "pop3late",      "content",
                                         "contentrefs",  "deletions",    "emailbythread", "imports",
                                         "imported",     "textblock",    "textindex",     "viewsnapshot",
                                         "apppassword",  "aclv2"};
    for (size_t i = 0; i < sim_s3.objects.count; i++) {
        const struct sim_object *object = &sim_s3.objects.items[i];
        if (object->written < sim_now() - ORPHAN_AGE && !sim_starts(object->key, "posthouse-")) {
            sim_reach("s3-orphan");
            return sim_printf("the object %s from second %d", object->key,
                              (int)(object->written / SIM_SECOND));
        }
    }
    struct ph_buf row = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        /* An interrupted expunge can leave an entry of the email index (docs/internals/email-index.md#entries-are-hints). */
        const bool may_stay = strcmp(tables[i], "emailbythread") == 0 && may_leave_orphans();
        /* These have a TTL, and keep tombstones for only three hours, so a repair can bring rows back (docs/tasks/erasure.md). */
        const bool may_return =
            sim_cassandra_incomplete_until() > 0 &&
            ph_bytes_has_word(PH_BYTES("textblock textindex viewsnapshot"), ph_bytes_str(tables[i]));
        const bool needs_value = strcmp(tables[i], "imapuidtable") == 0 && may_leave_keys();
        if (!may_stay && !may_return &&
            sim_cassandra_find_row_before(tables[i], sim_now() - ORPHAN_AGE, needs_value, &row)) {
            return sim_printf("a row of %s %s", tables[i], ph_buf_cstr(&row));
        }
    }
    return NULL;
}

static bool has_queued_mail(void)
{
    return json_array_size(sim_admin(0, "queue list", NULL).items) > 0;
}

/* It is the sweep that deletes the mail of a removed user. */
static void judge_leftovers(void)
{
    if (sim_settings.no_sweep != 0 || find_orphan() == NULL || sim_history.excused != 0 ||
        has_queued_mail()) {
        return;
    }
    const struct sim_answer answer = may_leave_orphans() ? sim_admin(0, "remove-orphaned-content", NULL)
                                                         : (struct sim_answer){.error = "nothing failed"};
    sim_sleep(SIM_GRACE); /* its deletions reach every replica */
    const char *orphan = find_orphan();
    if (orphan != NULL) {
        sim_violation("content-left", 0, "%s outlasts its mail: %s", orphan,
                      answer.error[0] != '\0' ? answer.error : "`remove-orphaned-content` succeeded");
    }
}

static void judge_storage(void)
{
    judge_keys();
    judge_leftovers();
}

static const struct sim_action actions[] = {
    {"rotate-key", "", SIM_UPKEEP, 1, rotate_key},
    {"retire-key", "", SIM_UPKEEP, 1, retire_key},
    {"remove-orphans", "", SIM_UPKEEP, 0, remove_orphans},
    {"s3-timeouts", "s", SIM_FAULTS, 2, disturb_s3},
    {"s3-outage", "s", SIM_FAULTS, 1, disturb_s3, .variant = true},
    {0},
};

static const struct sim_option options[] = {
    {"encrypted", &is_encrypted, "0 0 0 1"},
    {"s3", &sim_s3.is_used, "0 0 0 0 1"},
    {0},
};

static const struct sim_theme themes[] = {
    {"keys", "rotate-key rotate-key retire-key retire-key retire-key restart restart deliver deliver submit",
     "encrypted=1"},
    {"s3",
     "s3-timeouts s3-timeouts s3-outage deliver deliver deliver deliver append copy delete delete delete read submit "
     "remove-orphans",
     "s3=1"},
    {0},
};

const struct sim_area sim_storage_area = {
    .actions = actions,
    .options = options,
    .themes = themes,
    .paths =
        "key-retired s3-outage s3-timeout-applied s3-timeout-applied-later s3-timeout-lost s3-next-page s3-orphan",
    .set_up = learn_first_fingerprint,
    .after_audit = judge_storage,
};
