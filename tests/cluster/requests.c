/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that meddles with what a process asks of Apache Cassandra (version 4 of the native protocol, not compressed).
 *
 *     REQUESTS_STAY_LOCAL   what is asked of every datacenter is asked of its own alone, and so is consensus
 *     REQUESTS_SAY          "old|new", both of one length: statements are prepared with the second in place of the first
 *     REQUESTS_GATE         names a file. While it exists, a conditional batch is held back, and the file then has one byte
 *     REQUESTS_LEFT         names a file. From when that is there the process sends as many statements as it says, and is killed
 *                           in place of the next
 *
 * It knows the frames that lie whole at the start of a write: all of them, as long as they are few and small.
 */
#include <arpa/inet.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    CQL_PORT = 9042,
    VERSION = 4,
    HEADER_BYTES = 9,
    PREPARE = 0x09,
    EXECUTE = 0x0A,
    BATCH = 0x0D,
    HAS_SERIAL = 0x10
};
enum { LOCAL_QUORUM = 6, EACH_QUORUM = 7, SERIAL = 8, LOCAL_SERIAL = 9 };

static bool is_of_cassandra(int fd)
{
    struct sockaddr_in peer = {0};
    socklen_t len = sizeof peer;
    return getpeername(fd, (struct sockaddr *)&peer, &len) == 0 && peer.sin_family == AF_INET &&
           peer.sin_port == htons(CQL_PORT);
}

static int32_t take(uint8_t **at, int size)
{
    uint32_t number = 0;
    while (size-- > 0) {
        number = number << 8 | *(*at)++;
    }
    return (int32_t)number;
}

/* A length of SIZE octets, and as many as it says. */
static void skip(uint8_t **at, int size)
{
    int32_t len = take(at, size);
    *at += len > 0 ? len : 0;
}

static void lower(uint8_t level[2])
{
    level[1] = level[1] == EACH_QUORUM ? LOCAL_QUORUM : level[1] == SERIAL ? LOCAL_SERIAL : level[1];
}

/* Returns the position of the consistency level in the batch at AT. The flags follow it. */
static uint8_t *batch_level(uint8_t *at)
{
    at++;
    for (int statements = take(&at, 2); statements > 0; statements--) {
        bool is_prepared = take(&at, 1) != 0;
        skip(&at, is_prepared ? 2 : 4);
        for (int values = take(&at, 2); values > 0; values--) {
            skip(&at, 4);
        }
    }
    return at;
}

static void keep_local(int opcode, uint8_t *at)
{
    if (opcode == EXECUTE) {
        skip(&at, 2);
        lower(at);
        return;
    }
    at = batch_level(at);
    lower(at);
    if ((at[2] & HAS_SERIAL) != 0) {
        lower(at + 3);
    }
}

static void say_otherwise(uint8_t *text, size_t len, const char *words)
{
    size_t size = strcspn(words, "|");
    for (size_t at = 0; at + size <= len; at++) {
        if (memcmp(text + at, words, size) == 0) {
            memcpy(text + at, words + size + 1, size);
        }
    }
}

static bool is_one_too_many(void)
{
    static atomic_int sent;
    const char *path = getenv("REQUESTS_LEFT");
    FILE *file = path == NULL ? NULL : fopen(path, "r");
    if (file == NULL) {
        return false;
    }
    int left;
    bool is_over = fscanf(file, "%d", &left) == 1 && sent++ >= left;
    fclose(file);
    return is_over;
}

ssize_t send(int fd, const void *buf, size_t len, int flags)
{
    if (!is_of_cassandra(fd)) {
        return sendto(fd, buf, len, flags, NULL, 0);
    }
    uint8_t *copy = memcpy(malloc(len + 1), buf, len);
    for (size_t at = 0; at + HEADER_BYTES <= len && copy[at] == VERSION;) {
        uint8_t *body = copy + at + 4;
        int opcode = take(&body, 1);
        size_t end = at + HEADER_BYTES + (uint32_t)take(&body, 4);
        bool is_statement = end <= len && (opcode == EXECUTE || opcode == BATCH);
        if (is_statement && is_one_too_many()) {
            (void)sendto(fd, copy, at, flags, NULL, 0);
            raise(SIGKILL);
        }
        if (is_statement && getenv("REQUESTS_STAY_LOCAL") != NULL) {
            keep_local(opcode, body);
        }
        const char *gate = getenv("REQUESTS_GATE");
        if (is_statement && opcode == BATCH && gate != NULL && (batch_level(body)[2] & HAS_SERIAL) != 0) {
            while (truncate(gate, 1) == 0) {
                usleep(10 * 1000);
            }
        }
        if (end <= len && opcode == PREPARE && getenv("REQUESTS_SAY") != NULL) {
            say_otherwise(body, end - at - HEADER_BYTES, getenv("REQUESTS_SAY"));
        }
        at = end;
    }
    ssize_t result = sendto(fd, copy, len, flags, NULL, 0);
    free(copy);
    return result;
}
