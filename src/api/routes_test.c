/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "admin/core/declaration.h"
#include "api/api.h"
#include "api/routes.h"

static struct ph_arena arena;
static const struct ph_api_route *route;
static struct ph_api_path path;
static const char *allowed;

static int find(const char *method, const char *text)
{
    struct ph_error err = {0};
    route = NULL;
    return ph_api_find_route(method, text, &arena, &route, &path, &allowed, &err);
}

static void assert_value(size_t at, const char *name, const char *value)
{
    assert_true(at < path.count);
    assert_true(ph_bytes_eq(path.values[at].name, ph_bytes_str(name)));
    assert_true(ph_bytes_eq(path.values[at].value, ph_bytes_str(value)));
}

static void test_names_in_paths(void **state)
{
    (void)state;
    assert_int_equal(find("GET", "/users/a%40example.org/mailboxes/Work%2F2026"), PH_OK);
    assert_string_equal(route->path, "/users/{user}/mailboxes/{mailbox}");
    assert_value(0, "user", "a@example.org");
    assert_value(1, "mailbox", "Work/2026");
    assert_int_equal(find("HEAD", "/users/a+b@example.org"), PH_OK);
    assert_string_equal(route->method, "GET");
    assert_value(0, "user", "a+b@example.org");
    /* The plain word is not a name. */
    assert_int_equal(find("GET", "/quota/users"), PH_OK);
    assert_string_equal(route->path, "/quota/users");
}

static void test_what_is_not_there(void **state)
{
    (void)state;
    assert_int_equal(find("GET", ""), PH_ENOTFOUND);
    assert_int_equal(find("GET", "//"), PH_ENOTFOUND);
    assert_int_equal(find("GET", "/nothing"), PH_ENOTFOUND);
    assert_int_equal(find("GET", "/domains/a/b/c/d/e/f/g/h/i/j"), PH_ENOTFOUND);
    assert_int_equal(find("GET", "domains"), PH_ENOTFOUND);
    assert_int_equal(find("POST", "/domains/example.org"), PH_EDENIED);
    assert_string_equal(allowed, "GET, PUT, DELETE");
    assert_int_equal(find("GET", "/domains/%zz"), PH_EINVALID);
}

/* A variable without a value in somebody's script deletes nothing. */
static void test_empty_names(void **state)
{
    (void)state;
    assert_int_equal(find("DELETE", "/users/"), PH_ENOTFOUND);
    assert_int_equal(find("DELETE", "/users//mailboxes/INBOX"), PH_ENOTFOUND);
    assert_int_equal(find("DELETE", "/users/a@example.org/mailboxes/"), PH_ENOTFOUND);
}

static void test_document(void **state)
{
    (void)state;
    json_t *document = ph_api_document("1.2.3");
    assert_non_null(document);
    json_t *schemas = json_object_get(json_object_get(document, "components"), "schemas");
    const char *name;
    json_t *schema;
    json_object_foreach(schemas, name, schema)
    {
        assert_true(json_is_object(schema));
    }
    json_t *paths = json_object_get(document, "paths");
    assert_non_null(json_object_get(json_object_get(paths, "/domains/{domain}"), "put"));
    json_decref(document);
}

/* The name of a schema that is neither in schemas.def nor follows from a declaration is a typing error. */
static void test_no_schema_is_empty(void **state)
{
    (void)state;
    json_t *document = ph_api_document("1.2.3");
    char *text = json_dumps(document, JSON_COMPACT);
    assert_null(strstr(text, "\"properties\":{}"));
    free(text);
    json_decref(document);
}

static void test_routes_fit_their_declarations(void **state)
{
    (void)state;
    for (route = ph_api_routes; route < ph_api_routes + ph_api_route_count; route++) {
        const struct ph_op_declaration *declaration =
            route->operation == NULL ? NULL : ph_op_declaration(route->operation);
        assert_true(declaration != NULL || route->operation == NULL);
        assert_true(route->fixed.key == NULL || ph_op_argument(declaration, route->fixed.key) != NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_in_paths),     cmocka_unit_test(test_what_is_not_there),
        cmocka_unit_test(test_empty_names),        cmocka_unit_test(test_document),
        cmocka_unit_test(test_no_schema_is_empty), cmocka_unit_test(test_routes_fit_their_declarations),
    };
    ph_arena_init(&arena, 0);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    ph_arena_fini(&arena);
    return failed;
}
