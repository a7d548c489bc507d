/* SPDX-License-Identifier: Apache-2.0 */
/* DKIM keys, and what else `posthouse dns` and `doctor` need to know about a domain. No output has a private key. */
#include "account/account_state.h"
#include "account/address.h"
#include "account/withdrawn.h"
#include "admin/core/narrowing.h"
#include "admin/health/dns_watch.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/functions.h"
#include "base/local.h"
#include "base/mem.h"
#include "delivery/outcome.h"
#include "delivery/outgoing/sending.h"
#include "dns/dns.h"
#include "dns/resolver.h"
#include "mailauth/keys.h"
#include "mailauth/record.h"
#include "mailauth/signer.h"
#include "store/account/dkim_key.h"

/* ---- Output ---- */

static const char *record_name(struct ph_operation *op, const struct ph_dkim_keys *keys,
                               const struct ph_dkim_entry *entry)
{
    return ph_arena_printf(&op->arena, "%s._domainkey.%s", entry->selector, keys->ascii_domain);
}

static struct ph_bytes record_value(struct ph_operation *op, const struct ph_dkim_entry *entry)
{
    PH_LOCAL_BUF(text, PH_DKIM_RECORD_MAX);
    ph_dkim_record(entry->algorithm, entry->public_key, &text);
    return ph_arena_bytes(&op->arena, ph_buf_view(&text));
}

static json_t *describe_key(struct ph_operation *op, const struct ph_dkim_keys *keys,
                            const struct ph_dkim_entry *entry)
{
    const char *name = record_name(op, keys, entry);
    const struct ph_bytes value = record_value(op, entry);
    PH_LOCAL_BUF(line, (size_t)2 * PH_DKIM_RECORD_MAX);
    ph_buf_printf(&line, "%s. IN TXT ", name);
    ph_dns_quote_text(value, &line);
    return json_pack("{s:o, s:s, s:s, s:s, s:o, s:s, s:o, s:o}", "domain", ph_op_string(keys->domain),
                     "selector", entry->selector, "algorithm", ph_dkim_algorithm_name(entry->algorithm),
                     "state", ph_dkim_state_name(entry->state), "created", ph_op_date(entry->created_ms),
                     "name", name, "value", ph_op_string(value), "record", ph_op_string(ph_buf_view(&line)));
}

/* ---- Arguments ---- */

int ph_op_domain(struct ph_operation *op, struct ph_bytes *out_domain)
{
    struct ph_bytes text = {0};
    PH_TRY(ph_op_text(op, "domain", &text));
    if (text.len > 1 && text.ptr[text.len - 1] == '.') {
        text.len--; /* as in a zone file */
    }
    PH_TRY(ph_domain_canonical(text, &op->arena, out_domain, op->err));
    return ph_domain_check(op->admin->accounts, *out_domain, op->err);
}

/* Calls EACH for the argument "domain", or for all domains without it. */
static int for_domains(struct ph_operation *op, int (*each)(struct ph_bytes domain, void *ctx))
{
    if (json_object_get(op->request->arguments, "domain") == NULL) {
        return ph_op_each_domain(op, each);
    }
    struct ph_bytes domain = {0};
    PH_TRY(ph_op_domain(op, &domain));
    return each(domain, op);
}

static int find_entry(struct ph_operation *op, const struct ph_dkim_keys *keys,
                      struct ph_dkim_entry **out_entry)
{
    struct ph_bytes selector = {0};
    const int result = ph_op_text(op, "selector", &selector);
    *out_entry = result == PH_OK ? ph_dkim_keys_find(keys, selector) : NULL;
    if (result == PH_OK && *out_entry == NULL) {
        ph_fail(op->err, PH_ENOTFOUND, "%.100s has no DKIM key with the selector %.63s", keys->ascii_domain,
                ph_arena_strdup(&op->arena, selector));
        return PH_ENOTFOUND;
    }
    return result;
}

typedef int key_change(struct ph_operation *op, struct ph_dkim_keys *keys, const struct ph_dkim_key *key);

/* Runs CHANGE on the keys of the argument "domain". The changes of one process run one at a time, so that a selector
 * is never given to two keys. */
static int change_keys(struct ph_operation *op, key_change *change, const struct ph_dkim_key *key)
{
    struct ph_bytes domain = {0};
    int result = ph_op_domain(op, &domain);
    if (result != PH_OK) {
        return result;
    }
    struct ph_dkim_keys keys;
    ph_signer_begin_change(op->admin->signer);
    result = ph_dkim_keys_read(op->admin->db, domain, &keys, op->err);
    if (result == PH_OK) {
        result = change(op, &keys, key);
    }
    ph_signer_end_change(op->admin->signer);
    ph_dkim_keys_fini(&keys);
    ph_dns_watch_forget(op->admin->dns_watch, ph_arena_strdup(&op->arena, domain));
    if (result == PH_OK) { /* if this fails, the caches of other servers expire within ten seconds */
        const int announced =
            ph_account_state_announce(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_DOMAIN_CHANGED,
                                      domain, &(struct ph_error){0});
        (void)announced;
    }
    return result;
}

/* ---- generate, import ---- */

static int add_key(struct ph_operation *op, struct ph_dkim_keys *keys, const struct ph_dkim_key *key)
{
    struct ph_bytes selector = {0};
    struct ph_dkim_entry *entry = NULL;
    PH_TRY(ph_op_text_or(op, "selector", PH_BYTES(""), &selector));
    const int64_t now_ms = (int64_t)(ph_real_us(op->admin->clock) / 1000);
    PH_TRY(ph_dkim_keys_add(op->admin->db, keys, selector, key, now_ms, &entry, op->err));
    json_object_update_new(op->result, describe_key(op, keys, entry));
    return PH_OK;
}

int ph_op_dkim_generate(struct ph_operation *op)
{
    struct ph_bytes text = {0};
    PH_LOCAL(ph_dkim_key_free) struct ph_dkim_key *key = NULL;
    enum ph_dkim_algorithm algorithm = PH_DKIM_RSA;
    PH_TRY(ph_op_domain(op, &text)); /* fails before the slow part */
    PH_TRY(ph_op_text_or(op, "algorithm", PH_BYTES("rsa"), &text));
    PH_TRY(ph_dkim_algorithm_parse(text, &algorithm, op->err));
    PH_TRY(ph_dkim_key_generate(algorithm, &key, op->err));
    return change_keys(op, add_key, key);
}

static int read_signing(struct ph_operation *op, struct ph_bytes domain, struct ph_dkim_keys *out_keys)
{
    return ph_dkim_keys_read_signing(op->admin->db, op->admin->accounts, domain, out_keys, op->err);
}

/*
 * A signature whose key is not published counts as none (RFC 6376 section 6.1), so the first key can sign immediately. But if a parent
 * domain signs this one's mail, the key would replace a valid signature, and so is pending.
 */
static int add_first_key(struct ph_operation *op, struct ph_dkim_keys *keys, const struct ph_dkim_key *key)
{
    if (keys->count > 0) {
        return PH_OK;
    }
    struct ph_dkim_keys parent;
    struct ph_dkim_entry *entry = NULL;
    const int result = read_signing(op, keys->domain, &parent);
    keys->adds_pending = ph_dkim_keys_can_sign(&parent);
    ph_dkim_keys_fini(&parent);
    const int64_t now_ms = (int64_t)(ph_real_us(op->admin->clock) / 1000);
    return result == PH_OK ? ph_dkim_keys_add(op->admin->db, keys, PH_BYTES(""), key, now_ms, &entry, op->err)
                           : result;
}

int ph_op_dkim_provide(struct ph_operation *op)
{
    struct ph_bytes domain = {0};
    struct ph_dkim_keys keys;
    struct ph_dkim_key *key = NULL;
    int result = ph_op_domain(op, &domain);
    if (result != PH_OK) {
        return result;
    }
    result = ph_dkim_keys_read(op->admin->db, domain, &keys, op->err);
    if (result == PH_OK && keys.count == 0) {
        result = ph_dkim_key_generate(PH_DKIM_RSA, &key, op->err);
        result = result == PH_OK ? change_keys(op, add_first_key, key) : result;
    }
    ph_dkim_key_free(&key);
    ph_dkim_keys_fini(&keys);
    return result;
}

int ph_op_dkim_import(struct ph_operation *op)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0 || content->size > PH_DKIM_PEM_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected a private key in PEM format, of at most %d bytes",
                       PH_DKIM_PEM_BYTES_MAX);
    }
    const size_t len = (size_t)content->size;
    uint8_t *pem = ph_arena_alloc(&op->arena, len);
    struct ph_dkim_key *key = NULL;
    int result = ph_spool_read(content, 0, pem, len, op->err);
    if (result == PH_OK) {
        result = ph_dkim_key_from_pem(ph_bytes_of(pem, len), &key, op->err);
    }
    ph_wipe(pem, len);
    if (result == PH_OK) {
        result = change_keys(op, add_key, key);
    }
    ph_dkim_key_free(&key);
    return result;
}

/* ---- activate, remove ---- */

static int find_only_pending(struct ph_operation *op, const struct ph_dkim_keys *keys,
                             struct ph_dkim_entry **out_entry)
{
    unsigned count = 0;
    for (struct ph_dkim_entry *entry = keys->first; entry != NULL; entry = entry->next) {
        if (entry->state == PH_DKIM_PENDING) {
            *out_entry = entry;
            count++;
        }
    }
    if (count == 0) {
        ph_fail(op->err, PH_ENOTFOUND, "%.100s has no pending DKIM key", keys->ascii_domain);
        return PH_ENOTFOUND;
    }
    return count == 1 ? PH_OK
                      : ph_fail(op->err, PH_EINVALID, "%.100s has %u pending DKIM keys: name the selector",
                                keys->ascii_domain, count);
}

/* Uses a new resolver, because the server's may have cached that the record does not exist. */
static int check_published(struct ph_operation *op, const char *name, struct ph_bytes value)
{
    struct ph_dns_records *records = ph_arena_zalloc(&op->arena, sizeof *records);
    struct ph_dns *dns = NULL;
    struct ph_resolver *resolver = NULL;
    const struct ph_resolver_options options = {
        .servers = op->admin->dns_servers,
        .server_count = op->admin->dns_server_count,
        .dnssec = PH_DNSSEC_OFF,
        .log = op->admin->log,
        .is_temporary = true,
    };
    int result = ph_resolver_new(&options, &resolver, op->err);
    if (result == PH_OK) {
        result = ph_dns_open(resolver, &dns, op->err);
    }
    if (result == PH_OK) {
        result = ph_dns_find(dns, name, PH_DNS_TXT, records, op->err);
    }
    ph_dns_close(&dns);
    if (result != PH_OK && op->admin->pool != NULL && !ph_deliveries_can_send(op->admin->deliveries)) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "cannot look up the key: with outbound.mode off, the server's sandbox may block DNS "
                       "queries; stop the server first, or use --force");
    }
    if (result != PH_OK) {
        return ph_fail(op->err, PH_EUNAVAILABLE, "%.200s; --force skips the DNS check", op->err->text);
    }
    if (records->count == 1 && ph_dkim_record_matches(ph_bytes_str(records->list[0]), value)) {
        return PH_OK;
    }
    return ph_fail(op->err, PH_ECONFLICT,
                   "%.120s has %s: publish the record that posthouse dns prints, or use --force", name,
                   records->count == 0   ? "no TXT record"
                   : records->count == 1 ? "a TXT record that does not match the key"
                                         : "more than one TXT record");
}

/* Keeps `restore --domain` from bringing ENTRY back. It may be NULL. */
static int note_removal(struct ph_operation *op, const struct ph_dkim_keys *keys,
                        const struct ph_dkim_entry *entry)
{
    const char *name = entry == NULL ? NULL : ph_arena_printf(&op->arena, "dkim %s", entry->selector);
    const struct ph_granted key = {PH_RECORD_DOMAINS, keys->domain, ph_bytes_str(name)};
    return entry == NULL ? PH_OK : ph_withdrawn_note(op->admin->accounts, &key, op->err);
}

static int activate_key(struct ph_operation *op, struct ph_dkim_keys *keys, const struct ph_dkim_key *key)
{
    (void)key;
    struct ph_dkim_entry *entry = NULL;
    PH_TRY(json_object_get(op->request->arguments, "selector") == NULL ? find_only_pending(op, keys, &entry)
                                                                       : find_entry(op, keys, &entry));
    if (entry == NULL) {
        return PH_OK;
    }
    if (entry->state != PH_DKIM_ACTIVE && !json_is_true(json_object_get(op->request->arguments, "force"))) {
        PH_TRY(check_published(op, record_name(op, keys, entry), record_value(op, entry)));
    }
    PH_TRY(entry->state == PH_DKIM_ACTIVE
               ? PH_OK
               : note_removal(op, keys, ph_dkim_keys_active(keys, entry->algorithm)));
    PH_TRY(ph_dkim_keys_activate(op->admin->db, keys, entry, op->err));
    json_object_update_new(op->result, describe_key(op, keys, entry));
    return PH_OK;
}

int ph_op_dkim_activate(struct ph_operation *op)
{
    return change_keys(op, activate_key, NULL);
}

static int remove_key(struct ph_operation *op, struct ph_dkim_keys *keys, const struct ph_dkim_key *key)
{
    (void)key;
    struct ph_dkim_entry *entry = NULL;
    PH_TRY(find_entry(op, keys, &entry));
    PH_TRY(note_removal(op, keys, entry));
    return ph_dkim_keys_remove(op->admin->db, keys, entry, op->err);
}

int ph_op_dkim_remove(struct ph_operation *op)
{
    return change_keys(op, remove_key, NULL);
}

void ph_op_dkim_forget_domain(struct ph_operation *op)
{
    ph_signer_begin_change(op->admin->signer);
    ph_signer_end_change(op->admin->signer);
}

/* ---- list, describe ---- */

static int list_keys(struct ph_bytes domain, void *ctx)
{
    struct ph_operation *op = ctx;
    struct ph_dkim_keys keys;
    int result = ph_dkim_keys_read(op->admin->db, domain, &keys, op->err);
    for (const struct ph_dkim_entry *entry = keys.first; result == PH_OK && entry != NULL;
         entry = entry->next) {
        result = ph_op_item(op, describe_key(op, &keys, entry));
    }
    ph_dkim_keys_fini(&keys);
    return result;
}

int ph_op_dkim_list(struct ph_operation *op)
{
    return for_domains(op, list_keys);
}

/* Appends the keys of DOMAIN, and the active keys of the parent that signs for it. */
static int collect_keys(struct ph_operation *op, struct ph_bytes domain, json_t *list)
{
    struct ph_dkim_keys keys;
    int result = ph_dkim_keys_read(op->admin->db, domain, &keys, op->err);
    for (const struct ph_dkim_entry *entry = keys.first; entry != NULL; entry = entry->next) {
        json_array_append_new(list, describe_key(op, &keys, entry));
    }
    if (result == PH_OK && !ph_dkim_keys_can_sign(&keys)) {
        ph_dkim_keys_fini(&keys);
        result = read_signing(op, domain, &keys);
        for (const struct ph_dkim_entry *entry = keys.first; entry != NULL; entry = entry->next) {
            if (entry->state == PH_DKIM_ACTIVE) {
                json_array_append_new(list, describe_key(op, &keys, entry));
            }
        }
    }
    ph_dkim_keys_fini(&keys);
    return result;
}

/* Returns why mail to postmaster@DOMAIN is refused, or "" if it is accepted. */
static json_t *check_postmaster(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_error refusal = {0};
    unsigned index = 0;
    const char *address =
        ph_arena_printf(&op->arena, "postmaster@%.*s", (int)domain.len, (const char *)domain.ptr);
    struct ph_delivery *delivery =
        ph_delivery_new(op->admin->deliveries, &(struct ph_origin){.entry = PH_ENTRY_SMTP}, PH_BYTES(""));
    ph_delivery_set_dry_run(delivery);
    const int result = ph_delivery_add_recipient(delivery, ph_bytes_str(address), &index, &refusal);
    ph_delivery_free(&delivery);
    return ph_op_string(ph_bytes_str(result == PH_OK ? "" : refusal.text));
}

static int describe_domain(struct ph_bytes domain, void *ctx)
{
    struct ph_operation *op = ctx;
    const char *ascii = NULL;
    json_auto_t *keys = json_array();
    PH_TRY(ph_dkim_ascii_domain(domain, &op->arena, &ascii, op->err));
    PH_TRY(collect_keys(op, domain, keys));
    return ph_op_item(op, json_pack("{s:o, s:s, s:O, s:o}", "domain", ph_op_string(domain), "ascii", ascii,
                                    "keys", keys, "postmaster_error", check_postmaster(op, domain)));
}

int ph_op_domain_describe(struct ph_operation *op)
{
    return for_domains(op, describe_domain);
}
