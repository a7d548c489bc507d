/* SPDX-License-Identifier: Apache-2.0 */
/* The client against a scripted HTTP server, for the faults that a real service cannot be told to have. */
#include "blob/s3/client.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text/test_saved.h"
#include "blob/s3/key_file.h"

enum { CONNECTIONS = 2, REQUEST_BYTES = 8192, TIMEOUT_MS = 6000 };

#define RESPONSE(status, length, body) \
    "HTTP/1.1 " status "\r\nConnection: close\r\nContent-Length: " length "\r\n\r\n" body
#define ETAG "\r\nETag: \"no-md5\""
#define HTML "\r\nContent-Type: text/html"
#define WHOLE RESPONSE("200 OK" ETAG, "5", "whole")

/* After reading the request on each connection, the server sends a reply on the same or an earlier one. */
struct step {
    unsigned connection;
    const char *reply;
};

struct fixture {
    pthread_t server;
    int listener;
    int connections[CONNECTIONS];
    char requests[CONNECTIONS][REQUEST_BYTES];
    const struct step *steps;
    const char *rotated; /* written to the key file before the first reply */
    char key_file[64];
    struct ph_log log;
};

static void write_key(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0) {
        abort();
    }
}

static void *serve(void *ctx)
{
    struct fixture *f = ctx;
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        f->connections[i] = accept(f->listener, NULL, NULL);
        for (size_t len = 0; strstr(f->requests[i], "\r\n\r\n") == NULL; len++) {
            if (len + 1 == REQUEST_BYTES || read(f->connections[i], &f->requests[i][len], 1) != 1) {
                return NULL;
            }
        }
        if (f->rotated != NULL && i == 0) {
            write_key(f->key_file, f->rotated);
        }
        const struct step *step = &f->steps[i];
        (void)send(f->connections[step->connection], step->reply, strlen(step->reply), MSG_NOSIGNAL);
    }
    return NULL;
}

static unsigned start_listening(struct fixture *f)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    f->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (f->listener < 0 || bind(f->listener, (struct sockaddr *)&address, len) != 0 ||
        listen(f->listener, CONNECTIONS) != 0 ||
        getsockname(f->listener, (struct sockaddr *)&address, &len) != 0) {
        abort();
    }
    return ntohs(address.sin_port);
}

static struct ph_s3_client *connect_client(struct fixture *f)
{
    char endpoint[64];
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%u", start_listening(f));
    snprintf(f->key_file, sizeof f->key_file, "/tmp/posthouse-s3-key-XXXXXX");
    close(mkstemp(f->key_file));
    write_key(f->key_file, "old\nsecret\n");
    ph_log_init(&f->log, STDERR_FILENO, PH_LOG_KV, PH_LOG_ERROR, &ph_clock_system);
    const struct ph_s3_options options = {.endpoint = endpoint,
                                          .bucket = "mail",
                                          .region = "us-east-1",
                                          .key_file = f->key_file,
                                          .timeout_ms = TIMEOUT_MS};
    struct ph_s3_client *client = NULL;
    struct ph_error err = {0};
    assert_int_equal(ph_s3_client_new(&options, &f->log, &client, &err), PH_OK);
    f->connections[0] = f->connections[1] = -1;
    assert_int_equal(pthread_create(&f->server, NULL, serve, f), 0);
    return client;
}

static void disconnect(struct fixture *f, struct ph_s3_client **client)
{
    ph_s3_client_free(client);
    shutdown(f->listener, SHUT_RDWR);
    pthread_join(f->server, NULL);
    close(f->listener);
    close(f->connections[0]);
    close(f->connections[1]);
    unlink(f->key_file);
}

/* Reads one object, which must succeed with the second request. */
static void assert_reads_whole(struct fixture *f)
{
    struct ph_s3_client *client = connect_client(f);
    struct ph_error err = {0};
    struct ph_buf content = PH_BUF(64);
    ph_buf_str(&content, "kept ");
    struct ph_s3_get get = {.key = "object", .max = 32, .out = &content};
    int result = ph_s3_get_all(client, &get, 1, &err);
    disconnect(f, &client);
    assert_int_equal(result, PH_OK);
    assert_string_equal(ph_buf_cstr(&content), "kept whole");
    assert_int_equal(get.size, 5);
    ph_buf_fini(&content);
}

static void a_response_that_hangs_is_requested_again(void **state)
{
    (void)state;
    struct fixture f = {.steps = (const struct step[]){{0, RESPONSE("200 OK" ETAG, "5", "wh")}, {1, WHOLE}}};
    assert_reads_whole(&f);
}

static void a_slow_response_still_counts(void **state)
{
    (void)state;
    struct fixture f = {.steps = (const struct step[]){{0, ""}, {0, WHOLE}}};
    assert_reads_whole(&f);
}

static void a_refused_request_is_repeated_with_the_rotated_key(void **state)
{
    (void)state;
    struct fixture f = {
        .steps = (const struct step[]){{0, RESPONSE("400 Bad Request", "25", "<Code>ExpiredToken</Code>")},
                                       {1, WHOLE}},
        .rotated = "new\nsecret\nsession/token=\n",
    };
    assert_reads_whole(&f);
    assert_non_null(strstr(f.requests[0], "Credential=old/"));
    assert_null(strstr(f.requests[0], "x-amz-security-token"));
    assert_non_null(strstr(f.requests[1], "Credential=new/"));
    assert_non_null(strstr(f.requests[1], "\r\nx-amz-security-token: session/token=\r\n"));
    assert_non_null(strstr(f.requests[1], ";x-amz-security-token"));
}

/* ---- Responses that are not S3's ---- */

#define STORED RESPONSE("200 OK" ETAG, "0", "")
#define NO_KEY RESPONSE("404 Not Found", "22", "<Code>NoSuchKey</Code>")
#define REFUSED RESPONSE("403 Forbidden", "25", "<Code>AccessDenied</Code>")
#define LISTING RESPONSE("200 OK", "37", "<ListBucketResult></ListBucketResult>")
#define PAGE RESPONSE("200 OK" HTML ETAG, "13", "<html></html>")
#define BLANK RESPONSE("200 OK", "0", "")
#define JSON RESPONSE("200 OK\r\nETag: W/\"2\"", "2", "{}")
#define NO_PAGE RESPONSE("404 Not Found" HTML, "13", "<html></html>")

static int put(struct ph_s3_client *client, struct ph_error *err)
{
    return ph_s3_put_text(client, "object", "", err);
}

static int get(struct ph_s3_client *client, struct ph_error *err)
{
    struct ph_buf content = PH_BUF(8);
    int result =
        ph_s3_get_all(client, &(struct ph_s3_get){.key = "object", .max = 8, .out = &content}, 1, err);
    ph_buf_fini(&content);
    return result;
}

static int delete (struct ph_s3_client *client, struct ph_error *err)
{
    return ph_s3_delete(client, "object", err);
}

static int list(struct ph_s3_client *client, struct ph_error *err)
{
    return ph_s3_list(client, "", NULL, NULL, err);
}

static void only_a_response_of_s3_counts(void **state)
{
    (void)state;
    static const struct {
        int (*run)(struct ph_s3_client *client, struct ph_error *err);
        const char *first;
        const char *second; /* NULL: there must be no second request */
        int result;
    } cases[] = {
        {put, STORED, NULL, PH_OK},
        {put, PAGE, REFUSED, PH_EDENIED},
        {put, BLANK, REFUSED, PH_EDENIED},
        {put, JSON, REFUSED, PH_EDENIED},
        {put, RESPONSE("200 OK" ETAG, "26", "<Code>InternalError</Code>"), REFUSED, PH_EDENIED},
        {put, RESPONSE("400 Bad Request", "27", "<Code>RequestTimeout</Code>"), STORED, PH_OK},
        {get, RESPONSE("206 Partial Content\r\nContent-Range: bytes 0-1/2", "2", "ok"), NULL, PH_OK},
        {get, RESPONSE("200 OK\r\nx-amz-request-id: 1" HTML ETAG, "3", "<p>"), NULL, PH_OK},
        {get, NO_KEY, NULL, PH_ENOTFOUND},
        {get, NO_PAGE, NULL, PH_EUNAVAILABLE},
        {get, RESPONSE("416 Range Not Satisfiable" HTML, "3", "<p>"), NULL, PH_EUNAVAILABLE},
        {get, RESPONSE("206 Partial Content\r\nContent-Range: bytes 0-2/3" HTML ETAG, "3", "<p>"), REFUSED,
         PH_EDENIED},
        {get, PAGE, REFUSED, PH_EDENIED},
        {get, BLANK, REFUSED, PH_EDENIED},
        {get, JSON, REFUSED, PH_EDENIED},
        {delete, RESPONSE("204 No Content", "0", ""), NULL, PH_OK},
        {delete, NO_KEY, NULL, PH_OK},
        {delete, NO_PAGE, NULL, PH_EUNAVAILABLE},
        {delete, BLANK, NO_KEY, PH_OK},
        {delete, PAGE, RESPONSE("200 OK" ETAG, "1", "x"), PH_EUNAVAILABLE},
        {list, LISTING, NULL, PH_OK},
        {list, PAGE, REFUSED, PH_EDENIED},
        {list, BLANK, REFUSED, PH_EDENIED},
        {list, NO_PAGE, NULL, PH_EUNAVAILABLE},
        {ph_s3_ask_bucket, REFUSED, NULL, PH_OK},
        {ph_s3_ask_bucket, RESPONSE("403 Forbidden" HTML, "3", "<p>"), NULL, PH_EDENIED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *second = cases[i].second;
        struct fixture f = {.steps =
                                (const struct step[]){{0, cases[i].first}, {1, second ? second : REFUSED}}};
        struct ph_s3_client *client = connect_client(&f);
        struct ph_error err = {0};
        int result = cases[i].run(client, &err);
        disconnect(&f, &client);
        if (result != cases[i].result || (f.requests[1][0] != '\0') != (second != NULL)) {
            fail_msg("case %zu: result %d: %s", i, result, err.text);
        }
    }
}

static void a_put_has_a_signed_md5(void **state)
{
    (void)state;
    struct fixture f = {.steps = (const struct step[]){{0, STORED}, {1, REFUSED}}};
    struct ph_s3_client *client = connect_client(&f);
    struct ph_error err = {0};
    int result = put(client, &err);
    int health = ph_s3_check_puts(client, &err);
    disconnect(&f, &client);
    assert_int_equal(result, PH_OK);
    assert_int_equal(health, PH_OK);
    assert_non_null(strstr(f.requests[0], "\r\nContent-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==\r\n"));
    assert_non_null(strstr(f.requests[0], "content-md5;"));
    assert_string_equal(f.requests[1], "");
}

static void key_files_in_their_usual_forms(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"a\nb", ""},
        {"\xEF\xBB\xBF"
         "a\r\nb\r\n\r\n",
         ""},
        {"a\nb\n#rotated\n", ""},
        {"a\nb\nrotated in May\n", ""},
        {"a\r\nb\r\nt \r\n", "t"},
    };
    struct ph_s3_credentials found;
    struct ph_error err = {0};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(ph_s3_credentials_parse(ph_test_saved(cases[i][0]), &found, &err), PH_OK);
        assert_string_equal(found.access, "a");
        assert_string_equal(found.secret, "b");
        assert_string_equal(found.token, cases[i][1]);
    }
    assert_int_equal(ph_s3_credentials_parse(PH_BYTES("a\n"), &found, &err), PH_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_response_that_hangs_is_requested_again),
        cmocka_unit_test(a_slow_response_still_counts),
        cmocka_unit_test(a_refused_request_is_repeated_with_the_rotated_key),
        cmocka_unit_test(only_a_response_of_s3_counts),
        cmocka_unit_test(a_put_has_a_signed_md5),
        cmocka_unit_test(key_files_in_their_usual_forms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
