/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads this server's message history (mailbox/history.h), for `history` and `trace`.
 *
 * A line may be about several messages. An event is that line as a JSON object for one of them, with "message" instead of "messages",
 * and with mailbox names as operators see them. A set of ids is a JSON object whose keys are the ids in lower case.
 */
#ifndef PH_ADMIN_OPERATIONS_HISTORY_READ_H
#define PH_ADMIN_OPERATIONS_HISTORY_READ_H

#include "admin/core/time_range.h"

#define PH_HISTORY_IS_OFF "no message history is kept on this server, because history.days is 0"

/* A line before it is parsed. */
struct ph_history_line {
    struct ph_bytes text;
    struct ph_arena *arena; /* reset after each line */
};

/* Receives a borrowed event, which the caller may change afterwards. A positive result means that no more are wanted. */
typedef int ph_history_take(void *ctx, json_t *event);

struct ph_history_scan {
    struct ph_time_range range; /* the files of other days are skipped; the times of lines are not checked */
    bool is_newest_first;
    bool (*wants)(void *ctx, const struct ph_history_line *line); /* only these lines are parsed */
    ph_history_take *take;
    void *ctx;
};

/* Passes the events to the scan. Skips lines that a crash has cut. Blocking: the files. */
int ph_history_read(struct ph_operation *op, const struct ph_history_scan *scan) PH_MUST_USE;

/* Finds the text member KEY. *OUT_VALUE is valid as long as the line, and empty if the member is missing. */
bool ph_history_line_member(const struct ph_history_line *line, const char *key, struct ph_bytes *out_value);
/* Reports whether the line's trace id or one of its messages is in the set IDS. */
bool ph_history_line_has_id(const struct ph_history_line *line, const json_t *ids);

/* Returns the text member KEY of EVENT; empty if it is missing. */
struct ph_bytes ph_history_text(const json_t *event, const char *key);
/* Returns the account in the member KEY of EVENT, such as "user_id". It is not set if the event has only the address. */
struct ph_id ph_history_account(const json_t *event, const char *key);
/* Returns the value of the set or table IDS for ID, or NULL. */
json_t *ph_history_lookup(const json_t *ids, struct ph_bytes id);
/* Returns the trace id of EVENT, or else the id of its message. Empty for a refusal that has neither. */
struct ph_bytes ph_history_key(const json_t *event);
/* Returns the Unix time of EVENT, or 0. */
uint64_t ph_history_time_us(const json_t *event);
/* Sorts the array EVENTS by time. Events of the same time keep their order. */
void ph_history_sort(json_t *events);

/* Reads the optional argument "id" in the form that lines have; empty if it is missing. */
int ph_history_id_argument(struct ph_operation *op, struct ph_bytes *out_id) PH_MUST_USE;
/* Returns a Unix time before which no line has ID; 0 if ID does not tell. */
uint64_t ph_history_id_since(const struct ph_operation *op, struct ph_bytes id);

#endif
