/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/quota_text.h"

#include "account/address.h"
#include "base/local.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "delivery/intake/from.h"
#include "delivery/notice/notice.h"
#include "mailbox/user/quota.h"
#include "mime/date.h"
#include "mime/field_writer.h"

/* ---- Placeholders ---- */

static const char *number_text(struct ph_arena *arena, uint64_t number)
{
    return ph_arena_printf(arena, "%llu", (unsigned long long)number);
}

/* Returns a rounded size, such as "1.5 GB". */
static const char *size_text(const struct ph_wording *wording, struct ph_arena *arena, uint64_t octets)
{
    static const char *const units[] = {PH_TEXT("{{number}} bytes"), PH_TEXT("{{number}} kB"),
                                        PH_TEXT("{{number}} MB"), PH_TEXT("{{number}} GB"),
                                        PH_TEXT("{{number}} TB")};
    unsigned unit = 0;
    uint64_t tenths = octets * 10;
    while (tenths >= 10000 && unit + 1 < sizeof units / sizeof units[0]) {
        tenths /= 1000;
        unit++;
    }
    const char *number = number_text(arena, tenths / 10);
    if (unit > 0 && tenths < 100) {
        number = ph_say(wording, arena, PH_TEXT("{{integer}}.{{fraction}}"), "integer", number, "fraction",
                        number_text(arena, tenths % 10), NULL);
    }
    return ph_say(wording, arena, units[unit], "number", number, NULL);
}

/* Appends the usage or the maximum, in terms of the limit that is closer to being reached. */
static void put_amount(struct ph_buf *out, const struct ph_quota_letter *letter, bool is_limit)
{
    const struct ph_quota *quota = letter->quota;
    struct ph_quota by_size = *quota;
    by_size.max[PH_QUOTA_MESSAGES] = PH_QUOTA_UNLIMITED;
    if (ph_quota_percent(&by_size) == ph_quota_percent(quota)) {
        PH_LOCAL_ARENA(arena);
        ph_buf_str(out, size_text(&letter->wording, &arena,
                                  is_limit ? quota->max[PH_QUOTA_OCTETS] : quota->usage.octets));
    } else {
        ph_buf_u64(out, is_limit ? quota->max[PH_QUOTA_MESSAGES] : quota->usage.messages);
    }
}

static bool take(struct ph_bytes *rest, const char *prefix)
{
    const bool has_prefix = ph_bytes_starts(*rest, ph_bytes_str(prefix));
    *rest = ph_bytes_from(*rest, has_prefix ? strlen(prefix) : 0);
    return has_prefix;
}

/* Appends TEXT with its placeholders replaced. Returns the rest from the first unknown one, which is empty if there is none. */
static struct ph_bytes fill(struct ph_buf *out, struct ph_bytes text, const struct ph_quota_letter *letter)
{
    while (text.len > 0) {
        if (take(&text, "{percent}")) {
            ph_buf_u64(out, ph_quota_percent(letter->quota));
        } else if (take(&text, "{used}")) {
            put_amount(out, letter, false);
        } else if (take(&text, "{limit}")) {
            put_amount(out, letter, true);
        } else if (take(&text, "{user}")) {
            ph_buf_bytes(out, letter->address);
        } else if (take(&text, "{{")) {
            ph_buf_byte(out, '{');
        } else if (take(&text, "}}")) {
            ph_buf_byte(out, '}');
        } else if (text.ptr[0] == '{') {
            break;
        } else {
            ph_buf_byte(out, text.ptr[0]);
            text = ph_bytes_from(text, 1);
        }
    }
    return text;
}

/* ---- Checks ---- */

static int check_length(struct ph_bytes text, size_t max, struct ph_error *err)
{
    return text.len <= max
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "expected at most %zu bytes, found %zu", max, text.len);
}

static int check_placeholders(struct ph_bytes text, struct ph_error *err)
{
    const struct ph_quota quota = {.max = {PH_QUOTA_UNLIMITED, PH_QUOTA_UNLIMITED}};
    struct ph_buf ignored = PH_BUF(SIZE_MAX);
    const struct ph_bytes rest =
        fill(&ignored, text, &(struct ph_quota_letter){.address = PH_BYTES(""), .quota = &quota});
    ph_buf_fini(&ignored);
    if (rest.len == 0) {
        return PH_OK;
    }
    size_t len = 1;
    while (len < rest.len && rest.ptr[len] > ' ' && rest.ptr[len - 1] != '}' &&
           (len < 40 || (rest.ptr[len] & 0xC0) == 0x80)) {
        len++;
    }
    return ph_fail(
        err, PH_EINVALID,
        "unknown placeholder \"%.*s\"; use {percent}, {used}, {limit} or {user}, or {{ for a brace", (int)len,
        (const char *)rest.ptr);
}

int ph_quota_template_check_subject(struct ph_bytes subject, struct ph_error *err)
{
    PH_TRY(check_length(subject, PH_QUOTA_FIELD_BYTES_MAX, err));
    return check_placeholders(subject, err);
}

int ph_quota_template_check_text(struct ph_bytes text, struct ph_error *err)
{
    PH_TRY(check_length(text, PH_QUOTA_TEXT_BYTES_MAX, err));
    return check_placeholders(text, err);
}

/* Returns false unless FROM is exactly one address, with an optional name. A client without UTF-8 must be able to reply to it. */
static bool parse_from(struct ph_bytes from, struct ph_arena *arena, struct ph_bytes *out_name,
                       struct ph_bytes *out_address)
{
    struct ph_mime_address_reader reader = ph_mime_addresses(from);
    struct ph_mime_address address;
    struct ph_bytes canonical;
    if (!ph_mime_address_next(&reader, arena, &address) || address.kind != PH_MIME_ADDRESS_MAILBOX ||
        address.mailbox.len == 0) {
        return false;
    }
    *out_name = address.name;
    *out_address = ph_mime_address_text(&address, arena);
    return !ph_mime_address_next(&reader, arena, &address) && ph_utf8_is_ascii(*out_address) &&
           ph_address_canonical(*out_address, arena, &canonical, NULL) == PH_OK;
}

int ph_quota_template_check_from(struct ph_bytes from, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name;
    struct ph_bytes address;
    PH_TRY(check_length(from, PH_QUOTA_FIELD_BYTES_MAX, err));
    if (!parse_from(from, &arena, &name, &address)) {
        return ph_fail(
            err, PH_EINVALID,
            "expected one ASCII address with an optional name, such as Help desk <help@example.org>; "
            "put a name with punctuation in double quotes");
    }
    return PH_OK;
}

/* ---- The message ---- */

static void put_from(struct ph_buf *out, struct ph_bytes from, const struct ph_quota_letter *letter,
                     struct ph_arena *arena)
{
    static const char english[] = PH_TEXT("Mail server");
    const struct ph_wording *wording = &letter->wording;
    const char *own = wording->site_name != NULL ? wording->site_name : ph_say(wording, arena, english, NULL);
    const char *postmaster = ph_arena_printf(arena, "postmaster@%s", letter->hostname);
    struct ph_bytes name;
    struct ph_bytes address;
    if (from.len > 0 && parse_from(from, arena, &name, &address)) {
        ph_notice_put_author(out, name, address);
    } else if (strcmp(own, english) == 0) {
        ph_buf_printf(out, "From: %s <%s>\r\n", own, postmaster);
    } else {
        ph_notice_put_author(out, ph_bytes_str(own), ph_bytes_str(postmaster));
    }
}

static void put_built_in_text(struct ph_buf *out, const struct ph_quota_letter *letter,
                              struct ph_arena *arena)
{
    const struct ph_quota *quota = letter->quota;
    const struct ph_wording *wording = &letter->wording;
    const char *help = ph_say_help_desk(wording, arena);
    ph_buf_printf(out, "%s\n\n",
                  ph_say(wording, arena, PH_TEXT("Current quota usage of your account:"), NULL));
    if (quota->max[PH_QUOTA_OCTETS] != PH_QUOTA_UNLIMITED) {
        ph_buf_printf(out, "    %s\n",
                      ph_say(wording, arena, PH_TEXT("{{used}} of {{limit}} used"), "used",
                             size_text(wording, arena, quota->usage.octets), "limit",
                             size_text(wording, arena, quota->max[PH_QUOTA_OCTETS]), NULL));
    }
    if (quota->max[PH_QUOTA_MESSAGES] != PH_QUOTA_UNLIMITED) {
        ph_buf_printf(out, "    %s\n",
                      ph_say(wording, arena, PH_TEXT("{{used}} of {{limit}} messages stored"), "used",
                             number_text(arena, quota->usage.messages), "limit",
                             number_text(arena, quota->max[PH_QUOTA_MESSAGES]), NULL));
    }
    ph_buf_printf(
        out, "\n%s\n",
        ph_say(wording, arena,
               PH_TEXT("When the account is full, new mail is rejected and you cannot save messages or\n"
                       "drafts. You can still read and delete mail. To free space, delete messages you\n"
                       "no longer need and empty the trash, which also counts towards the quota."),
               NULL));
    if (help != NULL) {
        ph_buf_printf(out, "\n%s\n", help);
    }
}

void ph_quota_letter_put(struct ph_buf *out, const struct ph_quota_template *template,
                         const struct ph_quota_letter *letter)
{
    PH_LOCAL_BUF(filled, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    put_from(out, template->from, letter, &arena);
    ph_buf_str(out, "To: <");
    ph_idna_put_address(out, letter->address);
    ph_buf_str(out, ">\r\nSubject: ");
    if (template->subject.len > 0) {
        (void)fill(&filled, template->subject, letter);
    } else {
        ph_buf_str(&filled, ph_say(&letter->wording, &arena, PH_TEXT("Your mailbox is {{percent}}% full"),
                                   "percent", number_text(&arena, ph_quota_percent(letter->quota)), NULL));
    }
    ph_header_put_text(out, ph_buf_view(&filled), sizeof "Subject: " - 1);
    ph_buf_str(out, "\r\nDate: ");
    ph_date_put(out, letter->now_us);
    ph_buf_str(out, "\r\nMIME-Version: 1.0\r\nAuto-Submitted: auto-generated\r\n");
    ph_buf_clear(&filled);
    if (template->text.len > 0) {
        (void)fill(&filled, template->text, letter);
    } else {
        put_built_in_text(&filled, letter, &arena);
    }
    ph_notice_put_text(out, ph_buf_view(&filled));
}
