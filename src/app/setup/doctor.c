/* SPDX-License-Identifier: Apache-2.0 */
#include "app/setup/doctor.h"

#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/dns/zone.h"
#include "app/server/sandbox.h"
#include "base/mem.h"

enum { TEXT_MAX = 1024 };

/* Those behind `schema` may open the store, and then are no longer root. */
static const struct {
    const char *name;
    ph_doctor_check *run;
} checks[] = {
    {"configuration", ph_doctor_config},
    {"certificates", ph_doctor_certificates},
    {"disk", ph_doctor_disk},
    {"clock", ph_doctor_clock},
    {"server", ph_doctor_server},
    {"ports", ph_doctor_ports},
    {"spool", ph_doctor_spool},
    {"schema", ph_doctor_schema},
    {"encryption", ph_doctor_encryption},
    {"cluster", ph_doctor_cluster},
    {"residency", ph_doctor_residency},
    {"mappings", ph_doctor_mappings},
    {"backup", ph_doctor_backup},
    {"problems", ph_doctor_problems},
    {"james", ph_doctor_james},
    {"ldap", ph_doctor_ldap},
    {"dns", ph_doctor_dns},
};

/* ---- What is said ---- */

static void say(struct ph_doctor *doctor, const char *state, const char *what, const char *why,
                const char *remedy)
{
    doctor->said++;
    if (doctor->list != NULL) {
        json_array_append_new(doctor->list,
                              json_pack("{s:s, s:s, s:o, s:o, s:o, s:s*}", "check", doctor->check, "state",
                                        state, "what", ph_zone_string(what), "why", ph_zone_string(why), "do",
                                        ph_zone_string(remedy), "domain", doctor->domain));
        return;
    }
    printf("%s: %s\n", doctor->check, what);
    if (why[0] != '\0') {
        printf("    %s\n", why);
    }
    if (remedy[0] != '\0') {
        printf("    -> %s\n", remedy);
    }
}

void ph_doctor_wrong(struct ph_doctor *doctor, const char *why, const char *remedy, const char *fmt, ...)
{
    char what[TEXT_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(what, sizeof what, fmt, args);
    va_end(args);
    doctor->wrong++;
    say(doctor, "wrong", what, why, remedy);
}

void ph_doctor_note(struct ph_doctor *doctor, const char *fmt, ...)
{
    char what[TEXT_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(what, sizeof what, fmt, args);
    va_end(args);
    say(doctor, "note", what, "", "");
}

void ph_doctor_advise(struct ph_doctor *doctor, const char *why, const char *remedy, const char *what)
{
    say(doctor, "note", what, why, remedy);
}

/* ---- Who serves ---- */

void ph_doctor_find_user(const struct ph_doctor *doctor, struct ph_doctor_user *out_user)
{
    struct ph_privileges privileges;
    struct stat info;
    *out_user = (struct ph_doctor_user){.uid = geteuid(), .gid = getegid()};
    if (geteuid() == 0 && ph_privileges_find(doctor->config, &privileges, NULL) == PH_OK &&
        privileges.has_user) {
        out_user->uid = privileges.uid;
        out_user->gid = privileges.gid;
    } else if (geteuid() == 0 && stat(doctor->config->root->data_dir, &info) == 0) {
        out_user->uid = info.st_uid;
        out_user->gid = info.st_gid;
    }
    const struct passwd *entry = getpwuid(out_user->uid);
    snprintf(out_user->name, sizeof out_user->name, "%s", entry == NULL ? "" : entry->pw_name);
}

bool ph_doctor_can_read(const struct ph_doctor_user *user, const char *path)
{
    if (geteuid() != 0 || user->uid == 0) {
        return access(path, R_OK) == 0;
    }
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        bool is_user =
            (user->name[0] == '\0' ? setgroups(0, NULL) : initgroups(user->name, user->gid)) == 0 &&
            setgid(user->gid) == 0 && setuid(user->uid) == 0;
        _exit(is_user && access(path, R_OK) == 0 ? 0 : 1);
    }
    int status = 0;
    return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* ---- The command ---- */

/* False: nothing else can be looked at. */
static bool load(struct ph_doctor *doctor, struct ph_config **out_config)
{
    static const char why[] =
        "The server will not start with this configuration, and a reload keeps the old one.";
    const struct ph_config_source source = {
        .path = ph_cli_config_path(doctor->call),
        .overrides = doctor->call->overrides,
        .override_count = doctor->call->override_count,
    };
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_error err = {0};
    int result = ph_config_load(&source, out_config, &problems, &err);
    struct ph_bytes rest = ph_buf_view(&problems);
    if (result != PH_OK && rest.len == 0) {
        ph_doctor_wrong(doctor, why, "run posthouse init to create a configuration", "%s", err.text);
    }
    while (result != PH_OK && rest.len > 0) {
        size_t end = ph_bytes_find(rest, '\n');
        ph_doctor_wrong(doctor, why, "correct that line, then run posthouse check-config", "%.*s", (int)end,
                        (const char *)rest.ptr);
        rest = ph_bytes_from(rest, end + 1);
    }
    ph_buf_fini(&problems);
    return result == PH_OK;
}

static void end_check(struct ph_doctor *doctor)
{
    if (doctor->said == 0 && !doctor->is_irrelevant) {
        json_array_append_new(doctor->passed, json_string(doctor->check));
        if (doctor->list == NULL) {
            printf("%s: ok\n", doctor->check);
        }
    }
    fflush(stdout);
}

static int run_checks(struct ph_doctor *doctor, struct ph_error *err)
{
    if (doctor->call->word_count > 0) {
        doctor->check = "dns";
        const int result = ph_doctor_domain(doctor, doctor->call->words[0], err);
        doctor->is_irrelevant = result != PH_OK;
        end_check(doctor);
        return result;
    }
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        doctor->check = checks[i].name;
        doctor->said = 0;
        doctor->is_irrelevant = false;
        checks[i].run(doctor);
        end_check(doctor);
    }
    return PH_OK;
}

static void print_end(const struct ph_doctor *doctor)
{
    if (ph_cli_has(doctor->call, PH_CLI_JSON)) {
        json_dumpf(doctor->list, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
        return;
    }
    if (doctor->list != NULL) {
        ph_doctor_print_summary(doctor, stdout);
    }
    if (doctor->wrong == 0) {
        printf("\nNo problems found.\n");
    } else {
        printf("\nProblems found: %u.\n", doctor->wrong);
    }
}

int ph_cli_doctor(const struct ph_cli_call *call)
{
    struct ph_doctor doctor = {
        .call = call,
        .check = checks[0].name,
        .list = ph_cli_has(call, PH_CLI_JSON) || isatty(STDOUT_FILENO) != 0 ? json_array() : NULL,
        .passed = json_array(),
    };
    struct ph_config *config = NULL;
    struct ph_error err = {0};
    int result = PH_OK;
    (void)signal(SIGPIPE, SIG_IGN); /* a server that ends a connection is a finding */
    if (load(&doctor, &config)) {
        ph_config_read_keys(config, NULL);
        doctor.config = config;
        result = run_checks(&doctor, &err);
    }
    if (result == PH_OK) {
        print_end(&doctor);
    }
    json_decref(doctor.list);
    json_decref(doctor.passed);
    ph_config_free(&config);
    if (result != PH_OK) {
        return ph_cli_report(call, &err);
    }
    return doctor.wrong == 0 ? EX_OK : EX_DATAERR;
}
