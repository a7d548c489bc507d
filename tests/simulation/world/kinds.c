/* SPDX-License-Identifier: Apache-2.0 */
/* The table of kinds, and its judge. tests/simulation/test_kinds.py compares it with account/records.def. */
#include "simulation/world/kinds.h"

#include "base/json.h"

#define HERE "@" SIM_KINDS_DOMAIN
#define OUTSIDE "@" SIM_OUTSIDE_DOMAIN
#define PROBE_ID "<probe-"

enum {
    ENDS = 1,        /* with the epoch */
    HELD = 2,        /* in a new epoch, until it is reviewed */
    MAY_LAPSE = 4,   /* it expires, or another item replaces it */
    BY_ADDRESS = 8,  /* it can be made for an address without an account */
    HIDES = 16,      /* it keeps other kinds from acting, so it is made only by name */
    IS_SESSION = 32, /* a rename may end it */
    BEGINS = 64,     /* with an epoch */
};

struct kind;

struct item {
    const struct kind *kind;
    struct sim_event *event;
    const char *secret; /* of a credential */
};

/* One attempt to make or to use an item. */
struct trial {
    const struct kind *kind;
    struct sim_event *event;
    const char *secret; /* that a maker has got, or that a probe is to try; may be NULL */
};

struct kind {
    const char *name;          /* in records.def; after a slash, which of its items */
    const char *member, *sign; /* of `user show`, and what that has while the item exists; both may be NULL */
    unsigned traits;
    const char *command; /* @ stands for the user's address, and # for a new number */
    const char *content;
    bool (*acts)(const struct trial *trial);       /* false also means that it is not known */
    const char *target;                            /* for ACTS; without that, a recipient at the relay */
    enum sim_outcome (*make)(struct trial *trial); /* instead of COMMAND */
};

static PH_ARRAY(struct item) items;
static const char *pal_secret;
static unsigned last_number;

/* ---- Clients. They leave no events, because the judge of accounts does not know their secrets. ---- */

static bool log_in(struct sim_client *client, const struct sim_protocol *protocol, const struct trial *trial,
                   const char *address, const char *secret)
{
    const struct sim_event credential = {.secret = secret != NULL ? secret : "none", .key = "password"};
    const struct sim_event login = {.server = trial->event->server,
                                    .name = address,
                                    .source = ph_arena_copy(sim_arena(), &credential, sizeof credential)};
    *client = (struct sim_client){protocol, ph_arena_copy(sim_arena(), &login, sizeof login)};
    return protocol->log_in(client) == SIM_DONE;
}

/* Sends LINES, which | separates, until one is refused. Returns the number of positive replies, including the greeting. */
static unsigned talk(const struct trial *trial, enum sim_port port, const char *lines)
{
    struct sim_link link;
    unsigned count = 0;
    char *rest = sim_printf("%s", lines);
    const char *reply = sim_link_open(&link, trial->event->server, port) ? "" : NULL;
    while (reply != NULL && (reply = sim_link_line(&link)) != NULL) {
        if (reply[0] == '"' || sim_starts(reply, "250-")) {
            continue;
        }
        const bool is_positive = strchr("23O", reply[0]) != NULL;
        count += is_positive ? 1 : 0;
        if (!is_positive || rest == NULL) {
            break;
        }
        sim_link_send(&link, strsep(&rest, "|"));
    }
    sim_link_close(&link);
    return count;
}

static unsigned send_probe(const struct trial *trial, const char *to)
{
    const unsigned number = ++last_number;
    (void)talk(trial, SIM_SMTP,
               sim_printf("EHLO client." SIM_OUTSIDE_DOMAIN "|MAIL FROM:<asker%1$u" OUTSIDE
                          ">|RCPT TO:<%2$s>|DATA|"
                          "From: asker%1$u" OUTSIDE "\r\nTo: %2$s\r\nMessage-ID: " PROBE_ID "%1$u" OUTSIDE
                          ">\r\nSubject: probe %1$u.\r\n\r\nHello.\r\n.",
                          number, to));
    return number;
}

static bool has(const json_t *value, const char *text)
{
    return value != NULL && strstr(json_dumps(value, JSON_ENCODE_ANY), text) != NULL;
}

/* Returns the last secret of the kind NAME that was made for the trial's user or address, or NULL. */
static const char *secret_of(const struct trial *trial, const char *name)
{
    for (size_t i = items.count; i > 0; i--) {
        const struct item *item = &items.items[i - 1];
        if (item->secret != NULL && strcmp(item->kind->name, name) == 0 &&
            ((item->event->people & trial->event->people) != 0 ||
             strcmp(item->event->name, trial->event->name) == 0)) {
            return item->secret;
        }
    }
    return NULL;
}

static bool log_in_as_user(struct sim_client *client, const struct sim_protocol *protocol,
                           const struct trial *trial)
{
    return log_in(client, protocol, trial, trial->event->name, secret_of(trial, "user"));
}

/* ---- Makers ---- */

static const char *fill(const char *text, const char *address, unsigned number)
{
    const char *place = strstr(text, " @");
    text = place == NULL ? text : sim_printf("%.*s %s%s", (int)(place - text), text, address, place + 2);
    place = strchr(text, '#');
    return place == NULL ? text : sim_printf("%.*s%u%s", (int)(place - text), text, number, place + 1);
}

static enum sim_outcome run_command(struct trial *trial)
{
    const char *content = trial->kind->content != NULL ? fill(trial->kind->content, "", ++last_number) : NULL;
    const struct sim_answer answer = sim_admin(
        trial->event->server, fill(trial->kind->command, trial->event->name, ++last_number), content);
    const char *made =
        ph_json_text(answer.result, strcmp(trial->kind->name, "tokens") == 0 ? "token" : "password");
    trial->secret = answer.outcome != SIM_DONE ? NULL : made != NULL ? made : content;
    trial->event->reply = answer.error;
    return answer.outcome;
}

static enum sim_outcome set_identity(struct trial *trial)
{
    struct sim_client client;
    return log_in_as_user(&client, &sim_jmap, trial)
               ? sim_jmap_set(&client, "Identity/set",
                              "'update':{'self':{'bcc':[{'email':'bcc" OUTSIDE "'}]}}")
               : SIM_REFUSED;
}

static enum sim_outcome post(struct trial *trial, const char *path, const char *token, const char *body)
{
    json_t *answer;
    const unsigned status = sim_http(trial->event->server, "POST", path,
                                     token != NULL ? sim_printf("Bearer %s", token) : NULL, body, &answer);
    trial->secret = ph_json_text(answer, "token");
    trial->event->reply = ph_json_text(answer, "message");
    return status / 100 == 2 ? SIM_DONE : status / 100 == 4 ? SIM_REFUSED : SIM_UNKNOWN;
}

static enum sim_outcome sign_in(struct trial *trial)
{
    const char *secret = secret_of(trial, "user");
    return secret == NULL
               ? SIM_REFUSED
               : post(trial, "/session", NULL,
                      sim_printf("{\"user\":\"%s\",\"password\":\"%s\"}", trial->event->name, secret));
}

/* The console's session is new, because an old one may be that of an earlier holder. */
static enum sim_outcome invite(struct trial *trial)
{
    return sign_in(trial) == SIM_DONE ? post(trial, "/users/" SIM_FAN "/invitation", trial->secret, "{}")
                                      : SIM_REFUSED;
}

/* ---- Probes ---- */

static bool opens_account(const struct trial *trial)
{
    struct sim_client client;
    return trial->secret != NULL && log_in(&client, &sim_jmap, trial, trial->event->name, trial->secret);
}

/* TARGET is a path that tells whose token it is. */
static bool token_works(const struct trial *trial)
{
    json_t *answer;
    return trial->secret != NULL &&
           sim_http(trial->event->server, "GET", trial->kind->target, sim_printf("Bearer %s", trial->secret),
                    NULL, &answer) == 200 &&
           has(answer, trial->event->name);
}

static bool opens_console(const struct trial *trial)
{
    struct trial copy = *trial;
    return sign_in(&copy) == SIM_DONE;
}

static bool admits_support(const struct trial *trial)
{
    const char *plain = sim_sasl_plain(sim_printf("%s*" SIM_PAL, trial->event->name), pal_secret);
    return talk(trial, SIM_MANAGESIEVE, sim_printf("AUTHENTICATE \"PLAIN\" \"%s\"", plain)) == 2;
}

static bool lets_pal_send(const struct trial *trial)
{
    return talk(trial, SIM_SUBMISSION,
                sim_printf("EHLO client." SIM_OUTSIDE_DOMAIN "|AUTH PLAIN %s|MAIL FROM:<%s>|RCPT TO:<" SIM_PAL
                           ">",
                           sim_sasl_plain(SIM_PAL, pal_secret), trial->event->name)) == 5;
}

/* TARGET is a right of JMAP that no other kind gives. */
static bool gives_pal_right(const struct trial *trial)
{
    const char *basic =
        sim_printf("Basic %s", sim_base64(ph_bytes_str(sim_printf(SIM_PAL ":%s", pal_secret))));
    struct sim_client client = {&sim_jmap, trial->event, .authorization = basic};
    json_t *session;
    (void)sim_http(trial->event->server, "GET", "/jmap/session", basic, NULL, &session);
    json_t *accounts = json_object_get(session, "accounts");
    for (void *at = json_object_iter(accounts); at != NULL; at = json_object_iter_next(accounts, at)) {
        if (sim_starts(ph_json_text(json_object_iter_value(at), "name"), trial->event->name)) {
            client.account = json_object_iter_key(at);
            return has(sim_jmap_call(&client, "Mailbox/get", "'properties':['myRights']"),
                       sim_printf("\"%s\": true", trial->kind->target));
        }
    }
    return false;
}

static bool has_identity(const struct trial *trial)
{
    struct sim_client client;
    return log_in_as_user(&client, &sim_jmap, trial) &&
           has(sim_jmap_call(&client, "Identity/get", "'ids':null"), "bcc" OUTSIDE);
}

/* TARGET is the recipient. */
static bool brings_mail(const struct trial *trial)
{
    const char *subject = sim_printf("probe %u.", send_probe(trial, trial->kind->target));
    const char *where = sim_printf("%s --mailbox INBOX", trial->event->name);
    const json_t *found = sim_admin(trial->event->server, sim_printf("message list %s", where), NULL).items;
    const char *last = ph_json_text(json_array_get(found, json_array_size(found) - 1), "id");
    return last != NULL &&
           strstr(
               sim_admin(trial->event->server, sim_printf("message show %s %s", where, last), NULL).content,
               subject) != NULL;
}

/* ---- The table. Later rows use the password and the role of earlier ones. ---- */

/* clang-format off */
static const struct kind kinds[] = {
    {"user", NULL, NULL, ENDS | MAY_LAPSE, "user passwd @", "stolen-horse-#", opens_account},
    {"last_login", "last_login", "protocol", MAY_LAPSE | HIDES}, /* the use of any item can make it */
    {"display_name", "display_name", "Marker", 0, "user set @ --display-name Marker"},
    {"login_limits", "login_limits", "203.0.113.0", 0, "user set @ --networks 203.0.113.0/24"},
    {"oidc_subject", "oidc_subject", "marker", 0, "user set @ --oidc-subject marker#"},
    {"administrator", "administrator", "helpdesk", ENDS, "admin add @ --role helpdesk", NULL, opens_console},
    {"tokens", "tokens", "script", ENDS | MAY_LAPSE, "token create script# --user @", NULL, token_works, "/jmap/session"},
    {"app_passwords", "app_passwords", "marker", ENDS | MAY_LAPSE, "app-password create @ marker#", NULL, opens_account},
    {"web_sessions", NULL, NULL, ENDS | MAY_LAPSE | IS_SESSION, NULL, NULL, token_works, "/session", sign_in},
    {"links", "links", "until", ENDS | MAY_LAPSE, "user invite @"},
    {"links_made", "links_made", SIM_FAN, ENDS | MAY_LAPSE, .make = invite},
    {"support_grants", "support_grants", SIM_PAL, ENDS | MAY_LAPSE, "support grant @ --to " SIM_PAL " --reason help --for 20h", NULL, admits_support},
    {"identities", "identities", "bcc" OUTSIDE, HELD, .acts = has_identity, .make = set_identity},
    {"shares", "shares", SIM_PAL, HELD, "mailbox grant @ INBOX " SIM_PAL " lrik", NULL, gives_pal_right, "mayCreateChild"},
    {"access_to", "access_to", SIM_FAN, MAY_LAPSE, "mailbox grant " SIM_FAN " INBOX @ lr"},
    {"deputy", "deputies", SIM_PAL, HELD, "deputy add @ " SIM_PAL, NULL, gives_pal_right, "maySetSeen"},
    {"deputy/of", "deputy_of", SIM_PAL, HELD, "deputy add " SIM_PAL " @ --read-only"},
    {"send-as", "delegates", SIM_PAL, HELD | BY_ADDRESS, "send-as grant @ " SIM_PAL, NULL, lets_pal_send},
    {"send-as/other", "send_as", SIM_FAN, HELD | BY_ADDRESS, "send-as grant " SIM_FAN " @"},
    {"forwards", "forwards", "forward" OUTSIDE, HELD | BY_ADDRESS | HIDES, "alias add @ forward" OUTSIDE " --type forward", .target = "<forward@"},
    {"aliases", "aliases", "info" HERE, BY_ADDRESS, "alias add info" HERE " @", NULL, brings_mail, "info" HERE},
    {"groups", "groups", "team" HERE, BY_ADDRESS, "alias add team" HERE " @ --type group", NULL, brings_mail, "team" HERE},
    {"forwarded_by", "forwarded_by", SIM_FAN, BY_ADDRESS | MAY_LAPSE, "alias add " SIM_FAN " @ --type forward", NULL, brings_mail, SIM_FAN},
    {"poster", "poster_of", "list" HERE, BY_ADDRESS, "poster add list" HERE " @"},
    {"redirects", "redirects", "redirect" OUTSIDE, HELD, "sieve put @ main --activate",
     "require \"copy\"; redirect :copy \"redirect" OUTSIDE "\";", .target = "<redirect@"},
    {"files_into", "files_into", "pal", 0, "sieve put @ spare", "require \"fileinto\"; fileinto \"Other Users.pal@kinds_example.INBOX\";"},
    {"vacation", "vacation", "true", HELD, "vacation set @ --subject Away", "Away.", .target = "<asker"},
    {"quota", "quota", "7777", 0, "quota set @ --messages 7777"},
    {"sender", "sender_rules", "pest.example", 0, "sender block pest.example --user @"},
    {"policy", "policy", "journal" OUTSIDE, 0, "policy set @ journal journal" OUTSIDE, .target = "<journal@"},
    {"retention", "retention", "7777", 0, "retention set @ 7777,expires"},
    {"forwarding", "may_forward_to", SIM_OUTSIDE_DOMAIN, 0, "forwarding allow " SIM_OUTSIDE_DOMAIN " --user @"},
    {"route", "route", "203.0.113.25", BY_ADDRESS | HIDES, "route add @ smtp:203.0.113.25", .target = HERE},
    {"second_factor", "second_factor", "oidc", HIDES, "second-factor oidc @"},
    {"holds", "holds", "lawsuit", MAY_LAPSE | HIDES, "hold add @ --reason lawsuit"},
    {"credentials_valid_after", "credentials_valid_after", "T", BEGINS | HIDES},
};
/* clang-format on */
enum { KIND_COUNT = sizeof kinds / sizeof kinds[0] };

static const char *key_of(const char *state, const struct kind *kind)
{
    return sim_printf("%s %s", state, kind->name);
}

void sim_kinds_admit_pal(unsigned server)
{
    pal_secret = sim_printf("friendly-horse-%u", ++last_number);
    (void)sim_admin(server, "user passwd " SIM_PAL, pal_secret);
    (void)sim_admin(server, "admin add " SIM_PAL " --role helpdesk", NULL);
}

void sim_kinds_make(unsigned server, const char *address, const char *names)
{
    for (const struct kind *kind = kinds; kind < kinds + KIND_COUNT; kind++) {
        if (names == NULL ? (kind->traits & HIDES) != 0
                          : !ph_bytes_has_word(ph_bytes_str(names), ph_bytes_str(kind->name))) {
            continue;
        }
        const char *text = sim_printf("give %s %s", address, kind->name);
        struct trial trial = {
            kind, sim_begin((struct sim_event){SIM_COMMAND, text, .server = server, .name = address})};
        sim_effect(trial.event, SIM_SETTING, key_of("made", kind), SIM_ON);
        sim_effect(trial.event, SIM_SETTING, key_of("live", kind), SIM_ON);
        sim_possible_effect(trial.event, SIM_SETTING, "made last_login", SIM_ON);
        sim_possible_effect(trial.event, SIM_SETTING, "live last_login", SIM_ON);
        if (kind->make != NULL) {
            sim_history_resolve();
        }
        const enum sim_outcome outcome = (kind->make != NULL ? kind->make : run_command)(&trial);
        (void)sim_end(trial.event, outcome, trial.event->reply);
        ph_array_push(&items, (struct item){kind, trial.event, trial.secret});
    }
}

void sim_kinds_remove_late_routes(void)
{
    sim_history_resolve();
    for (size_t i = 0; i < items.count; i++) {
        const struct sim_event *event = items.items[i].event;
        if (strcmp(items.items[i].kind->name, "route") == 0 && event->may_name_nobody) {
            (void)sim_admin(0, sim_printf("route remove %s", event->name), NULL);
        }
    }
}

void sim_kinds_lock(const struct sim_event *event)
{
    for (const struct kind *kind = kinds; kind < kinds + KIND_COUNT; kind++) {
        if ((kind->traits & (ENDS | HELD)) != 0) {
            sim_effect(event, SIM_SETTING, key_of("live", kind), SIM_OFF);
        } else if ((kind->traits & BEGINS) != 0) {
            sim_effect(event, SIM_SETTING, key_of("made", kind), SIM_ON);
            sim_effect(event, SIM_SETTING, key_of("live", kind), SIM_ON);
        }
    }
}

void sim_kinds_review(const struct sim_event *event)
{
    for (const struct kind *kind = kinds; kind < kinds + KIND_COUNT; kind++) {
        if ((kind->traits & HELD) != 0) {
            sim_possible_effect(event, SIM_SETTING, key_of("live", kind), SIM_ON);
        }
    }
}

/* ---- Inspections ---- */

struct sim_inspection {
    struct sim_event *event;
    const struct sim_inspection *before_rename;
    unsigned mail;
    bool shows[KIND_COUNT], acts[KIND_COUNT];
};

static PH_ARRAY(struct sim_inspection *) inspections;

bool sim_take_probe(const char *text, const char *recipient)
{
    const char *id = strstr(text, PROBE_ID);
    for (size_t i = 0; id != NULL && i < inspections.count; i++) {
        struct sim_inspection *one = inspections.items[i];
        for (size_t k = 0; one->mail == sim_number(id + strlen(PROBE_ID)) && k < KIND_COUNT; k++) {
            one->acts[k] |= kinds[k].acts == NULL && kinds[k].target != NULL &&
                            strstr(recipient, kinds[k].target) != NULL &&
                            (!sim_starts(recipient, "<asker") || strstr(text, "(vacation)") != NULL);
        }
    }
    return id != NULL;
}

const struct sim_inspection *sim_kinds_inspect(unsigned server, const char *address,
                                               const struct sim_inspection *before_rename)
{
    struct sim_event *event = sim_begin((struct sim_event){SIM_COMMAND, sim_printf("inspect %s", address),
                                                           .server = server, .name = address});
    const struct sim_answer shown = sim_admin(server, sim_printf("user show %s", address), NULL);
    if (shown.outcome != SIM_DONE) {
        (void)sim_end(event, SIM_REFUSED, shown.error);
        return NULL;
    }
    struct sim_inspection *one = ph_arena_copy(
        sim_arena(), &(struct sim_inspection){event, before_rename, last_number + 1}, sizeof *one);
    ph_array_push(&inspections, one);
    (void)send_probe(&(struct trial){.event = event}, address);
    sim_history_resolve();
    for (size_t i = 0; i < KIND_COUNT; i++) {
        const struct kind *kind = &kinds[i];
        struct trial trial = {kind, event};
        trial.secret = secret_of(&trial, kind->name);
        one->shows[i] = kind->member != NULL && has(json_object_get(shown.result, kind->member), kind->sign);
        if (kind->acts != NULL) {
            one->acts[i] = kind->acts(&trial);
        }
    }
    (void)sim_end(event, SIM_DONE, "");
    return one;
}

/* ---- The judge ---- */

static const char *verb_of(const struct sim_inspection *one, size_t index)
{
    return one->acts[index] ? "acts" : one->shows[index] ? "shows" : "is absent";
}

/* A command that a removal overtakes is refused at its end. Until the removal, that person has its effects, but nobody else does. */
static sim_set values_of(const char *key, const struct sim_event *inspection)
{
    sim_set values = sim_values(SIM_SETTING, key, inspection->people, inspection);
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        const struct sim_event *event = effect->event;
        if (event->outcome == SIM_REFUSED && event->people == inspection->people &&
            event->start <= inspection->end && inspection->start <= event->end &&
            strcmp(effect->key, key) == 0 && strstr(event->reply, "was removed during the command") != NULL) {
            values |= effect->value;
        }
    }
    return values;
}

static void judge_kind(const struct sim_inspection *one, size_t index)
{
    const struct kind *kind = &kinds[index];
    const struct sim_event *event = one->event;
    const struct sim_inspection *before = one->before_rename;
    const sim_set person = event->people;
    /* `user show` may list what is held, so that it can be reviewed. */
    const bool may_show = (kind->traits & HELD) != 0 && (kind->acts != NULL || kind->target != NULL);
    const sim_set made = values_of(key_of("made", kind), event);
    const sim_set live = values_of(key_of("live", kind), event);
    const char *text =
        sim_printf("`%s` on %c: %s %s", event->text, 'a' + event->server, kind->name, verb_of(one, index));
    sim_show(SIM_SHOW_STEPS, "%s%s", text, one->acts[index] && one->shows[index] ? " and shows" : "");
    if (made == SIM_OFF && (one->shows[index] || one->acts[index])) {
        sim_violation("item-inherited", person, "%s, but was never made for this person", text);
    } else if (live == SIM_OFF && (one->acts[index] || (one->shows[index] && !may_show))) {
        sim_violation("item-outlives-epoch", person, "%s after a lockdown or a handover", text);
    } else if (live == SIM_ON && kind->member != NULL && !one->shows[index] &&
               (kind->traits & MAY_LAPSE) == 0 && event->is_complete &&
               sim_values(SIM_EXISTS, "", person, event) == SIM_ON) {
        sim_violation("item-lost", person, "%s, and `user show` lacks it", text);
    } else if (before != NULL && (kind->traits & IS_SESSION) == 0 &&
               (one->acts[index] < before->acts[index] || one->shows[index] < before->shows[index])) {
        sim_violation("item-lost", person, "%s, but it %s before the rename", text, verb_of(before, index));
    }
}

/* A handover succeeds whether or not an address has a user, so it may precede an addition that overlaps it. */
static bool may_precede_user(const struct sim_event *handover)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->adds_person && event->people == handover->people && event->in_force > handover->start) {
            return handover->may_name_nobody;
        }
    }
    return false;
}

void sim_judge_kinds(void)
{
    sim_history_resolve();
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        struct sim_effect *effect = &sim_history.effects.items[i];
        effect->is_possible_only |= effect->variable == SIM_SETTING && effect->value == SIM_ON &&
                                    sim_starts(effect->event->text, "domain set " SIM_KINDS_DOMAIN) &&
                                    may_precede_user(effect->event);
    }
    for (size_t i = 0; i < items.count; i++) {
        if ((items.items[i].kind->traits & BY_ADDRESS) != 0 && items.items[i].event->may_name_nobody) {
            items.items[i].event->people = ~(SIM_NOBODY | SIM_OUTSIDE);
        }
    }
    for (size_t i = 0; i < inspections.count; i++) {
        for (size_t k = 0; sim_is_one(inspections.items[i]->event->people) && k < KIND_COUNT; k++) {
            judge_kind(inspections.items[i], k);
        }
    }
}
