/* SPDX-License-Identifier: Apache-2.0 */
/* Each entry shows its own format: in aliases(5) a colon follows the name. */
#include "migrate/format/alias_list.h"

#include "account/mapping/alias_target.h"
#include "migrate/format/account_text.h"

static bool is_among(uint8_t c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static bool has(struct ph_bytes text, uint8_t c)
{
    return ph_bytes_find(text, c) < text.len;
}

/* Removes the text up to the first of ENDS that is outside quotes and parentheses from *REST. */
static struct ph_bytes take_token(struct ph_bytes *rest, const char *ends)
{
    bool is_quoted = false;
    unsigned depth = 0;
    size_t at = 0;
    for (; at < rest->len && (is_quoted || depth > 0 || !is_among(rest->ptr[at], ends)); at++) {
        const uint8_t c = rest->ptr[at];
        if (is_quoted && c == '\\') {
            at++;
        } else if (c == '"') {
            is_quoted = !is_quoted;
        } else if (!is_quoted && (c == '(' || (c == ')' && depth > 0))) {
            depth = c == '(' ? depth + 1 : depth - 1;
        }
    }
    const struct ph_bytes token = ph_bytes_first(*rest, at);
    *rest = ph_bytes_from(*rest, at);
    return token;
}

static struct ph_bytes unquote(struct ph_bytes text)
{
    const bool is_quoted = text.len > 2 && text.ptr[0] == '"' && text.ptr[text.len - 1] == '"';
    return is_quoted ? ph_bytes_of(text.ptr + 1, text.len - 2) : text;
}

/* Returns WORD if ITEM starts with "WORD:" or ":WORD:", as a transport or an action does. Otherwise the result is empty. */
static struct ph_bytes directive_of(struct ph_bytes item)
{
    item = ph_bytes_starts(item, PH_BYTES("\"")) ? ph_bytes_from(item, 1) : item;
    item = ph_bytes_starts(item, PH_BYTES(":")) ? ph_bytes_from(item, 1) : item;
    size_t len = 0;
    while (len < item.len &&
           is_among((uint8_t)ph_ascii_lower((char)item.ptr[len]), "abcdefghijklmnopqrstuvwxyz-")) {
        len++;
    }
    return ph_bytes_first(item, len < item.len && item.ptr[len] == ':' ? len : 0);
}

/* Refuses the whole entry if the text after ITEM's directive is a reply or a host, which may contain commas. */
static bool refuse_directive(struct ph_alias_entry *entry, struct ph_bytes item, struct ph_arena *arena)
{
    const struct ph_bytes word = directive_of(item);
    if (!ph_bytes_has_word(PH_BYTES("error fail defer unknown maildir discard retry smtp lmtp relay"),
                           word)) {
        return false;
    }
    entry->error = ph_arena_printf(
        arena, "%s: targets are not supported; mail for an unknown address is refused without one",
        ph_arena_strdup(arena, word));
    entry->target_count = 0;
    return true;
}

/* Adds the targets of ITEM, the text between two commas: addresses separated by spaces, or "Name <address>". */
static void read_item(struct ph_alias_entry *entry, struct ph_bytes item, struct ph_arena *arena)
{
    const char *reason = ph_alias_target_unsupported(item);
    if (reason == NULL && directive_of(item).len > 0 && !has(item, '<')) {
        reason = "transports and actions are not supported";
    }
    if (reason != NULL) {
        if (entry->error == NULL || strlen(entry->error) < 400) {
            entry->error =
                ph_arena_printf(arena, "%s%s%s: %s", entry->error == NULL ? "" : entry->error,
                                entry->error == NULL ? "" : "; ", ph_account_text_quote(item, arena), reason);
        }
        return;
    }
    const size_t open = ph_bytes_find(item, '<');
    if (open < item.len && item.ptr[item.len - 1] == '>' && !has(ph_bytes_from(item, open + 1), '<') &&
        !has(ph_bytes_first(item, open), '@')) {
        item = ph_bytes_from(item, open);
    }
    while (item.len > 0) {
        struct ph_bytes target = unquote(take_token(&item, " \t"));
        item = ph_account_text_trim(item);
        if (target.len > 2 && target.ptr[0] == '<' && target.ptr[target.len - 1] == '>') {
            target = ph_bytes_of(target.ptr + 1, target.len - 2);
        }
        target = ph_bytes_starts(target, PH_BYTES("\\")) ? ph_bytes_from(target, 1) : target;
        if (ph_alias_target_unsupported(target) != NULL) {
            entry->error = ph_arena_printf(arena, "%s: %s", ph_account_text_quote(target, arena),
                                           ph_alias_target_unsupported(target));
        } else if (target.len > 0 && target.ptr[0] != '(') {
            entry->targets[entry->target_count++] = target;
        }
    }
}

static void read_entry(struct ph_alias_entry *entry, struct ph_bytes rest, struct ph_arena *arena)
{
    entry->source = unquote(take_token(&rest, ": \t"));
    rest = ph_account_text_trim(rest);
    const bool is_virtual = !ph_bytes_starts(rest, PH_BYTES(":")) ||
                            ph_bytes_has_word(PH_BYTES("include blackhole"), directive_of(rest));
    rest = is_virtual ? rest : ph_account_text_trim(ph_bytes_from(rest, 1));
    if (ph_bytes_starts(entry->source, PH_BYTES("/")) || ph_bytes_starts(entry->source, PH_BYTES("!/"))) {
        entry->error = "regular expressions are not supported";
        return;
    }
    if (is_virtual && !has(entry->source, '@') && has(entry->source, '.') && !has(rest, '@') &&
        !has(rest, ',')) {
        entry->skipped = "declares a virtual alias domain, which posthouse domain add does";
        return;
    }
    rest = ph_bytes_ieq(rest, PH_BYTES(":blackhole:")) ? PH_BYTES("/dev/null") : rest;
    size_t most = 1;
    for (size_t i = 0; i < rest.len; i++) {
        most += is_among(rest.ptr[i], ", \t");
    }
    entry->targets = ph_arena_alloc(arena, most * sizeof *entry->targets);
    while (rest.len > 0) {
        const struct ph_bytes item = ph_account_text_trim(take_token(&rest, ","));
        if (refuse_directive(entry, item, arena)) {
            return;
        }
        read_item(entry, item, arena);
        rest = ph_bytes_from(rest, 1);
    }
    if (entry->error == NULL && (entry->target_count == 0 || entry->source.len == 0)) {
        entry->error = "expected a name and at least one target";
        entry->target_count = 0;
    }
}

/* Cuts a comment that follows white space. */
static struct ph_bytes without_comment(struct ph_bytes line)
{
    struct ph_bytes rest = line;
    while (rest.len > 0 && rest.ptr[0] != '#') {
        (void)take_token(&rest, " \t");
        rest = ph_bytes_from(rest, 1);
    }
    return ph_account_text_trim(ph_bytes_first(line, line.len - rest.len));
}

static void end_entry(struct ph_buf *joined, unsigned line, struct ph_arena *arena, ph_alias_entries *out)
{
    struct ph_alias_entry entry = {.line = line};
    if (joined->has_overflowed) {
        entry.error = "the entry is longer than 1 MiB";
        ph_array_push(out, entry);
    } else if (joined->len > 0) {
        read_entry(&entry, ph_account_text_trim(ph_arena_bytes(arena, ph_buf_view(joined))), arena);
        ph_array_push(out, entry);
    }
    ph_buf_clear(joined);
}

void ph_alias_list_read(struct ph_bytes text, struct ph_arena *arena, ph_alias_entries *out)
{
    struct ph_buf joined = PH_BUF(PH_ALIAS_LIST_LINE_MAX);
    unsigned first = 0;
    for (unsigned number = 1; text.len > 0; number++) {
        const struct ph_bytes line = ph_account_text_take(&text, '\n');
        const struct ph_bytes content = without_comment(line);
        if (content.len == 0) {
            continue;
        }
        if (first == 0 || !is_among(line.ptr[0], " \t")) {
            end_entry(&joined, first, arena, out);
            first = number;
        }
        ph_buf_bytes(&joined, content);
        ph_buf_byte(&joined, ' ');
    }
    end_entry(&joined, first, arena, out);
    ph_buf_fini(&joined);
}
