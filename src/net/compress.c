/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What deflates needs 260 KiB, and nothing of it but the last octets is worth keeping between two answers. So each worker has one, made
 * when it first meets a connection that is compressed; for the next connection it is reset and given what that one's peer was
 * told last as its dictionary. The peer notices nothing: each answer ends at an octet's border (Z_SYNC_FLUSH), and a block that
 * follows may come from anyone who refers to what the peer has.
 *
 * What inflates takes 40 KiB. Between two blocks, where a peer stops that waits for an answer, nothing of it matters but the dictionary;
 * in the middle of a block the connection keeps all of it. A few octets may become many: they are inflated a piece at a time, as
 * the service asks for more, and wait as they came.
 */
#include "net/compress.h"

#include <stdlib.h>
#include <zlib.h>

#include "base/mem.h"

enum {
    BETWEEN_BLOCKS = 128, /* inflate's data_type there, at an octet's border, and not behind the last block */
    RAW_BITS = -MAX_WBITS, /* negative: without header */
    LEVEL = 1,             /* a listing shrinks to 18 %; level 3 makes that 15, and takes twice as long */
    MEMORY_LEVEL = 8,
    TOLD_MAX =
        2048, /* short answers shrink to 26 % with it, to 52 without, and hardly more with all of 32 KiB */
    FLUSH_BYTES = 16, /* what a flush adds, beyond deflateBound */
};

struct ph_compress {
    z_stream inflater;
    bool has_inflater; /* else its dictionary is `said` */
    bool has_more;     /* the inflater may give more without input */
    bool is_at_end;
    bool is_continued; /* the worker's deflater has spoken to this peer last */
    uint8_t *raw_left; /* deflated input that was not looked at, while not owned */
    uint32_t raw_left_len;
    uint8_t *said; /* the last that the peer said, inflated */
    unsigned said_len;
    uint16_t told_len;
    uint8_t told[TOLD_MAX];
};

/* A worker's. */
struct ph_compress_tools {
    z_stream deflater;
    struct ph_buf packed;
    size_t raw_at;
    size_t raw_len;
    uint8_t
        raw[PH_CONN_INPUT_MAX + PH_CONN_READ_BYTES]; /* so much may come behind the command that starts it */
};

static void *allocate(void *opaque, unsigned count, unsigned size)
{
    (void)opaque;
    return ph_alloc((size_t)count * size);
}

static void release(void *opaque, void *ptr)
{
    (void)opaque;
    free(ptr);
}

/* Memory is what these two can lack, and that ends the process already. */
static void must(int result)
{
    if (result != Z_OK) {
        ph_out_of_memory();
    }
}

static struct ph_compress_tools *tools_of(struct ph_worker *worker)
{
    if (worker->compress_tools == NULL) {
        struct ph_compress_tools *tools = ph_alloc(sizeof *tools);
        tools->deflater = (z_stream){.zalloc = allocate, .zfree = release};
        tools->packed = PH_BUF((size_t)2 * PH_CONN_OUTPUT_MAX);
        tools->raw_at = tools->raw_len = 0;
        must(deflateInit2(&tools->deflater, LEVEL, Z_DEFLATED, RAW_BITS, MEMORY_LEVEL, Z_DEFAULT_STRATEGY));
        worker->compress_tools = tools;
    }
    return worker->compress_tools;
}

void ph_compress_worker_fini(struct ph_worker *worker)
{
    struct ph_compress_tools *tools = worker->compress_tools;
    if (tools != NULL) {
        (void)deflateEnd(&tools->deflater);
        ph_buf_fini(&tools->packed);
        free(tools);
        worker->compress_tools = NULL;
    }
}

/* ---- What inflates, and what is kept of it ---- */

static void wake_inflater(struct ph_compress *compress)
{
    compress->inflater = (z_stream){.zalloc = allocate, .zfree = release};
    must(inflateInit2(&compress->inflater, RAW_BITS));
    if (compress->said != NULL) {
        must(inflateSetDictionary(&compress->inflater, compress->said, compress->said_len));
        free(compress->said);
        compress->said = NULL;
    }
    compress->has_inflater = true;
}

static void rest_inflater(struct ph_compress *compress)
{
    bool can_rest = compress->has_inflater && compress->inflater.data_type == BETWEEN_BLOCKS;
    if (!can_rest || compress->has_more) {
        return;
    }
    must(inflateGetDictionary(&compress->inflater, NULL, &compress->said_len));
    if (compress->said_len > 0) {
        compress->said = ph_alloc(compress->said_len);
        must(inflateGetDictionary(&compress->inflater, compress->said, &compress->said_len));
    }
    (void)inflateEnd(&compress->inflater);
    compress->has_inflater = false;
}

/* ---- Life ---- */

void ph_compress_start(struct ph_conn *conn)
{
    struct ph_worker *worker = conn->worker;
    struct ph_compress_tools *tools = tools_of(worker);
    struct ph_compress *compress = ph_zalloc(sizeof *compress);
    conn->compress = compress;
    tools->raw_at = 0;
    tools->raw_len = worker->in_len - worker->in_at;
    memcpy(tools->raw, worker->in + worker->in_at, tools->raw_len);
    worker->in_at = worker->in_len = 0;
    worker->is_dry = worker->is_dry && tools->raw_len == 0;
}

void ph_compress_stop(struct ph_conn *conn)
{
    if (conn->compress != NULL) {
        if (conn->compress->has_inflater) {
            (void)inflateEnd(&conn->compress->inflater);
        }
        free(conn->compress->said);
        free(conn->compress->raw_left);
        free(conn->compress);
        conn->compress = NULL;
    }
}

void ph_compress_leave_worker(struct ph_conn *conn)
{
    struct ph_compress *compress = conn->compress;
    struct ph_compress_tools *tools = tools_of(conn->worker);
    size_t len = tools->raw_len - tools->raw_at;
    if (len > 0) {
        compress->raw_left = ph_alloc(len);
        memcpy(compress->raw_left, tools->raw + tools->raw_at, len);
        compress->raw_left_len = (uint32_t)len;
    }
    tools->raw_at = tools->raw_len = 0;
    rest_inflater(compress);
    if (tools->packed.cap > (size_t)2 * PH_CONN_HIGH_WATER) {
        ph_buf_fini(&tools->packed); /* as the worker's output */
    }
}

void ph_compress_join_worker(struct ph_conn *conn)
{
    struct ph_compress *compress = conn->compress;
    struct ph_compress_tools *tools = tools_of(conn->worker);
    tools->raw_at = 0;
    tools->raw_len = compress->raw_left_len;
    if (compress->raw_left != NULL) {
        memcpy(tools->raw, compress->raw_left, compress->raw_left_len);
        free(compress->raw_left);
        compress->raw_left = NULL;
        compress->raw_left_len = 0;
    }
    compress->is_continued = false;
}

/* ---- Input ---- */

bool ph_compress_has_input(const struct ph_conn *conn)
{
    const struct ph_compress_tools *tools = conn->worker->compress_tools;
    return tools->raw_at < tools->raw_len || conn->compress->has_more;
}

uint8_t *ph_compress_room(struct ph_conn *conn)
{
    return conn->worker->compress_tools->raw;
}

void ph_compress_add(struct ph_conn *conn, size_t len)
{
    conn->worker->compress_tools->raw_at = 0;
    conn->worker->compress_tools->raw_len = len;
}

static enum ph_io log_broken(struct ph_conn *conn)
{
    struct ph_log_line line;
    const char *reason = conn->compress->inflater.msg;
    ph_conn_log(conn, &line, PH_LOG_INFO, "compression-failed");
    ph_log_str(&line, "reason", reason == NULL ? "the input is not valid DEFLATE data" : reason);
    ph_log_end(&line);
    return PH_IO_END;
}

enum ph_io ph_compress_inflate(struct ph_conn *conn, uint8_t *out, size_t *out_len)
{
    struct ph_compress *compress = conn->compress;
    struct ph_compress_tools *tools = conn->worker->compress_tools;
    z_stream *inflater = &compress->inflater;
    if (compress->is_at_end) {
        return PH_IO_END;
    }
    if (!compress->has_inflater) {
        wake_inflater(compress);
    }
    inflater->next_in = tools->raw + tools->raw_at;
    inflater->avail_in = (unsigned)(tools->raw_len - tools->raw_at);
    inflater->next_out = out;
    inflater->avail_out = PH_CONN_READ_BYTES;
    int result = inflate(inflater, Z_SYNC_FLUSH);
    tools->raw_at = tools->raw_len - inflater->avail_in;
    *out_len = PH_CONN_READ_BYTES - inflater->avail_out;
    if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR) {
        return log_broken(conn);
    }
    compress->is_at_end = result == Z_STREAM_END;
    compress->has_more = inflater->avail_out == 0 || compress->is_at_end;
    return *out_len > 0 ? PH_IO_OK : PH_IO_NOTHING;
}

/* ---- Output ---- */

static void remember(struct ph_compress *compress, struct ph_bytes told)
{
    told = told.len > TOLD_MAX ? ph_bytes_from(told, told.len - TOLD_MAX) : told;
    size_t kept = compress->told_len;
    if (kept + told.len > TOLD_MAX) {
        kept = TOLD_MAX - told.len;
        memmove(compress->told, compress->told + compress->told_len - kept, kept);
    }
    memcpy(compress->told + kept, told.ptr, told.len);
    compress->told_len = (uint16_t)(kept + told.len);
}

struct ph_buf *ph_compress_deflate(struct ph_conn *conn)
{
    struct ph_compress *compress = conn->compress;
    struct ph_compress_tools *tools = conn->worker->compress_tools;
    struct ph_buf *out = &conn->worker->out;
    z_stream *deflater = &tools->deflater;
    ph_buf_clear(&tools->packed);
    if (out->len == 0) {
        return &tools->packed;
    }
    if (!compress->is_continued) {
        must(deflateReset(deflater));
        must(deflateSetDictionary(deflater, compress->told, compress->told_len));
        compress->is_continued = true;
    }
    deflater->next_in = out->ptr;
    deflater->avail_in = (unsigned)out->len;
    do {
        size_t room = deflateBound(deflater, deflater->avail_in) + FLUSH_BYTES;
        deflater->next_out = ph_buf_reserve(&tools->packed, room);
        deflater->avail_out = (unsigned)room;
        int result = deflate(deflater, Z_SYNC_FLUSH);
        must(result == Z_BUF_ERROR ? Z_OK : result); /* there was nothing more */
        tools->packed.len += room - deflater->avail_out;
    } while (deflater->avail_out == 0);
    remember(compress, ph_buf_view(out));
    ph_buf_clear(out);
    return &tools->packed;
}
