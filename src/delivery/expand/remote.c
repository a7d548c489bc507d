/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Relay control. Only the domain after the last "@" decides whether an address is local, and no local part is ever
 * interpreted as a route. An outside address is reached in four ways: an origin that may relay names it, a stored mapping names it,
 * it is a relay recipient, or it is the reverse of an SRS address that we created.
 *
 * A forwarded copy has an X-Loop field for each recipient that forwarded it. The field holds a keyed hash, because Delivered-To
 * would show the recipients of one message to each other.
 */
#include "account/address.h"
#include "account/set_up.h"
#include "base/local.h"
#include "delivery/expand/postmaster.h"
#include "delivery/intake/intake.h"
#include "delivery/outgoing/crossing.h"
#include "delivery/policy/policy.h"

bool ph_recipient_has_source_route(struct ph_bytes address)
{
    return address.ptr[0] == '"' || ph_bytes_find(address, '%') < address.len ||
           ph_bytes_find(address, '!') < address.len;
}

/* Returns the address that gets the site's own mail. PH_ENOTFOUND: the site has none. */
static int find_site_postmaster(struct ph_delivery *delivery, struct ph_bytes *out_address,
                                struct ph_error *err)
{
    const char *configured = delivery->shared->options.postmaster;
    struct ph_bytes domain = {0};
    PH_TRY(configured == NULL ? ph_site_domain(delivery->shared, &delivery->lookup, &domain, err) : PH_OK);
    *out_address = configured != NULL ? ph_bytes_str(configured)
                                      : ph_address_join(PH_BYTES("postmaster"), domain, &delivery->lookup);
    return PH_OK;
}

/* The `find_postmaster` of the delivery's struct ph_expansion_gate. */
static int find_postmaster(void *ctx, struct ph_bytes address, bool is_local, struct ph_bytes *out_address,
                           struct ph_error *err)
{
    struct ph_delivery *delivery = ctx;
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const struct ph_bytes base =
        ph_policy_base_address(address, options->subaddress_separator, &delivery->lookup);
    const bool is_served =
        is_local ? options->postmaster != NULL && ph_bytes_istarts(base, PH_BYTES("postmaster@"))
                 : ph_deliveries_is_host_postmaster(delivery->shared, address);
    return is_served ? find_site_postmaster(delivery, out_address, err) : PH_ENOTFOUND;
}

static int expand(struct ph_delivery *delivery, struct ph_bytes address, struct ph_targets *out_targets,
                  struct ph_error *err)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    PH_TRY(ph_recipient_expand_for(options->accounts, options->subaddress_separator, address,
                                   (struct ph_expansion_gate){ph_access_check_poster, ph_access_is_blocked,
                                                              delivery, ph_crossing_is_stopped,
                                                              delivery->resolves_redirect, find_postmaster,
                                                              delivery->origin.entry == PH_ENTRY_JOURNAL},
                                   &delivery->lookup, out_targets, err));
    if (out_targets->count + out_targets->outside_count > 0 || out_targets->is_discarded) {
        return PH_OK;
    }
    delivery->refusal = PH_REFUSAL_POSTER;
    return ph_fail(err, PH_EDENIED, "the sender may not post to %s",
                   ph_arena_strdup(&delivery->lookup, out_targets->restricted));
}

/* The configured postmaster has the bare <postmaster>, and those of domains that have none. */
static int resolve_local(struct ph_delivery *delivery, struct ph_bytes address,
                         struct ph_targets *out_targets, struct ph_error *err)
{
    if (ph_bytes_ieq(address, PH_BYTES("postmaster"))) {
        PH_TRY(find_site_postmaster(delivery, &address, err));
        return expand(delivery, address, out_targets, err);
    }
    const int result = expand(delivery, address, out_targets, err);
    if (result == PH_EDENIED && delivery->refusal == PH_REFUSAL_NONE &&
        ph_deliveries_is_host_postmaster(delivery->shared, address)) {
        PH_TRY(find_site_postmaster(delivery, &address, err));
        return expand(delivery, address, out_targets, err);
    }
    return result == PH_ENOTFOUND && find_postmaster(delivery, address, true, &address, err) == PH_OK
               ? expand(delivery, address, out_targets, err)
               : result;
}

static struct ph_bytes domain_of(struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain = {0};
    (void)ph_address_split(address, &local, &domain);
    return domain;
}

static bool is_plain_domain(struct ph_bytes domain)
{
    for (size_t i = 0; i < domain.len; i++) {
        const char c = ph_ascii_lower((char)domain.ptr[i]);
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_') {
            return false;
        }
    }
    return true;
}

/* Validates an outside ADDRESS. Its spelling is kept, because only its own server may fold the case of a local part. */
static int outside_form(struct ph_bytes address, struct ph_arena *arena, struct ph_bytes *out_address,
                        struct ph_error *err)
{
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    struct ph_bytes checked;
    const int result = ph_address_canonical_in_envelope(address, arena, &checked, err);
    (void)ph_address_split(address, &local, &domain);
    *out_address = address;
    if (result == PH_OK && !is_plain_domain(domain) && domain.ptr[0] != '[') {
        *out_address = ph_bytes_str(ph_arena_printf(arena, "%s@%s", ph_arena_strdup(arena, local),
                                                    ph_arena_strdup(arena, domain_of(checked))));
    }
    return result;
}

/* Accepts the senders of bounces, and of Postfix's address verification. */
static bool is_bounce_sender(struct ph_bytes sender)
{
    return sender.len == 0 || ph_bytes_istarts(sender, PH_BYTES("mailer-daemon@")) ||
           ph_bytes_istarts(sender, PH_BYTES("postmaster@")) ||
           ph_bytes_istarts(sender, PH_BYTES("double-bounce@"));
}

static int check_local(struct ph_delivery *delivery, struct ph_bytes address, struct ph_error *err)
{
    return ph_deliveries_check_local(delivery->shared, ph_arena_strdup(&delivery->lookup, address), err);
}

/* We write only "=" after the tag, so a local name such as srs1-alerts stays an ordinary address. */
static bool has_our_srs_form(struct ph_bytes address)
{
    return ph_srs_is_address(address) && address.ptr[sizeof "SRS0" - (address.ptr[0] == '"' ? 0 : 1)] == '=';
}

/* IDNA mapping drops some characters, so an address can be canonical and yet unfit for a command line. */
static bool has_control(struct ph_bytes address)
{
    for (size_t i = 0; i < address.len; i++) {
        if (address.ptr[i] < ' ' || address.ptr[i] == 0x7F) {
            return true;
        }
    }
    return false;
}

static int resolve_srs(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                       struct ph_targets *out_targets, struct ph_error *err)
{
    const struct ph_srs_key key = ph_sending_key(delivery->shared);
    if (!is_bounce_sender(delivery->sender) && !may_relay) {
        return ph_fail(err, PH_ENOTFOUND, "an SRS address accepts only bounces");
    }
    struct ph_bytes source;
    PH_TRY(ph_address_canonical_in_envelope(address, &delivery->lookup, &source, err));
    int result = PH_OK;
    do { /* each turn shortens the address */
        PH_TRY(ph_srs_reverse(&key, ph_sending_day(delivery->shared), address, &delivery->lookup, &address,
                              err));
        result = check_local(delivery, address, err);
    } while (result == PH_OK && has_our_srs_form(address));
    if (result != PH_ENOTFOUND) {
        return result == PH_OK ? resolve_local(delivery, address, out_targets, err) : result;
    }
    out_targets->outside = ph_arena_zalloc(&delivery->lookup, sizeof *out_targets->outside);
    out_targets->outside->source = source;
    out_targets->outside_count = 1;
    return outside_form(address, &delivery->lookup, &out_targets->outside->address, err);
}

static int resolve_without_sending(struct ph_delivery *delivery, struct ph_bytes address,
                                   struct ph_targets *out_targets, struct ph_error *err)
{
    PH_TRY(resolve_local(delivery, address, out_targets, err));
    unsigned at = 0;
    while (at < out_targets->outside_count && out_targets->outside[at].is_stopped) {
        at++; /* the forwarding rules withhold it */
    }
    if (at == out_targets->outside_count) {
        return PH_OK;
    }
    delivery->refusal = PH_REFUSAL_SENDING_OFF;
    return ph_fail(
        err, PH_EUNAVAILABLE,
        "%.70s is mapped to the outside address %.70s, but outbound.mode is off: set it, or remove the mapping",
        ph_arena_strdup(&delivery->lookup, address),
        ph_arena_strdup(&delivery->lookup, out_targets->outside[at].address));
}

/* Resolves an ADDRESS whose domain is not local. */
static int resolve_outside(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                           struct ph_resolved *out_resolved, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_arena *arena = &delivery->lookup;
    struct ph_targets *targets = &out_resolved->targets;
    const bool is_relayed =
        !ph_delivery_has(delivery, PH_ORIGIN_RELAYS) &&
        ph_policy_match(options->accounts, PH_RULE_RELAY, address, options->subaddress_separator, arena).len >
            0 &&
        !ph_recipient_has_source_route(address);
    if (!is_relayed) {
        return may_relay ? outside_form(address, arena, &out_resolved->direct, err)
                         : ph_fail(err, PH_EDENIED, "the domain is not local");
    }
    if (!ph_deliveries_can_send(delivery->shared)) {
        delivery->refusal = PH_REFUSAL_SENDING_OFF;
        return ph_fail(err, PH_EUNAVAILABLE, "this is a relay recipient, but outbound.mode is off");
    }
    targets->outside = ph_arena_zalloc(arena, sizeof *targets->outside);
    targets->outside->is_routed = true;
    targets->outside_count = 1;
    PH_TRY(ph_address_canonical_in_envelope(address, arena, &out_resolved->local, err));
    return outside_form(address, arena, &targets->outside->address, err);
}

static int resolve(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                   struct ph_resolved *out_resolved, struct ph_error *err)
{
    struct ph_targets *targets = &out_resolved->targets;
    const bool can_send = ph_deliveries_can_send(delivery->shared);
    const bool is_srs = can_send && ph_srs_is_address(address);
    *out_resolved = (struct ph_resolved){0};
    delivery->refusal = PH_REFUSAL_NONE;
    if (can_send && (has_control(address) || has_control(delivery->sender))) {
        return ph_fail(err, PH_EINVALID, "the sender or recipient address contains a control character");
    }
    int result = !can_send ? resolve_without_sending(delivery, address, targets, err)
                 : is_srs  ? PH_EDENIED
                           : resolve_local(delivery, address, targets, err);
    if (result != PH_EDENIED || delivery->refusal != PH_REFUSAL_NONE) {
        out_resolved->local = targets->address;
        return result;
    }
    result = check_local(delivery, address, err);
    if (result == PH_ENOTFOUND) {
        return resolve_outside(delivery, address, may_relay && can_send, out_resolved, err);
    }
    if (result != PH_OK || !is_srs) {
        return result != PH_OK ? result : ph_fail(err, PH_EDENIED, "the domain is not local");
    }
    result = has_our_srs_form(address) ? resolve_srs(delivery, address, may_relay, targets, err)
                                       : resolve_local(delivery, address, targets, err);
    out_resolved->local = targets->address.len > 0 ? targets->address : address;
    return result;
}

int ph_delivery_resolve(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                        struct ph_resolved *out_resolved, struct ph_error *err)
{
    const int result = resolve(delivery, address, may_relay, out_resolved, err);
    const int checked = ph_accounts_doubt_refusal(delivery->shared->options.accounts, result, err);
    delivery->refusal = checked == result ? delivery->refusal : PH_REFUSAL_NONE;
    return checked;
}

int ph_delivery_resolve_for_user(struct ph_delivery *delivery, struct ph_bytes address, bool is_redirect,
                                 struct ph_resolved *out_resolved)
{
    delivery->resolves_redirect = is_redirect;
    const int result = ph_delivery_resolve(delivery, address, true, out_resolved, &delivery->error);
    delivery->resolves_redirect = false;
    if (delivery->refusal == PH_REFUSAL_POSTER) { /* the cause can name a nested group of another customer */
        return ph_fail(&delivery->error, PH_EDENIED, "the sender may not post to this group");
    }
    if (delivery->refusal == PH_REFUSAL_SENDING_OFF ||
        (!ph_deliveries_can_send(delivery->shared) && result == PH_EDENIED &&
         delivery->refusal == PH_REFUSAL_NONE)) {
        return ph_fail(&delivery->error, PH_EDENIED,
                       "this server sends no mail to outside addresses (outbound.mode is off)");
    }
    return result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_ELIMIT ? PH_EDENIED : result;
}

/* ---- The set of a delivery ---- */

static bool has_key(const void *item, const void *key)
{
    return ph_bytes_eq(((const struct ph_remote *)item)->key, *(const struct ph_bytes *)key);
}

static struct ph_remote *keep_remote(struct ph_delivery *delivery, struct ph_bytes address)
{
    struct ph_map *remotes = &delivery->outgoing.remotes;
    struct ph_bytes key;
    if (ph_address_canonical_in_envelope(address, &delivery->lookup, &key, NULL) != PH_OK) {
        key = address;
    }
    const uint32_t hash = ph_hash_bytes(key);
    struct ph_remote *remote = ph_map_find(remotes, hash, has_key, &key);
    if (remote == NULL) {
        remote = ph_arena_zalloc(&delivery->arena, sizeof *remote);
        remote->key = ph_arena_bytes(&delivery->arena, key);
        remote->address = ph_arena_strdup(&delivery->arena, address);
        remotes->arena = &delivery->arena;
        ph_map_add(remotes, &remote->node, hash);
    }
    return remote;
}

void ph_remotes_keep(struct ph_delivery *delivery, const struct ph_resolved *resolved,
                     struct ph_delivery_recipient *recipient)
{
    const struct ph_targets *targets = &resolved->targets;
    recipient->has_crossings = targets->crossings != NULL;
    recipient->is_direct = resolved->direct.len > 0;
    recipient->remote_count = recipient->is_direct ? 1 : targets->outside_count;
    if (recipient->remote_count == 0) {
        return;
    }
    recipient->remotes =
        ph_arena_zalloc(&delivery->arena, recipient->remote_count * sizeof *recipient->remotes);
    if (recipient->is_direct) {
        recipient->remotes[0].remote = keep_remote(delivery, resolved->direct);
        return;
    }
    bool is_forwarded = false;
    for (unsigned i = 0; i < targets->outside_count; i++) {
        const struct ph_outside_target *target = &targets->outside[i];
        recipient->remotes[i] = (struct ph_remote_link){
            keep_remote(delivery, target->address), ph_id_copy(&delivery->arena, target->forwarder),
            target->is_routed, ph_arena_bytes(&delivery->arena, target->source)};
        is_forwarded = is_forwarded || !target->is_routed;
    }
    if (is_forwarded && targets->address.len > 0 && ph_deliveries_can_send(delivery->shared)) {
        const struct ph_srs_key key = ph_sending_key(delivery->shared);
        const char *text = ph_arena_printf(&delivery->lookup, "loop=%s",
                                           ph_arena_strdup(&delivery->lookup, targets->address));
        ph_srs_digest(&key, ph_bytes_str(text), &delivery->lookup, recipient->loop_token);
    }
}

void ph_remotes_make_direct(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient)
{
    *recipient = (struct ph_delivery_recipient){
        .address = recipient->address, .notify = recipient->notify, .original = recipient->original};
    ph_remotes_keep(delivery, &(struct ph_resolved){.direct = recipient->address}, recipient);
}

void ph_remotes_postpone(struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!recipient->is_removed && !recipient->is_direct) {
            ph_remotes_make_direct(delivery, recipient);
        }
    }
    ph_arena_reset(&delivery->lookup);
    ph_delivery_collect_again(delivery);
}

/* Sets is_loop of the mailboxes of all recipients whose own is_loop has that value. */
static void mark_mailboxes(struct ph_delivery *delivery, bool is_loop)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        for (unsigned k = 0; recipient->is_loop == is_loop && k < recipient->target_count; k++) {
            delivery->targets.list[recipient->targets[k]].is_loop = is_loop;
        }
    }
}

void ph_remotes_mark_loops(struct ph_delivery *delivery, struct ph_bytes header)
{
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        const struct ph_bytes token = ph_bytes_trim(field.value);
        if (token.len != PH_SRS_DIGEST_LEN || !ph_header_is(&field, PH_BYTES("X-Loop"))) {
            continue;
        }
        for (unsigned i = 0; i < delivery->recipient_count; i++) {
            struct ph_delivery_recipient *recipient = &delivery->recipients[i];
            recipient->is_loop =
                recipient->is_loop || ph_bytes_eq(token, ph_bytes_str(recipient->loop_token));
        }
    }
    mark_mailboxes(delivery, true);
    mark_mailboxes(delivery, false);
}
