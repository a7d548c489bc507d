/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between each compatibility level and the present behaviour. */
#ifndef PH_UPGRADE_CONFIG_CHANGES_H
#define PH_UPGRADE_CONFIG_CHANGES_H

#include "upgrade/config/yaml_text.h"

/* An old file before its first edit. */
struct ph_old_file {
    const struct ph_yaml_text *yaml;
    unsigned level;
    bool may_be_new; /* only a removed key suggests that it is old, and that may be a mistake in a new file */
};

/* A key that no longer exists. */
struct ph_removed_key {
    const char *section; /* NULL: the top level */
    const char *key;
    const char *new_key; /* NULL: the key is gone */
    bool is_in_list;
    /* Describes a key that is gone. */
    const char *behaviour; /* what always happens now */
    const char *value;     /* that selected this behaviour */
    unsigned since;        /* the first level at which that was the default, */
    const char *unless;    /* unless the section had this key */
};
extern const struct ph_removed_key ph_removed_keys[];
extern const size_t ph_removed_key_count;

/* A default that has changed, or a behaviour that had no key. */
struct ph_changed_default {
    unsigned since;      /* the first level that had the present behaviour */
    const char *section; /* NULL: there is no key */
    const char *key;
    const char *old_value; /* to write into the file; NULL: the new default applies */
    const char *text;      /* what the value means, or what happens now */
    const char *unless;    /* a key of the section that kept the old default at every level */
    bool (*applies)(const struct ph_old_file *file); /* NULL: to every file */
};
extern const struct ph_changed_default ph_changed_defaults[];
extern const size_t ph_changed_default_count;

static inline size_t ph_old_file_get(const struct ph_old_file *file, const char *section, const char *key)
{
    return ph_yaml_get(file->yaml, ph_yaml_get(file->yaml, PH_YAML_ROOT, section), key);
}

#endif
