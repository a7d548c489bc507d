/* SPDX-License-Identifier: Apache-2.0 */
#include "base/local.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/array.h"
#include "base/mem.h"

struct marker {
    struct ph_buf *trace;
    const char *text;
};

static void write_marker(struct marker *marker)
{
    ph_buf_str(marker->trace, marker->text);
}

static int step(struct ph_buf *trace, const char *text, int result)
{
    ph_buf_str(trace, text);
    return result;
}

static int three_steps(struct ph_buf *trace, int first, int second)
{
    PH_LOCAL(write_marker) struct marker outer = {trace, "a"};
    PH_TRY(step(trace, "1", first));
    PH_LOCAL(write_marker) struct marker inner = {trace, "b"};
    PH_TRY(step(trace, "2", second));
    return step(trace, "3", PH_OK);
}

static void try_returns_the_first_result_that_is_not_ok(void **state)
{
    (void)state;
    static const struct {
        int first, second, result;
        const char *trace;
    } cases[] = {
        {PH_OK, PH_OK, PH_OK, "123ba"},
        {PH_OK, PH_EBUSY, PH_EBUSY, "12ba"},
        {PH_EFULL, PH_EBUSY, PH_EFULL, "1a"},
        {1, PH_OK, 1, "1a"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        PH_LOCAL_BUF(trace, 16);
        assert_int_equal(three_steps(&trace, cases[i].first, cases[i].second), cases[i].result);
        assert_string_equal(ph_buf_cstr(&trace), cases[i].trace);
    }
}

static int allocate_and_fail(void)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_BUF(buf, 16);
    PH_LOCAL_HEAP char *copy = ph_strdup("text");
    PH_LOCAL_HEAP PH_ARRAY(const char *) texts = {0};
    ph_array_push(&texts, ph_arena_printf(&arena, "%s", copy));
    assert_int_equal(arena.chunk_bytes, PH_ARENA_CHUNK_BYTES);
    PH_TRY(step(&buf, texts.items[0], PH_EINVALID));
    return PH_OK;
}

/* LeakSanitizer reports any local that is not freed. */
static void locals_are_freed_at_an_early_return(void **state)
{
    (void)state;
    assert_int_equal(allocate_and_fail(), PH_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(try_returns_the_first_result_that_is_not_ok),
        cmocka_unit_test(locals_are_freed_at_an_early_return),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
