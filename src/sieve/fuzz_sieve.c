/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the input up to its first form feed, and runs it on the rest as a message. The script can include itself. */
#include <stdlib.h>

#include "base/utf8.h"
#include "mime/header.h"
#include "sieve/run.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct input {
    struct ph_sieve_script *script;
    struct ph_bytes body;
};

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static int read_body(void *context, struct ph_buf *out)
{
    ph_buf_bytes(out, ((struct input *)context)->body);
    return PH_OK;
}

static int load_script(void *context, struct ph_bytes name, bool is_global,
                       struct ph_sieve_script **out_script, struct ph_sieve_diagnostic *out_diagnostic)
{
    (void)name;
    (void)out_diagnostic;
    if (is_global) {
        return PH_ENOTFOUND;
    }
    *out_script = ph_sieve_script_ref(((struct input *)context)->script);
    return PH_OK;
}

static void check_failure(int code, const struct ph_sieve_diagnostic *diagnostic)
{
    check(code == PH_EINVALID || code == PH_ELIMIT);
    check(diagnostic->line > 0 && diagnostic->column > 0 && ph_utf8_is_valid(ph_bytes_str(diagnostic->text)));
}

static void run_script(struct input *input, struct ph_bytes message)
{
    struct ph_header_end end = {0};
    ph_header_end_feed(&end, message);
    input->body = ph_bytes_from(message, (size_t)end.offset);
    const struct ph_sieve_env env = {
        .header = ph_bytes_first(message, (size_t)end.offset),
        .size_bytes = message.len,
        .recipient = PH_BYTES("alice+tea@example.org"),
        .redirects_max = PH_SIEVE_REDIRECTS_DEFAULT,
        .callbacks = {.read_body = read_body, .load_script = load_script},
        .context = input,
    };
    struct ph_sieve_run *run = ph_sieve_run_new(&env);
    struct ph_sieve_diagnostic diagnostic;
    int code = ph_sieve_run_script(run, input->script, "main", &diagnostic);
    const struct ph_sieve_action *actions = NULL;
    size_t count = ph_sieve_run_finish(run, &actions);
    if (code != PH_OK) {
        check_failure(code, &diagnostic);
        check(count == 1 && actions[0].kind == PH_SIEVE_KEEP && actions[0].header.ptr == NULL);
    }
    for (size_t i = 0; i < count; i++) {
        struct ph_buf line = PH_BUF(SIZE_MAX / 2);
        ph_sieve_action_describe(&actions[i], &line);
        check(ph_utf8_is_valid(ph_buf_view(&line)) && ph_bytes_find(ph_buf_view(&line), '\n') == line.len);
        ph_buf_fini(&line);
    }
    ph_sieve_run_free(&run);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes all = {data, size};
    const struct ph_bytes source = ph_bytes_first(all, ph_bytes_find(all, '\f'));
    struct input input = {0};
    struct ph_sieve_diagnostic diagnostic;
    int code = ph_sieve_compile(source, &input.script, &diagnostic);
    if (code == PH_OK) {
        run_script(&input, ph_bytes_from(all, source.len + 1));
    } else {
        check_failure(code, &diagnostic);
    }
    ph_sieve_script_unref(&input.script);
    return 0;
}
