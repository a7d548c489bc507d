/* SPDX-License-Identifier: Apache-2.0 */
/* RFC 8621 section 4.1.1: four of IMAP's flags are keywords that begin with "$"; keywords are in lower case. */
#include "jmap/email/email.h"

static const struct {
    const char *keyword;
    unsigned flag;
} flags_known[] = {
    {"$answered", PH_FLAG_ANSWERED},
    {"$draft", PH_FLAG_DRAFT},
    {"$flagged", PH_FLAG_FLAGGED},
    {"$seen", PH_FLAG_SEEN},
};

unsigned ph_jmap_keyword_flag(const char *keyword)
{
    for (size_t i = 0; i < sizeof flags_known / sizeof flags_known[0]; i++) {
        if (ph_bytes_ieq(ph_bytes_str(keyword), ph_bytes_str(flags_known[i].keyword))) {
            return flags_known[i].flag;
        }
    }
    return 0;
}

json_t *ph_jmap_keywords(unsigned flags, struct ph_bytes keywords)
{
    json_t *object = json_object();
    for (size_t i = 0; i < sizeof flags_known / sizeof flags_known[0]; i++) {
        if ((flags & flags_known[i].flag) != 0) {
            json_object_set_new(object, flags_known[i].keyword, json_true());
        }
    }
    for (struct ph_bytes word; (word = ph_bytes_next_word(&keywords)).len > 0;) {
        char lower[PH_JMAP_KEYWORD_BYTES_MAX + 1] = "";
        size_t len = word.len < PH_JMAP_KEYWORD_BYTES_MAX ? word.len : PH_JMAP_KEYWORD_BYTES_MAX;
        for (size_t i = 0; i < len; i++) {
            lower[i] = ph_ascii_lower((char)word.ptr[i]);
        }
        json_object_set_new(object, lower, json_true());
    }
    return object;
}

bool ph_jmap_is_keyword(const char *text)
{
    size_t len = strlen(text);
    for (size_t i = 0; i < len; i++) {
        if (text[i] <= ' ' || text[i] > '~' || strchr("(){]%*\"\\", text[i]) != NULL) {
            return false;
        }
    }
    return len > 0 && len <= PH_JMAP_KEYWORD_BYTES_MAX;
}

int ph_jmap_take_keywords(const json_t *value, struct ph_arena *arena, unsigned *out_flags,
                          struct ph_bytes *out_keywords)
{
    struct ph_buf words = PH_BUF((PH_JMAP_KEYWORD_BYTES_MAX + 1) * PH_JMAP_KEYWORDS_MAX);
    const char *name;
    json_t *is_set;
    *out_flags = 0;
    *out_keywords = (struct ph_bytes){NULL, 0};
    if (json_object_size(value) > PH_JMAP_KEYWORDS_MAX) {
        return PH_ELIMIT;
    }
    int result = value == NULL || json_is_object(value) ? PH_OK : PH_EINVALID;
    json_object_foreach((json_t *)(uintptr_t)value, name, is_set)
    {
        if (!ph_jmap_is_keyword(name) || !json_is_true(is_set)) {
            result = PH_EINVALID;
            break;
        }
        unsigned flag = ph_jmap_keyword_flag(name);
        *out_flags |= flag;
        if (flag == 0) {
            ph_buf_str(&words, words.len == 0 ? "" : " ");
            ph_buf_str(&words, name);
        }
    }
    *out_keywords = ph_arena_bytes(arena, ph_buf_view(&words));
    ph_buf_fini(&words);
    return result;
}

bool ph_jmap_has_keyword(unsigned flags, struct ph_bytes keywords, const char *keyword)
{
    unsigned flag = ph_jmap_keyword_flag(keyword);
    if (flag != 0) {
        return (flags & flag) != 0;
    }
    for (struct ph_bytes word; (word = ph_bytes_next_word(&keywords)).len > 0;) {
        if (ph_bytes_ieq(word, ph_bytes_str(keyword))) {
            return true;
        }
    }
    return false;
}
