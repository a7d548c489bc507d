/* SPDX-License-Identifier: Apache-2.0 */
/* Each language is merged with those that it falls back on when it is loaded, so a text takes one lookup. */
#include "delivery/language/catalog.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/embedded_file.h"
#include "base/mem.h"
#include "base/text/small_file.h"

extern const struct ph_embedded_file ph_catalog_files[];
extern const size_t ph_catalog_file_count;

enum { FILE_BYTES_MAX = 1024 * 1024, TEXT_BYTES_MAX = 16384, SUBTAG_MAX = 8, QUOTED_MAX = 60 };

static const char SUFFIX[] = ".json";
static const char NAME_KEY[] = "_language";

struct ph_catalogs {
    const char *site_name;
    const char *help_desk;
    bool has_own; /* the operator has added a catalog */
    struct ph_error warning;
    pthread_mutex_t lock; /* for making the next two */
    json_t *entries;      /* by tag: the built-in texts, and the operator's over them */
    json_t *merged;       /* by tag: all texts */
};

/* ---- Tags and placeholders ---- */

bool ph_language_tag(struct ph_bytes text, char out_tag[PH_LANGUAGE_TAG_MAX])
{
    size_t start = 0;
    if (text.len >= PH_LANGUAGE_TAG_MAX) {
        return false;
    }
    for (size_t i = 0; i <= text.len; i++) {
        const char c = i == text.len || text.ptr[i] == '_' ? '-' : ph_ascii_lower((char)text.ptr[i]);
        if (c == '-' ? i - start < 2 || i - start > (start == 0 ? 3 : SUBTAG_MAX)
                     : (c < 'a' || c > 'z') && (start == 0 || !ph_ascii_is_digit((uint8_t)c))) {
            return false;
        }
        start = c == '-' ? i + 1 : start;
        out_tag[i] = c;
    }
    out_tag[text.len] = '\0';
    return true;
}

/* Finds the first placeholder in TEXT. Returns where it starts, or NULL. */
static const char *find_placeholder(const char *text, struct ph_bytes *out_name, const char **out_end)
{
    const char *start = strstr(text, "{{");
    const char *end = start == NULL ? NULL : strstr(start, "}}");
    if (end == NULL) {
        return NULL;
    }
    *out_name = ph_bytes_trim(ph_bytes_of(start + 2, (size_t)(end - start) - 2));
    *out_end = end + 2;
    return start;
}

static bool has_placeholder(const char *text, struct ph_bytes wanted)
{
    struct ph_bytes name;
    while (find_placeholder(text, &name, &text) != NULL) {
        if (ph_bytes_eq(name, wanted)) {
            return true;
        }
    }
    return false;
}

/* ---- Loading ---- */

static json_t *entries_of(struct ph_catalogs *catalogs, const char *tag)
{
    if (json_object_get(catalogs->entries, tag) == NULL) {
        json_object_set_new(catalogs->entries, tag, json_pack("{s:s}", NAME_KEY, tag));
    }
    return json_object_get(catalogs->entries, tag);
}

static bool tag_of_path(const char *path, char out_tag[PH_LANGUAGE_TAG_MAX])
{
    const char *slash = strrchr(path, '/');
    const struct ph_bytes name = ph_bytes_str(slash == NULL ? path : slash + 1);
    const size_t len = name.len < sizeof SUFFIX ? 0 : name.len - (sizeof SUFFIX - 1);
    return ph_bytes_ieq(ph_bytes_from(name, len), ph_bytes_str(SUFFIX)) &&
           ph_language_tag(ph_bytes_first(name, len), out_tag);
}

static void load_built_in(struct ph_catalogs *catalogs)
{
    if (catalogs->entries != NULL) {
        return;
    }
    catalogs->entries = json_object();
    for (size_t i = 0; i < ph_catalog_file_count; i++) {
        const struct ph_embedded_file *file = &ph_catalog_files[i];
        char tag[PH_LANGUAGE_TAG_MAX];
        if (tag_of_path(file->name, tag)) {
            json_object_update_new(entries_of(catalogs, tag),
                                   json_loadb((const char *)file->octets, file->len, 0, NULL));
        }
    }
}

/* A plural form has the key of the text, an underscore and a category such as "few". */
static bool is_used(const json_t *english, const char *key)
{
    const char *category = strrchr(key, '_');
    return key[0] == '_' || json_object_get(english, key) != NULL ||
           (category != NULL && json_object_getn(english, key, (size_t)(category - key)) != NULL);
}

static int check_entry(const char *path, const char *key, const json_t *value, struct ph_error *err)
{
    const char *rest = json_string_value(value);
    struct ph_bytes name;
    if (rest == NULL || strlen(rest) > TEXT_BYTES_MAX) {
        return ph_fail(err, PH_EINVALID, "%.120s: \"%.*s\": expected a string of at most %d bytes", path,
                       QUOTED_MAX, key, TEXT_BYTES_MAX);
    }
    while (find_placeholder(rest, &name, &rest) != NULL) {
        if (!has_placeholder(key, name)) {
            return ph_fail(err, PH_EINVALID, "%.120s: \"%.*s\" has no placeholder {{%.*s}}", path, QUOTED_MAX,
                           key, (int)ph_bytes_first(name, QUOTED_MAX).len,
                           name.len == 0 ? "" : (const char *)name.ptr);
        }
    }
    return PH_OK;
}

/* An unknown key is no error, so that a catalog still loads after a release has changed an English text. Translation tools export an
 * empty string for a text that is not translated yet. */
static int add_entries(struct ph_catalogs *catalogs, const char *path, const char *tag, json_t *given,
                       struct ph_error *err)
{
    const char *key = NULL;
    json_t *value = NULL;
    json_t *entries = entries_of(catalogs, tag);
    json_object_foreach(given, key, value)
    {
        const int result = check_entry(path, key, value, err);
        if (result != PH_OK) {
            return result;
        }
        if (!is_used(entries_of(catalogs, "en"), key)) {
            if (catalogs->warning.code == PH_OK) {
                (void)ph_fail(&catalogs->warning, PH_EINVALID, "%.120s: the server has no text \"%.*s\"",
                              path, QUOTED_MAX, key);
            }
        } else if (json_string_length(value) > 0) {
            json_object_set(entries, key, value);
        }
    }
    return PH_OK;
}

int ph_catalogs_add(struct ph_catalogs *catalogs, const char *path, struct ph_bytes content,
                    struct ph_error *err)
{
    char tag[PH_LANGUAGE_TAG_MAX];
    json_error_t cause;
    if (!tag_of_path(path, tag)) {
        return ph_fail(err, PH_EINVALID,
                       "%.160s: expected a file named after its language, such as de.json or pt-BR.json",
                       path);
    }
    json_t *given = json_loadb(content.len == 0 ? "" : (const char *)content.ptr, content.len,
                               JSON_REJECT_DUPLICATES, &cause);
    load_built_in(catalogs);
    catalogs->has_own = true;
    const int result =
        given == NULL            ? ph_fail(err, PH_EINVALID, "%.120s:%d: %s", path, cause.line, cause.text)
        : !json_is_object(given) ? ph_fail(err, PH_EINVALID, "%.160s: expected a JSON object", path)
                                 : add_entries(catalogs, path, tag, given, err);
    json_decref(given);
    return result;
}

int ph_catalogs_new(const struct ph_catalogs_options *options, struct ph_catalogs **out_catalogs,
                    struct ph_error *err)
{
    struct ph_catalogs *catalogs = ph_zalloc(sizeof *catalogs);
    int result = PH_OK;
    catalogs->site_name = ph_bytes_str(options->site_name).len > 0 ? options->site_name : NULL;
    catalogs->help_desk = ph_bytes_str(options->help_desk).len > 0 ? options->help_desk : NULL;
    pthread_mutex_init(&catalogs->lock, NULL);
    for (unsigned i = 0; result == PH_OK && i < options->path_count; i++) {
        const struct ph_small_file file = {options->paths[i], "texts.catalogs", FILE_BYTES_MAX,
                                           .unreadable = PH_EINVALID};
        struct ph_buf content;
        result = ph_small_file_read(&file, &content, err);
        result = result == PH_OK ? ph_catalogs_add(catalogs, file.path, ph_buf_view(&content), err) : result;
        ph_buf_fini(&content);
    }
    if (result != PH_OK) {
        ph_catalogs_free(&catalogs);
    }
    *out_catalogs = catalogs;
    return result;
}

void ph_catalogs_free(struct ph_catalogs **catalogs)
{
    if (*catalogs != NULL) {
        json_decref((*catalogs)->entries);
        json_decref((*catalogs)->merged);
        pthread_mutex_destroy(&(*catalogs)->lock);
        free(*catalogs);
        *catalogs = NULL;
    }
}

const char *ph_catalogs_warning(const struct ph_catalogs *catalogs)
{
    return catalogs->warning.code == PH_OK ? NULL : catalogs->warning.text;
}

/* ---- Choosing ---- */

static json_t *merged(struct ph_catalogs *catalogs)
{
    const char *tag = NULL;
    json_t *entries = NULL;
    pthread_mutex_lock(&catalogs->lock);
    if (catalogs->merged == NULL) {
        load_built_in(catalogs);
        catalogs->merged = json_object();
        json_object_foreach(catalogs->entries, tag, entries)
        {
            json_t *texts = json_copy(json_object_get(catalogs->entries, "en"));
            json_object_update(texts, json_object_getn(catalogs->entries, tag, strcspn(tag, "-")));
            json_object_update(texts, entries);
            json_object_set_new(catalogs->merged, tag, texts);
        }
    }
    pthread_mutex_unlock(&catalogs->lock);
    return catalogs->merged;
}

bool ph_catalogs_find(struct ph_catalogs *catalogs, struct ph_bytes tag, struct ph_wording *out_wording)
{
    char wanted[PH_LANGUAGE_TAG_MAX];
    const bool is_tag = ph_language_tag(tag, wanted);
    *out_wording = (struct ph_wording){.site_name = catalogs->site_name, .help_desk = catalogs->help_desk};
    if (!is_tag && !catalogs->has_own) {
        return false;
    }
    json_t *all = merged(catalogs);
    void *found = is_tag ? json_object_iter_at(all, wanted) : NULL;
    for (char *last; is_tag && found == NULL && (last = strrchr(wanted, '-')) != NULL;) {
        *last = '\0';
        found = json_object_iter_at(all, wanted);
    }
    void *chosen = found != NULL ? found : json_object_iter_at(all, "en");
    out_wording->tag = json_object_iter_key(chosen);
    out_wording->texts = json_object_iter_value(chosen);
    return found != NULL;
}

json_t *ph_catalogs_names(struct ph_catalogs *catalogs)
{
    const char *tag = NULL;
    json_t *texts = NULL;
    json_t *all = merged(catalogs);
    json_t *names = json_object();
    json_object_foreach(all, tag, texts)
    {
        json_object_set(names, tag, json_object_get(texts, NAME_KEY));
    }
    return names;
}

/* ---- Texts ---- */

static const char *value_of(struct ph_bytes wanted, va_list pairs)
{
    for (const char *name; (name = va_arg(pairs, const char *)) != NULL;) {
        const char *value = va_arg(pairs, const char *);
        if (ph_bytes_eq(wanted, ph_bytes_str(name))) {
            return value;
        }
    }
    return "";
}

const char *ph_say(const struct ph_wording *wording, struct ph_arena *arena, const char *english, ...)
{
    const char *translated = json_string_value(json_object_get(wording->texts, english));
    const char *rest = translated != NULL ? translated : english;
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    struct ph_bytes name;
    for (const char *start, *end; (start = find_placeholder(rest, &name, &end)) != NULL; rest = end) {
        va_list pairs;
        ph_buf_append(&text, rest, (size_t)(start - rest));
        va_start(pairs, english);
        ph_buf_str(&text, value_of(name, pairs));
        va_end(pairs);
    }
    ph_buf_str(&text, rest);
    const char *said = ph_arena_strdup(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return said;
}

const char *ph_say_help_desk(const struct ph_wording *wording, struct ph_arena *arena)
{
    return wording->help_desk == NULL
               ? NULL
               : ph_say(wording, arena, PH_TEXT("If you need help, contact {{contact}}."), "contact",
                        wording->help_desk, NULL);
}
