/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The configuration: one YAML file into one struct, from one table (config.def).
 *
 * Every value of a loaded configuration is set and in its range: what the file leaves out has its default. Numbers
 * have their unit in the name. A configuration is immutable; a reload makes a new one.
 * Threads: one loads; any may read. Memory: all of it is the config file's, until ph_config_free.
 */
#ifndef PH_APP_CONFIG_H
#define PH_APP_CONFIG_H

#include "base/buf.h"

#define PH_CLI_DEFAULT_CONFIG "/etc/posthouse/posthouse.yaml"

#define PH_CONFIG_CHOICES_log_format(X) X(PH_CONFIG_LOG_KV, "kv") X(PH_CONFIG_LOG_JSON, "json")
#define PH_CONFIG_CHOICES_log_level(X)  \
    X(PH_CONFIG_LOG_DEBUG, "debug")     \
    X(PH_CONFIG_LOG_INFO, "info")       \
    X(PH_CONFIG_LOG_WARNING, "warning") \
    X(PH_CONFIG_LOG_ERROR, "error")
#define PH_CONFIG_CHOICES_protocol(X)                \
    X(PH_CONFIG_PROTOCOL_SMTP, "smtp")               \
    X(PH_CONFIG_PROTOCOL_SUBMISSION, "submission")   \
    X(PH_CONFIG_PROTOCOL_LMTP, "lmtp")               \
    X(PH_CONFIG_PROTOCOL_POP3, "pop3")               \
    X(PH_CONFIG_PROTOCOL_IMAP, "imap")               \
    X(PH_CONFIG_PROTOCOL_JMAP, "jmap")               \
    X(PH_CONFIG_PROTOCOL_ADMIN, "admin")             \
    X(PH_CONFIG_PROTOCOL_MANAGESIEVE, "managesieve") \
    X(PH_CONFIG_PROTOCOL_HTTP, "http")
#define PH_CONFIG_CHOICES_listener_tls(X) \
    X(PH_CONFIG_TLS_NONE, "none")         \
    X(PH_CONFIG_TLS_STARTTLS, "starttls") \
    X(PH_CONFIG_TLS_IMPLICIT, "implicit")
#define PH_CONFIG_CHOICES_client_certificate(X)          \
    X(PH_CONFIG_CLIENT_CERTIFICATE_NONE, "none")         \
    X(PH_CONFIG_CLIENT_CERTIFICATE_OPTIONAL, "optional") \
    X(PH_CONFIG_CLIENT_CERTIFICATE_REQUIRED, "required")
#define PH_CONFIG_CHOICES_bare_newline(X) \
    X(PH_CONFIG_BARE_NEWLINE_REJECT, "reject") X(PH_CONFIG_BARE_NEWLINE_ACCEPT, "accept")
#define PH_CONFIG_CHOICES_outbound_mode(X) \
    X(PH_CONFIG_OUTBOUND_OFF, "off")       \
    X(PH_CONFIG_OUTBOUND_DIRECT, "direct") X(PH_CONFIG_OUTBOUND_RELAY, "relay")
#define PH_CONFIG_CHOICES_dnssec(X) \
    X(PH_CONFIG_DNSSEC_AUTO, "auto") X(PH_CONFIG_DNSSEC_REQUIRE, "require") X(PH_CONFIG_DNSSEC_OFF, "off")
#define PH_CONFIG_CHOICES_tls_level(X)        \
    X(PH_CONFIG_TLS_LEVEL_NONE, "none")       \
    X(PH_CONFIG_TLS_LEVEL_MAY, "may")         \
    X(PH_CONFIG_TLS_LEVEL_ENCRYPT, "encrypt") \
    X(PH_CONFIG_TLS_LEVEL_VERIFY, "verify")
#define PH_CONFIG_CHOICES_milter_action(X)   \
    X(PH_CONFIG_MILTER_TEMPFAIL, "tempfail") \
    X(PH_CONFIG_MILTER_ACCEPT, "accept")     \
    X(PH_CONFIG_MILTER_REJECT, "reject")     \
    X(PH_CONFIG_MILTER_QUARANTINE, "quarantine")
#define PH_CONFIG_CHOICES_sender_action(X) \
    X(PH_CONFIG_SENDER_MARK, "mark")       \
    X(PH_CONFIG_SENDER_JUNK, "junk")       \
    X(PH_CONFIG_SENDER_DEFER, "defer")     \
    X(PH_CONFIG_SENDER_REJECT, "reject")
#define PH_CONFIG_CHOICES_ip_versions(X) \
    X(PH_CONFIG_IP_ALL, "all") X(PH_CONFIG_IP_V4, "ipv4") X(PH_CONFIG_IP_V6, "ipv6")
#define PH_CONFIG_CHOICES_quota_reply(X) \
    X(PH_CONFIG_QUOTA_TEMPORARY, "temporary") X(PH_CONFIG_QUOTA_PERMANENT, "permanent")
#define PH_CONFIG_CHOICES_separator(X) X(PH_CONFIG_SEPARATOR_DOT, ".") X(PH_CONFIG_SEPARATOR_SLASH, "/")
#define PH_CONFIG_CHOICES_page_bytes(X) \
    X(PH_CONFIG_PAGE_1024, "1024") X(PH_CONFIG_PAGE_2048, "2048") X(PH_CONFIG_PAGE_4096, "4096")
#define PH_CONFIG_CHOICES_store_engine(X) \
    X(PH_CONFIG_ENGINE_SQLITE, "sqlite") X(PH_CONFIG_ENGINE_CASSANDRA, "cassandra")
#define PH_CONFIG_CHOICES_content(X) X(PH_CONFIG_CONTENT_DATABASE, "database") X(PH_CONFIG_CONTENT_S3, "s3")
#define PH_CONFIG_CHOICES_jmap_push(X) \
    X(PH_CONFIG_PUSH_OFF, "off") X(PH_CONFIG_PUSH_PUBLIC, "public") X(PH_CONFIG_PUSH_ANY, "any")
#define PH_CONFIG_CHOICES_cassandra_profile(X) \
    X(PH_CONFIG_PROFILE_LWT, "lwt")            \
    X(PH_CONFIG_PROFILE_LWT_FREE, "lwt-free")  \
    X(PH_CONFIG_PROFILE_DEFERRED, "deferred")
#define PH_CONFIG_CHOICES_sts_mode(X) \
    X(PH_CONFIG_STS_TESTING, "testing") X(PH_CONFIG_STS_ENFORCE, "enforce") X(PH_CONFIG_STS_NONE, "none")
#define PH_CONFIG_CHOICES_tls_version(X) X(PH_CONFIG_TLS_1_2, "1.2") X(PH_CONFIG_TLS_1_3, "1.3")
#define PH_CONFIG_CHOICES_ocsp(X) \
    X(PH_CONFIG_OCSP_OFF, "off")  \
    X(PH_CONFIG_OCSP_SOFT_FAIL, "soft-fail") X(PH_CONFIG_OCSP_HARD_FAIL, "hard-fail")
#define PH_CONFIG_CHOICES_key_type(X) \
    X(PH_CONFIG_KEY_ECDSA, "ecdsa") X(PH_CONFIG_KEY_RSA, "rsa") X(PH_CONFIG_KEY_BOTH, "both")
#define PH_CONFIG_CHOICES_seccomp(X)        \
    X(PH_CONFIG_SECCOMP_ENFORCE, "enforce") \
    X(PH_CONFIG_SECCOMP_KILL, "kill")       \
    X(PH_CONFIG_SECCOMP_LOG, "log")         \
    X(PH_CONFIG_SECCOMP_OFF, "off")
/* Every set of choices; a new one is named here too. */
#define PH_CONFIG_CHOICE_SETS(SET) \
    SET(log_format)                \
    SET(log_level)                 \
    SET(protocol)                  \
    SET(listener_tls)              \
    SET(client_certificate)        \
    SET(ocsp)                      \
    SET(key_type)                  \
    SET(tls_version)               \
    SET(sts_mode)                  \
    SET(bare_newline)              \
    SET(outbound_mode)             \
    SET(dnssec)                    \
    SET(tls_level)                 \
    SET(milter_action)             \
    SET(sender_action)             \
    SET(ip_versions)               \
    SET(page_bytes)                \
    SET(separator)                 \
    SET(seccomp) SET(store_engine) SET(content) SET(cassandra_profile) SET(jmap_push) SET(quota_reply)

#define PH_CONFIG_ENUM_NAME(name, text) name,
#define PH_CONFIG_ENUM(set) enum ph_config_##set{PH_CONFIG_CHOICES_##set(PH_CONFIG_ENUM_NAME)};
PH_CONFIG_CHOICE_SETS(PH_CONFIG_ENUM)
#undef PH_CONFIG_ENUM
#undef PH_CONFIG_ENUM_NAME

#define PH_CONFIG_BEGIN(section, doc) struct ph_config_##section {
#define PH_CONFIG_END(section) \
    }                          \
    ;
#define PH_CONFIG_NUMBER(section, key, fallback, min, max, unit, reload, doc) unsigned key;
#define PH_CONFIG_OCTETS(section, key, fallback, min, max, reload, doc) uint64_t key;
#define PH_CONFIG_SWITCH(section, key, fallback, reload, doc) bool key;
#define PH_CONFIG_CHOICE(section, key, choices, fallback, reload, doc) enum ph_config_##choices key;
#define PH_CONFIG_TEXT(section, key, kind, fallback, reload, doc) char *key;
#define PH_CONFIG_TEXTS(section, key, kind, fallback, reload, doc) \
    char **key;                                                    \
    unsigned key##_count;
#define PH_CONFIG_INSIDE(section, key, inner) struct ph_config_##inner key;
#define PH_CONFIG_SEVERAL(section, key, inner, reload, doc) \
    struct ph_config_##inner *key;                          \
    unsigned key##_count;
#include "app/config/config.def"

/* One value as text, by its path ("listeners.0.address"): for comparing two configurations and for showing one. */
struct ph_config_setting {
    char *path;
    char *value;
    bool is_live; /* a reload takes it over */
};

struct ph_master_key;

struct ph_config {
    const struct ph_config_root *root;
    struct ph_config_setting *settings; /* in the order of the table */
    size_t setting_count;
    struct ph_config_setting *paths; /* those that name a file or directory; one for each item of a list */
    size_t path_count;
    char *file;       /* that it was loaded from */
    char **overrides; /* that were applied to the file */
    size_t override_count;
    struct ph_master_key *master_key; /* set by ph_config_read_keys; NULL: none is configured */
    struct ph_master_key *side_key;   /* for side stores (app/cli/side_store.h); NULL: master_key */
    bool is_side_store;               /* an existing store need not be encrypted, even if there is a key */
    bool is_upgrading;                /* opens a store whose upgrade is unfinished (upgrade/upgrade.h) */
};

/* Where a configuration comes from; all borrowed. */
struct ph_config_source {
    const char *path;
    const char *const *overrides; /* "key=value", key a dotted path, "listeners.0.address" */
    size_t override_count;
    struct ph_bytes text; /* unless its ptr is NULL, it is loaded in place of the file's content */
};

enum { PH_CONFIG_PROBLEMS_MAX = 65536 };

/* PH_EINVALID: PROBLEMS has a line for each thing that is wrong, `FILE:LINE: KEY: expected ..., found ...`.
 * PH_ENOTFOUND, PH_EDENIED, PH_EUNAVAILABLE: the file cannot be read, which ERR says. */
int ph_config_load(const struct ph_config_source *source, struct ph_config **out_config,
                   struct ph_buf *problems, struct ph_error *err) PH_MUST_USE;
void ph_config_free(struct ph_config **config);

/* Reads store.encryption_key_file, and SIDE_PATH unless it is NULL. A process does this before it gives up privileges or enters
 * its sandbox. A key that cannot be read fails only when it is needed (store/key/master_key.h). */
void ph_config_read_keys(struct ph_config *config, const char *side_path);

/* Calls EACH for every setting of NOW that WAS did not have so, or the other way round: VALUE NULL is "not there". */
void ph_config_compare(const struct ph_config *was, const struct ph_config *now,
                       void (*each)(const struct ph_config_setting *setting, void *ctx), void *ctx);
/* Copies into TO the value of every key that a reload applies. TO then borrows texts and lists from FROM. */
void ph_config_copy_live(struct ph_config_root *to, const struct ph_config_root *from);

#endif
