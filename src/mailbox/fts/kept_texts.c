/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs are of one size, filled from both ends: entries in front, their bits behind. Only a full one is kept, so the end of a mailbox, where
 * mail comes, is always read from the file.
 */
#include "mailbox/fts/kept_texts.h"

#include "mailbox/fts/text_entry.h"

enum { RUN_BYTES = 96 * 1024, AHEAD = 4, AHEAD_BYTES_MAX = 1024, LINE_BYTES = 64 };

struct kept_texts {
    struct ph_run run;
    unsigned count;
    size_t bits_at;
    struct ph_text_known known[];
};

_Static_assert(sizeof(struct kept_texts) + sizeof(struct ph_text_known) + PH_TEXT_ENTRY_MAX <= RUN_BYTES,
               "every entry fits a run");

struct asking {
    struct ph_run_cache *cache;
    const struct ph_uuid *mailbox;
    void (*each)(const struct ph_text_known *known, void *ctx);
    void *ctx;
    struct kept_texts *filled; /* NULL: what is read is not kept */
};

/* ---- From the file ---- */

static struct kept_texts *begin_run(uint64_t first)
{
    struct kept_texts *kept = ph_run_new(RUN_BYTES, 0, first, first);
    kept->count = 0;
    kept->bits_at = RUN_BYTES;
    return kept;
}

static void keep_bits(struct kept_texts *kept, struct ph_grams_signature *signature)
{
    kept->bits_at -= signature->bit_count / 8;
    signature->bits = memcpy((uint8_t *)kept + kept->bits_at, signature->bits, signature->bit_count / 8);
}

static void keep(struct asking *asking, struct ph_text_known known)
{
    struct kept_texts *kept = asking->filled;
    size_t bits_bytes = (known.header.bit_count + known.body.bit_count) / 8;
    if (sizeof *kept + (kept->count + 1) * sizeof known + bits_bytes > kept->bits_at) {
        asking->filled = begin_run(kept->run.last + 1);
        ph_run_cache_put(asking->cache, asking->mailbox, &kept->run);
        kept = asking->filled;
    }
    keep_bits(kept, &known.header);
    keep_bits(kept, &known.body);
    kept->known[kept->count++] = known;
    kept->run.last = known.uid;
}

static int take_entry(const struct ph_text_entry *entry, void *ctx)
{
    struct asking *asking = ctx;
    struct ph_text_known known;
    if (ph_text_entry_read(entry->uid, entry->octets, &known)) {
        asking->each(&known, asking->ctx);
        if (asking->filled != NULL) {
            keep(asking, known);
        }
    }
    return PH_OK;
}

static int read_file(struct asking *asking, struct ph_text_entries *entries, uint32_t first, uint32_t last,
                     struct ph_error *err)
{
    asking->filled = ph_run_cache_is_due(asking->cache, asking->mailbox, first, 0) ? begin_run(first) : NULL;
    int result = ph_text_entries_each(entries, asking->mailbox, first, last, take_entry, asking, err);
    struct ph_run *rest = (struct ph_run *)asking->filled;
    ph_run_release(&rest);
    return result;
}

/* ---- From memory ---- */

/* Which bits are looked at no processor can guess, and to wait for each would be most of a search. */
static void fetch_ahead(const struct ph_text_known *known)
{
    const size_t bytes = (known->header.bit_count + known->body.bit_count) / 8;
    for (size_t at = 0; bytes <= AHEAD_BYTES_MAX && at < bytes; at += LINE_BYTES) {
        __builtin_prefetch(known->body.bits + at); /* the header's are behind them */
    }
}

static void read_run(const struct asking *asking, const struct kept_texts *kept, uint64_t first,
                     uint64_t last)
{
    for (unsigned i = 0; i < kept->count && kept->known[i].uid <= last; i++) {
        if (i + AHEAD < kept->count) {
            fetch_ahead(&kept->known[i + AHEAD]);
        }
        if (kept->known[i].uid >= first) {
            asking->each(&kept->known[i], asking->ctx);
        }
    }
}

int ph_kept_texts_each(struct ph_run_cache *cache, struct ph_text_entries *entries,
                       const struct ph_uuid *mailbox, uint32_t first, uint32_t last,
                       void (*each)(const struct ph_text_known *known, void *ctx), void *ctx,
                       struct ph_error *err)
{
    struct asking asking = {.cache = cache, .mailbox = mailbox, .each = each, .ctx = ctx};
    int result = PH_OK;
    for (uint64_t at = first, next; result == PH_OK && at <= last; at = next) {
        struct ph_run *run = ph_run_cache_find(cache, mailbox, at, 0, &next);
        if (run != NULL) {
            read_run(&asking, (const struct kept_texts *)run, at, last);
            next = run->last + 1;
            ph_run_release(&run);
        } else {
            result = read_file(&asking, entries, (uint32_t)at, next <= last ? (uint32_t)next - 1 : last, err);
        }
    }
    return result;
}
