/* SPDX-License-Identifier: Apache-2.0 */
/* Any input of `sendmail` gives CRLF lines, a header without Bcc, and addresses that cannot end an SMTP command.
 * No recipient is dropped silently. */
#include "base/local.h"
#include "mime/header.h"
#include "smtp/local_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static void check_lines(struct ph_bytes text)
{
    bool is_after_cr = false;
    for (size_t i = 0; i < text.len; i++) {
        require((text.ptr[i] == '\n') == is_after_cr);
        is_after_cr = text.ptr[i] == '\r';
    }
    require(text.len == 0 || text.ptr[text.len - 1] == '\n');
}

static void check_header(struct ph_bytes fields, const char *full_name, struct ph_arena *arena)
{
    const struct ph_local_names names = {"example.org", "mx.example.org"};
    struct ph_local_addresses addresses = {0};
    ph_local_header_recipients(fields, arena, &addresses);
    ph_local_recipients_add(&addresses, ph_bytes_str(full_name), arena);
    for (size_t i = 0; i < addresses.list.count; i++) {
        require(strpbrk(ph_local_address_complete(addresses.list.items[i], &names, arena).text, "\r\n") ==
                NULL);
    }
    ph_array_fini(&addresses.list);

    struct ph_buf header = PH_BUF(SIZE_MAX);
    struct ph_bytes value;
    ph_local_header_write(fields, &names, full_name, "root@example.org", arena, &header);
    check_lines(ph_buf_view(&header));
    require(!ph_header_find(ph_buf_view(&header), PH_BYTES("Bcc"), &value));
    require(ph_header_find(ph_buf_view(&header), PH_BYTES("From"), &value));
    ph_buf_fini(&header);
}

/* Requires that an address after any TEXT is a recipient, or that some recipient has a space, which the server refuses. */
static void check_last_recipient(struct ph_bytes text, struct ph_arena *arena)
{
    struct ph_buf list = PH_BUF(SIZE_MAX);
    struct ph_local_addresses addresses = {0};
    bool is_noticed = false;
    ph_buf_bytes(&list, text);
    ph_buf_str(&list, " , last@example.net");
    ph_local_recipients_add(&addresses, ph_buf_view(&list), arena);
    for (size_t i = 0; i < addresses.list.count; i++) {
        const char *address = addresses.list.items[i].text;
        is_noticed = is_noticed || strcmp(address, "last@example.net") == 0 || strchr(address, ' ') != NULL;
    }
    require(is_noticed);
    ph_array_fini(&addresses.list);
    ph_buf_fini(&list);
}

/* Requires that a field which is appended to a header is read, whatever came before it, unless it belongs to an older resending. */
static void check_appended_recipient(struct ph_bytes fields, struct ph_arena *arena)
{
    PH_LOCAL_BUF(header, SIZE_MAX);
    struct ph_local_addresses addresses = {0};
    struct ph_header_field field;
    ph_buf_str(&header, "Resent-To: first@example.net\r\n");
    while (ph_header_next(&fields, &field)) {
        if (field.name.len > 0 && !ph_bytes_istarts(field.name, PH_BYTES("Re"))) {
            ph_buf_bytes(&header, field.whole);
        }
    }
    ph_buf_str(&header, "\xEF\xBB\xBFResent-Cc: last@example.net\r\n");
    ph_local_header_recipients(ph_local_header_find(ph_buf_view(&header)).fields, arena, &addresses);
    require(addresses.list.count == 2);
    ph_array_fini(&addresses.list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_local_lines lines = {.stops_at_dot = size % 2 == 0};
    struct ph_buf message = PH_BUF(2 * size + 4);
    ph_local_lines_feed(&lines, ph_bytes_first(input, size / 2), &message);
    ph_local_lines_feed(&lines, ph_bytes_from(input, size / 2), &message);
    ph_local_lines_finish(&lines, &message);
    require(!message.has_overflowed);
    check_lines(ph_buf_view(&message));

    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_local_header header = ph_local_header_find(ph_buf_view(&message));
    require(header.body_at <= message.len);
    require(ph_local_header_lost_field(&header, true).len <= header.strays.len);
    check_header(header.fields, ph_arena_strdup(&arena, ph_bytes_first(input, 40)), &arena);
    check_last_recipient(input, &arena);
    check_appended_recipient(header.fields, &arena);
    ph_arena_fini(&arena);
    ph_buf_fini(&message);
    return 0;
}
