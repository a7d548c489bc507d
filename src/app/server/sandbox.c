/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "app/config/client_setup.h"
#include "app/config/sender_auth.h"
#include "app/config/sendmail_paths.h"
#include "app/config/tls_settings.h"
#include "app/server/milters.h"
#include "app/server/sandbox_ports.h"
#include "app/server/sandbox_resolver.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "mime/charset.h"
#include "net/ports.h"

/* ---- Who we are ---- */

/* The calling thread's; libc has no function for it. */
static int get_capabilities(struct __user_cap_data_struct sets[2])
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    return (int)syscall(SYS_capget, &header, sets);
}

static void set_capabilities(uint32_t effective, uint32_t permitted)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    const struct __user_cap_data_struct sets[2] = {{.effective = effective, .permitted = permitted}};
    /* Giving up is always allowed, unless a filter around us forbids the call: then they are of no use either. */
    (void)syscall(SYS_capset, &header, sets);
}

static const uint32_t to_bind = UINT32_C(1) << CAP_NET_BIND_SERVICE;

int ph_privileges_find(const struct ph_config *config, struct ph_privileges *out, struct ph_error *err)
{
    *out = (struct ph_privileges){0};
    const char *user = config->root->user;
    const char *group = config->root->group;
    if (geteuid() != 0) {
        struct __user_cap_data_struct sets[2] = {0};
        out->has_to_bind = get_capabilities(sets) == 0 && (sets[0].permitted & to_bind) != 0;
        return PH_OK;
    }
    if (user[0] == '\0') {
        return PH_OK;
    }
    char space[4096];
    struct passwd entry;
    struct passwd *found = NULL;
    if (getpwnam_r(user, &entry, space, sizeof space, &found) != 0 || found == NULL) {
        return ph_fail(err, PH_EINVALID, "user: no such system user \"%.100s\"", user);
    }
    *out = (struct ph_privileges){.has_user = entry.pw_uid != 0, .uid = entry.pw_uid, .gid = entry.pw_gid};
    struct group group_entry;
    struct group *group_found = NULL;
    if (group[0] != '\0') {
        if (getgrnam_r(group, &group_entry, space, sizeof space, &group_found) != 0 || group_found == NULL) {
            return ph_fail(err, PH_EINVALID, "group: no such system group \"%.100s\"", group);
        }
        out->gid = group_entry.gr_gid;
    }
    return PH_OK;
}

static int take_data_dir(const struct ph_privileges *privileges, const char *path, struct ph_error *err)
{
    struct stat info;
    if (mkdir(path, 0700) == 0) {
        if (chown(path, privileges->uid, privileges->gid) != 0) {
            return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", path);
        }
    } else if (errno == EEXIST && stat(path, &info) == 0 && info.st_uid != privileges->uid) {
        return ph_fail(
            err, PH_EDENIED,
            "%.120s belongs to uid %u, but the server runs as uid %u: chown -R it, or change `user`", path,
            (unsigned)info.st_uid, (unsigned)privileges->uid);
    }
    return PH_OK; /* what else is wrong, opening it will say */
}

int ph_privileges_lower(const struct ph_privileges *privileges, const struct ph_config *config,
                        struct ph_error *err)
{
    if (privileges->has_to_bind) {
        (void)prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);
        set_capabilities(0, to_bind);
    }
    if (!privileges->has_user) {
        return PH_OK;
    }
    int result = take_data_dir(privileges, config->root->data_dir, err);
    if (result != PH_OK) {
        return result;
    }
    if (setgroups(0, NULL) != 0 || setresgid(privileges->gid, privileges->gid, privileges->gid) != 0 ||
        setresuid(privileges->uid, privileges->uid, 0) != 0) {
        return ph_fail_errno(err, PH_EDENIED, errno, "cannot switch to uid %u", (unsigned)privileges->uid);
    }
    return PH_OK;
}

/* On 32-bit x86 and ARM the call with the plain name takes 16-bit user ids. */
#ifdef SYS_setresuid32
enum { SETRESUID = SYS_setresuid32 };
#else
enum { SETRESUID = SYS_setresuid };
#endif

/* The system call itself reaches the calling thread alone; libc's function would take along those that write files. */
static void set_effective(const struct ph_privileges *privileges, uid_t uid)
{
    if (privileges->has_user && syscall(SETRESUID, (uid_t)-1, uid, (uid_t)-1) != 0 && uid != 0) {
        abort(); /* root that cannot be left is no state to go on in */
    }
}

void ph_privileges_raise(const struct ph_privileges *privileges)
{
    set_effective(privileges, 0);
    if (privileges->has_to_bind) {
        set_capabilities(to_bind, to_bind);
    }
}

void ph_privileges_lower_again(const struct ph_privileges *privileges)
{
    set_effective(privileges, privileges->uid);
    if (privileges->has_to_bind) {
        set_capabilities(0, to_bind);
    }
}

int ph_privileges_drop(const struct ph_privileges *privileges, struct ph_error *err)
{
    if (privileges->has_to_bind) {
        set_capabilities(0, 0);
    }
    if (!privileges->has_user) {
        return PH_OK;
    }
    uid_t uid = privileges->uid;
    if (setresuid(uid, uid, uid) != 0) {
        return ph_fail_errno(err, PH_EDENIED, errno, "cannot switch permanently to uid %u", (unsigned)uid);
    }
    uid_t real = 0;
    uid_t effective = 0;
    uid_t saved = 0;
    if (getresuid(&real, &effective, &saved) != 0 || real != uid || effective != uid || saved != uid ||
        setresuid((uid_t)-1, 0, (uid_t)-1) == 0 || setgroups(0, NULL) == 0) {
        return ph_fail(err, PH_EBUG, "root privileges could be regained after they were dropped");
    }
    return PH_OK;
}

int ph_privileges_renounce(const struct ph_privileges *privileges, struct ph_error *err)
{
    const gid_t gid = privileges->gid;
    if (privileges->has_user && (setgroups(0, NULL) != 0 || setresgid(gid, gid, gid) != 0)) {
        return ph_fail_errno(err, PH_EDENIED, errno, "cannot switch to gid %u", (unsigned)gid);
    }
    const int result = ph_privileges_drop(privileges, err);
    if (result == PH_OK &&
        (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0)) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "prctl");
    }
    return result;
}

/* ---- What we reach ---- */

#if defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer) || __has_feature(memory_sanitizer)
#define HAS_SANITIZER 1
#endif
#endif
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define HAS_SANITIZER 1
#endif

bool ph_sandbox_is_possible(void)
{
#ifdef HAS_SANITIZER
    return false;
#else
    return true;
#endif
}

enum { PATHS_MAX = 4096 };

struct path_list {
    char **paths;
    size_t count;
};

static void add(struct path_list *list, const char *path)
{
    list->paths = ph_realloc(list->paths, (list->count + 1) * sizeof list->paths[0]);
    list->paths[list->count++] = ph_strdup(path);
}

/* "." for a name without directory: relative to where the command was given. */
static void add_directory_of(struct path_list *list, const char *path)
{
    const char *slash = strrchr(path, '/');
    char *directory = slash == NULL   ? ph_strdup(".")
                      : slash == path ? ph_strdup("/")
                                      : ph_bytes_dup(ph_bytes_of(path, (size_t)(slash - path)));
    add(list, directory);
    free(directory);
}

/* The directory, so that a file that replaces this one can be read too; and where links lead, as those of ACME
 * clients. */
static void add_file(struct path_list *list, const char *path)
{
    add_directory_of(list, path);
    char *real = realpath(path, NULL);
    if (real != NULL && strcmp(real, path) != 0) {
        add_directory_of(list, real);
    }
    free(real);
}

/* Allows the directory of PATH, or PATH alone where that directory is / or /etc. */
static void add_narrowly(struct path_list *list, const char *path)
{
    add_directory_of(list, path);
    char **last = &list->paths[list->count - 1];
    char *directory = realpath(*last, NULL);
    if (directory != NULL && (strcmp(directory, "/") == 0 || strcmp(directory, "/etc") == 0)) {
        free(*last);
        *last = ph_strdup(path);
    }
    free(directory);
}

/* Allows the file that PATH resolves to, and its replacements unless it is directly in / or /etc. */
static void add_target(struct path_list *list, const char *path)
{
    char *real = realpath(path, NULL);
    if (real != NULL) {
        add_narrowly(list, real);
    }
    free(real);
}

static void free_list(struct path_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free(list->paths[i]);
    }
    free(list->paths);
}

static bool is_cassandra(const struct ph_config *config)
{
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

static bool sends_mail(const struct ph_config *config)
{
    return config->root->outbound.mode != PH_CONFIG_OUTBOUND_OFF;
}

bool ph_sandbox_may_connect(const struct ph_config *config)
{
    return is_cassandra(config) || ph_config_has_acme(config->root) || config->root->ldap.urls_count > 0 ||
           ph_server_milters_connect(config->root) || sends_mail(config) ||
           config->root->oidc.issuer[0] != '\0' || ph_config_checks_senders(config->root) ||
           ph_config_has_client_ocsp(config->root) || config->root->jmap.push != PH_CONFIG_PUSH_OFF ||
           config->root->mirror.primary[0] != '\0' || config->root->dns.resolvers_count > 0;
}

bool ph_sandbox_blocks_network(const struct ph_config *config)
{
    const struct ph_config_sandbox *sandbox = &config->root->sandbox;
    return !ph_sandbox_may_connect(config) &&
           (sandbox->landlock || sandbox->seccomp != PH_CONFIG_SECCOMP_OFF);
}

/* Allows a file that the configuration names; an empty PATH means none. */
static void add_configured(struct path_list *list, const char *path)
{
    if (path[0] != '\0') {
        add_narrowly(list, path);
        add_target(list, path);
    }
}

/* Allows the files for sending mail: relay credentials, CAs and the DNSSEC trust anchors. */
static void add_outbound(struct path_list *readable, const struct ph_config_root *root)
{
    add_configured(readable, root->outbound.relay_credentials_file);
    add_configured(readable, root->outbound.relay_tls_certificate_file);
    add_configured(readable, root->outbound.relay_tls_key_file);
    add_configured(readable, root->outbound.relay_tls_ca_file);
    for (unsigned i = 0; i < root->outbound.routes_count; i++) {
        add_configured(readable, root->outbound.routes[i].relay_credentials_file);
        add_configured(readable, root->outbound.routes[i].relay_tls_certificate_file);
        add_configured(readable, root->outbound.routes[i].relay_tls_key_file);
        add_configured(readable, root->outbound.routes[i].relay_tls_ca_file);
        add_configured(readable, root->outbound.routes[i].relay_tls_crl_file);
    }
    add_configured(readable, root->outbound.ca_file);
    add_configured(readable, root->dns.trust_anchor_file);
}

/* Allows what outgoing connections need: name resolution, trusted CAs and credentials. */
static void add_remote(struct path_list *readable, const struct ph_config_root *root)
{
    const struct ph_config_cassandra *config = &root->cassandra;
    const struct ph_config_s3 *s3 = &root->s3;
    static const char *const of_system[] = {
        "/etc/hosts",        "/etc/host.conf",       "/etc/gai.conf",     "/etc/ssl/certs",
        "/etc/ssl/cert.pem", "/etc/ca-certificates", "/etc/pki/ca-trust", "/etc/pki/tls/certs",
    };
    const char *const files[] = {config->password_file,
                                 config->tls_ca_file,
                                 config->tls_certificate_file,
                                 config->tls_key_file,
                                 s3->key_file,
                                 s3->tls_ca_file,
                                 root->acme.ca_file,
                                 root->acme.eab_hmac_key_file,
                                 root->jmap.push_ca_file,
                                 root->ldap.ca_file,
                                 root->ldap.bind_password_file,
                                 root->rspamd.password_file,
                                 root->oidc.client_secret_file,
                                 root->oidc.sign_in_secret_file,
                                 root->oidc.tls_ca_file,
                                 root->history.token_file,
                                 root->history.tls_ca_file,
                                 root->mirror.tls_certificate_file,
                                 root->mirror.tls_key_file,
                                 root->mirror.tls_ca_file};
    add_target(readable, "/etc/resolv.conf");
    for (size_t i = 0; i < sizeof of_system / sizeof of_system[0]; i++) {
        add(readable, of_system[i]); /* a link is followed */
    }
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        add_configured(readable, files[i]);
    }
}

static void add_sieve(struct path_list *readable, const struct ph_config_sieve *sieve)
{
    for (unsigned i = 0; i < sieve->before_count; i++) {
        add_configured(readable, sieve->before[i]);
    }
    for (unsigned i = 0; i < sieve->after_count; i++) {
        add_configured(readable, sieve->after[i]);
    }
    if (sieve->global_directory[0] != '\0') {
        add(readable, sieve->global_directory);
    }
}

static int restrict_paths(const struct ph_config *config, const char *config_path, const char *spool_path,
                          int *out_version, struct ph_error *err)
{
    /* Of the system: time zones, settings of OpenSSL, libraries that libc loads late, the number of processors. */
    static const char *const of_system[] = {
        "/etc/localtime",
        "/etc/ssl/openssl.cnf",
        "/etc/pki/tls/openssl.cnf",
        "/etc/crypto-policies",
        "/usr/share/crypto-policies",
        "/etc/ld.so.cache",
        "/etc/nsswitch.conf",
        "/etc/passwd",
        "/etc/group",
        "/usr/lib",
        "/usr/share/zoneinfo",
        "/lib",
        "/lib64",
        "/dev/null",
        "/dev/urandom",
        "/sys/devices/system/cpu",
    };
    const struct ph_config_root *root = config->root;
    struct path_list writable = {0};
    struct path_list readable = {0};
    struct path_list sockets = {0};
    add(&writable, root->data_dir);
    if (spool_path != NULL) {
        add(&writable, spool_path);
    }
    if (root->mirror.backup_directory[0] != '\0') {
        /* Landlock binds to what exists. The first backup reports a failure. */
        (void)mkdir(root->mirror.backup_directory, 0700);
        add(&writable, root->mirror.backup_directory);
    }
    for (unsigned i = 0; i < root->sandbox.directories_count; i++) {
        add(&writable, root->sandbox.directories[i]);
    }
    for (size_t i = 0; i < sizeof of_system / sizeof of_system[0]; i++) {
        add(&readable, of_system[i]);
    }
    add_file(&readable, config_path);
    add_sieve(&readable, &root->sieve);
    add_configured(&readable, root->tls.ocsp_signers_file);
    for (unsigned i = 0; i < root->texts.catalogs_count; i++) {
        add_configured(&readable, root->texts.catalogs[i]);
    }
    for (unsigned i = 0; i < root->tls.certificates_count; i++) {
        add_file(&readable, root->tls.certificates[i].certificate);
        add_file(&readable, root->tls.certificates[i].key);
        if (root->tls.certificates[i].alt_key[0] != '\0') {
            add_file(&readable, root->tls.certificates[i].alt_certificate);
            add_file(&readable, root->tls.certificates[i].alt_key);
        }
    }
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const char *address = root->listeners[i].address;
        add_configured(&readable, root->listeners[i].client_ca_file);
        add_configured(&readable, root->listeners[i].client_crl_file);
        if (strncmp(address, "unix:", 5) == 0) {
            add_directory_of(&sockets, address + 5);
        }
    }
    if (ph_sendmail_socket_is_enabled(config)) {
        char *path = ph_sendmail_socket_path(root->sendmail.socket, config_path);
        add_directory_of(&sockets, path);
        free(path);
    }
    if (ph_sandbox_may_connect(config)) {
        add_remote(&readable, root);
        ph_resolver_snapshot();
    }
    if (sends_mail(config)) {
        add_outbound(&readable, root);
    } else if (ph_config_checks_senders(root)) {
        add_configured(&readable, root->dns.trust_anchor_file);
    }
    struct ph_sandbox_ports ports =
        ph_sandbox_may_connect(config) ? ph_sandbox_ports_of(root) : (struct ph_sandbox_ports){0};
    const struct ph_paths paths = {
        .writable = (const char *const *)writable.paths,
        .writable_count = writable.count,
        .readable = (const char *const *)readable.paths,
        .readable_count = readable.count,
        .socket_dirs = (const char *const *)sockets.paths,
        .socket_dir_count = sockets.count,
        .may_connect = ports.is_any,
        .ports = ports.list.items,
        .port_count = ports.list.count,
    };
    int result = ph_landlock_restrict(&paths, out_version, err);
    if (*out_version >= PH_LANDLOCK_WITH_PORTS && !ports.is_any && ports.list.count > 0) {
        ph_ports_note(ports.list.items, ports.list.count);
    }
    ph_array_fini(&ports.list);
    free_list(&writable);
    free_list(&readable);
    free_list(&sockets);
    return result;
}

int ph_sandbox_paths(const struct ph_config *config, const char *config_path, const char *spool_path,
                     int *out_version, struct ph_error *err)
{
    *out_version = 0;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "PR_SET_NO_NEW_PRIVS");
    }
    if (!ph_sandbox_is_possible() || !config->root->sandbox.landlock) {
        return PH_OK;
    }
    /* Landlock binds to what is there. One level, as opening it would make. */
    const char *data_dir = config->root->data_dir;
    if (mkdir(data_dir, 0700) != 0 && errno != EEXIST) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE, data_dir, "%.160s",
                            data_dir);
    }
    return restrict_paths(config, config_path, spool_path, out_version, err);
}

/* access() ignores Landlock. */
bool ph_sandbox_blocks(const char *path)
{
    if (path == NULL || access(path, R_OK) != 0) {
        return false;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_blocked = fd < 0 && errno == EACCES;
    if (fd >= 0) {
        close(fd);
    }
    return is_blocked;
}

int ph_sandbox_calls(const struct ph_config *config, struct ph_error *err)
{
    /* Behind the filter no code can be loaded any more: libc's converters are. Without one they would be loaded for each text. */
    ph_charset_keep_all();
    if (!ph_sandbox_is_possible()) {
        return PH_OK;
    }
    /* Secrets are in memory: no core file, no tracer but root's. Changing uids sets it too, so it comes last. */
    if (prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "PR_SET_DUMPABLE");
    }
    return ph_seccomp_restrict(config->root->sandbox.seccomp, ph_sandbox_may_connect(config), err);
}

void ph_sandbox_log(const struct ph_config *config, int landlock_version, const struct ph_log *log)
{
    static const char *const modes[] = {
        [PH_CONFIG_SECCOMP_ENFORCE] = "enforce",
        [PH_CONFIG_SECCOMP_KILL] = "kill",
        [PH_CONFIG_SECCOMP_LOG] = "log",
        [PH_CONFIG_SECCOMP_OFF] = "off",
    };
    const struct ph_config_sandbox *sandbox = &config->root->sandbox;
    bool is_possible = ph_sandbox_is_possible();
    bool is_lacking = is_possible && sandbox->landlock && landlock_version == 0;
    struct ph_log_line line;
    ph_log_begin(&line, log, is_lacking ? PH_LOG_WARNING : PH_LOG_INFO, "sandbox");
    ph_log_str(&line, "seccomp", is_possible ? modes[sandbox->seccomp] : "off");
    if (is_possible && landlock_version > 0) {
        ph_log_u64(&line, "landlock", (uint64_t)landlock_version);
    } else {
        ph_log_str(&line, "landlock", is_lacking ? "absent" : "off");
    }
    ph_log_u64(&line, "uid", (uint64_t)geteuid());
    if (!is_possible) {
        ph_log_str(&line, "reason", "built with a sanitizer");
    } else if (is_lacking) {
        ph_log_str(&line, "reason",
                   "this kernel has no Landlock: access to files outside the data directory is not "
                   "restricted");
    }
    ph_log_end(&line);
}
