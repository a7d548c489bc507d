/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the formats of migrate/source.h share. Each begins with a struct ph_source.
 */
#ifndef PH_TASK_SOURCE_PRIVATE_H
#define PH_TASK_SOURCE_PRIVATE_H

#include "migrate/source.h"

struct ph_source_kind {
    const char *name; /* of the format */
    int (*next_folder)(struct ph_source *source, struct ph_source_folder *out_folder, struct ph_error *err);
    int (*next_message)(struct ph_source *source, struct ph_source_message *out_message,
                        struct ph_error *err);
    void (*free)(struct ph_source *source);
    /* NULL where there are none, as the next two. */
    int (*next_subscription)(struct ph_source *source, struct ph_bytes *out_name, struct ph_error *err);
    int (*next_listed)(struct ph_source *source, struct ph_source_message *out_message, struct ph_error *err);
    void (*want)(struct ph_source *source, size_t index);
    void (*rewind)(struct ph_source *source);
    /* These three are optional. */
    int64_t (*origin_of)(struct ph_source *source, struct ph_bytes name);
    int (*confirm_gone)(struct ph_source *source, struct ph_bytes name, struct ph_error *err);
    int (*read_stamps)(struct ph_source *source, struct ph_error *err);
};

struct ph_source {
    const struct ph_source_kind *kind;
    struct ph_source_options options;
    void (*muted)(void *ctx, const char *where, const char *text); /* see ph_source_mute */
    struct ph_source_reuse reuse;                                  /* READ may be NULL */
    struct ph_message_sink sink;
    struct ph_folder_names names; /* filled when the source is opened */
    uint64_t count;
    int64_t identity;
    const char *partial_folder; /* see ph_source_partial_folder */
    bool lists_no_folder;
    bool has_left_out;        /* a folder or a message, and said so */
    bool lacks_subscriptions; /* the format can have a subscription list, but this source has none */
};

/* FD is open on PATH. */
int ph_source_files_new(const struct ph_source_options *options, int fd, bool is_directory,
                        struct ph_source **out_source, struct ph_error *err) PH_MUST_USE;
int ph_source_maildir_new(const struct ph_source_options *options, int fd, struct ph_source **out_source,
                          struct ph_error *err) PH_MUST_USE;
int ph_source_remote_new(const struct ph_source_options *options, struct ph_source **out_source,
                         struct ph_error *err) PH_MUST_USE;

void ph_source_init(struct ph_source *source, const struct ph_source_kind *kind,
                    const struct ph_source_options *options);
void ph_source_problem(const struct ph_source *source, const char *where, const struct ph_error *err);
/* Reports something that can hold mail and is not imported. */
void ph_source_leave_out(struct ph_source *source, const char *where, const char *text);
/* Reports that a message is imported without some of its keywords. */
void ph_source_report_keywords(const struct ph_source *source, const char *where);
/* Reports what an imported message from an mbox lacks, if anything. */
struct ph_mbox_message;
void ph_source_report_mbox_message(const struct ph_source *source, const char *where,
                                   const struct ph_mbox_message *message);
/* Reports a message whose CONTENT has a From line and another header, in the middle of a line or, with ANYWHERE, also at its start. */
int ph_source_report_joined(const struct ph_source *source, const char *where, struct ph_spool *content,
                            bool anywhere, struct ph_error *err) PH_MUST_USE;
/* Returns the time in the Date field of the message CONTENT, or FALLBACK_MS. */
int64_t ph_source_header_date(struct ph_spool *content, int64_t fallback_ms);

#endif
