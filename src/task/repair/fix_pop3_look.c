/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/imap_uid.h"
#include "store/message/pop3_metadata.h"
#include "task/repair/fix_pop3-private.h"

enum { WANTS = 3 };

struct looking {
    struct ph_fix_pop3_look *looks;
    struct {
        struct ph_fix_pop3_look *look;
        unsigned want;
    } reads[PH_FIX_POP3_BATCH * WANTS];
};

/* ROW: NULL where there is none. */
static void note_truth(struct ph_fix_pop3_look *look, const struct ph_message_row *row)
{
    look->has_truth = row != NULL;
    look->has_size = row != NULL && row->has_full_content_octets;
    look->size = look->has_size ? row->full_content_octets : 0;
}

static int take(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct looking *looking = ctx;
    struct ph_fix_pop3_look *look = looking->reads[index].look;
    if (looking->reads[index].want == PH_FIX_POP3_WANTS_TRUTH) {
        struct ph_message_row row;
        int result = ph_store_imap_uid_take(rows, &look->message, &look->mailbox, &row, err);
        note_truth(look, result == 1 ? &row : NULL);
        return result < 0 ? result : PH_OK;
    }
    bool wants_late = looking->reads[index].want == PH_FIX_POP3_WANTS_LATE;
    uint64_t size = 0;
    int result = ph_store_pop3_size_take(rows, &size, err);
    if (wants_late) {
        look->is_late = result == 1;
    } else {
        look->is_listed = result == 1;
        look->listed_size = size;
    }
    return result < 0 ? result : PH_OK;
}

int ph_fix_pop3_look_at(const struct ph_repair_options *options, struct ph_fix_pop3_look *looks, size_t count,
                        struct ph_error *err)
{
    struct looking looking = {.looks = looks};
    struct ph_db_read reads[PH_FIX_POP3_BATCH * WANTS];
    struct ph_value params[PH_FIX_POP3_BATCH * WANTS][2];
    size_t reads_count = 0;
    for (size_t i = 0; i < count; i++) {
        for (unsigned want = PH_FIX_POP3_WANTS_TRUTH; want <= PH_FIX_POP3_WANTS_LATE; want *= 2) {
            if ((looks[i].wants & want) == 0) {
                continue;
            }
            looking.reads[reads_count].look = &looks[i];
            looking.reads[reads_count].want = want;
            reads[reads_count] =
                want == PH_FIX_POP3_WANTS_TRUTH
                    ? ph_store_imap_uid_read(&looks[i].message, &looks[i].mailbox, params[reads_count])
                    : ph_store_pop3_size_read(want == PH_FIX_POP3_WANTS_LATE, &looks[i].mailbox,
                                              &looks[i].message, params[reads_count]);
            reads_count++;
        }
    }
    return reads_count == 0 ? PH_OK
                            : ph_db_query_each(options->db, reads, reads_count, NULL, take, &looking, err);
}

bool ph_fix_pop3_is_suspect(const struct ph_fix_pop3_look *look)
{
    if (!look->has_truth) {
        return look->is_listed || look->is_late;
    }
    return !look->is_listed || (look->has_size && look->size != look->listed_size) ||
           (look->is_hidden && !look->is_late);
}
