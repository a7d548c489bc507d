/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compressed and encrypted message files, as Dovecot's zlib and mail_crypt plugins write them. The format is recognized by the
 * first bytes, as Dovecot does it. gzip, zstd, bzip2 and xz are decompressed; the other formats are only identified, so that an import can
 * report them.
 *
 * Budget: the output callback limits the size, by returning an error. A zstd or xz window has at most 128 MiB.
 * Life: ph_unpacker_new; ph_unpacker_write for each piece; ph_unpacker_finish; ph_unpacker_free. Threads: one.
 */
#ifndef PH_TASK_PACKING_H
#define PH_TASK_PACKING_H

#include "base/buf.h"

enum ph_packing_codec {
    PH_PACKING_UNSUPPORTED,
    PH_PACKING_GZIP,
    PH_PACKING_ZSTD,
    PH_PACKING_BZIP2,
    PH_PACKING_XZ
};

struct ph_packing {
    const char *description; /* completes "the file is ..." */
    const char *advice;      /* how to get a file that can be imported */
    enum ph_packing_codec codec;
};

enum { PH_PACKING_LOOK_BYTES = 512 };

/* Identifies the format by START, the first PH_PACKING_LOOK_BYTES of a file or all of a shorter one. NULL: a plain file. */
const struct ph_packing *ph_packing_of(struct ph_bytes start);
/* Describes the format in ERR as the reason why a file is not imported. Returns PH_EINVALID. */
int ph_packing_refuse(const struct ph_packing *packing, struct ph_error *err);

struct ph_unpacker;

/* CODEC is a supported one. An error that OUTPUT returns becomes the result of ph_unpacker_write. */
struct ph_unpacker *ph_unpacker_new(enum ph_packing_codec codec,
                                    int (*output)(void *ctx, struct ph_bytes bytes, struct ph_error *err),
                                    void *ctx);
void ph_unpacker_free(struct ph_unpacker **unpacker);
/* Decompresses the next piece. Several streams in a row are joined. PH_ECORRUPT: damaged data. */
int ph_unpacker_write(struct ph_unpacker *unpacker, struct ph_bytes input, struct ph_error *err) PH_MUST_USE;
/* PH_ECORRUPT: the input ended inside a stream. */
int ph_unpacker_finish(const struct ph_unpacker *unpacker, struct ph_error *err) PH_MUST_USE;

#endif
