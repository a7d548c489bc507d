/* SPDX-License-Identifier: Apache-2.0 */
/* imap4flags (RFC 5232). A set of flags is stored as one string, with spaces between the flags. */
#include "sieve/run-private.h"

static bool is_flag(struct ph_bytes flag)
{
    return ph_sieve_is_atom(flag) ||
           ph_bytes_has_word(PH_BYTES("\\Seen \\Answered \\Flagged \\Deleted \\Draft"), flag);
}

static bool contains(struct ph_sieve_run *run, struct ph_sieve_strings flags, struct ph_bytes flag)
{
    for (size_t i = 0; i < flags.count && ph_sieve_spend(run, 1 + flag.len / 4); i++) {
        if (ph_bytes_ieq(flags.items[i], flag)) {
            return true;
        }
    }
    return false;
}

struct ph_sieve_strings ph_sieve_split_flags(struct ph_sieve_run *run, struct ph_sieve_strings lists,
                                             bool is_flag_set)
{
    PH_ARRAY(struct ph_bytes) flags = {0};
    for (size_t i = 0; i < lists.count && ph_sieve_spend(run, lists.items[i].len); i++) {
        struct ph_bytes rest = lists.items[i];
        while (rest.len > 0 && ph_sieve_hold_scratch(run, sizeof rest)) {
            struct ph_bytes flag = ph_bytes_next_word(&rest);
            struct ph_sieve_strings earlier = {flags.items, flags.count};
            if (flag.len > 0 && (!is_flag_set || (is_flag(flag) && !contains(run, earlier, flag)))) {
                ph_array_push(&flags, flag);
            }
        }
    }
    struct ph_sieve_strings result = {NULL, flags.count};
    if (flags.count > 0) {
        result.items = ph_arena_copy(&run->scratch, flags.items, flags.count * sizeof *flags.items);
    }
    ph_array_fini(&flags);
    return result;
}

static struct ph_sieve_strings flags_in(struct ph_sieve_run *run, const struct ph_buf *variable)
{
    struct ph_bytes text = ph_buf_view(variable);
    return ph_sieve_split_flags(run, (struct ph_sieve_strings){&text, 1}, true);
}

static void put_flags_except(struct ph_sieve_run *run, struct ph_sieve_strings flags,
                             struct ph_sieve_strings excluded)
{
    for (size_t i = 0; i < flags.count; i++) {
        if (run->text.len + flags.items[i].len < PH_SIEVE_VALUE_BYTES_MAX &&
            !contains(run, excluded, flags.items[i])) {
            ph_buf_str(&run->text, run->text.len > 0 ? " " : "");
            ph_buf_bytes(&run->text, flags.items[i]);
        }
    }
}

void ph_sieve_change_flags(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    const struct ph_sieve_strings none = {NULL, 0};
    struct ph_sieve_strings given =
        ph_sieve_split_flags(run, ph_sieve_expand_list(run, node->arguments[1]), true);
    const struct ph_sieve_argument *name = node->arguments[0];
    struct ph_buf *variable = name == NULL ? &run->flags : ph_sieve_variable(run, name->strings->variable);
    struct ph_sieve_strings old = node->op == PH_SIEVE_OP_SETFLAG ? none : flags_in(run, variable);
    ph_buf_clear(&run->text);
    if (node->op == PH_SIEVE_OP_REMOVEFLAG) {
        put_flags_except(run, old, given);
    } else {
        put_flags_except(run, old, none);
        put_flags_except(run, given, old);
    }
    ph_sieve_assign(run, variable, ph_buf_view(&run->text));
}

bool ph_sieve_test_hasflag(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_sieve_match match = ph_sieve_match_begin(run, node);
    if (!ph_sieve_has(node, PH_SIEVE_TAG(REGEX) | PH_SIEVE_TAG(MATCHES))) {
        match.keys = ph_sieve_split_flags(run, match.keys, false);
    }
    const struct ph_sieve_argument *names = node->arguments[0];
    for (size_t i = 0; i < (names == NULL ? 1 : names->count) && ph_sieve_match_continues(&match); i++) {
        struct ph_sieve_strings flags =
            flags_in(run, names == NULL ? &run->flags : ph_sieve_variable(run, names->strings[i].variable));
        for (size_t flag = 0; flag < flags.count && ph_sieve_match_continues(&match); flag++) {
            (void)ph_sieve_match_value(&match, flags.items[flag]);
        }
    }
    return ph_sieve_match_end(&match);
}

struct ph_sieve_strings ph_sieve_action_flags(struct ph_sieve_run *run, const struct ph_sieve_argument *flags)
{
    struct ph_sieve_strings set = flags == NULL
                                      ? flags_in(run, &run->flags)
                                      : ph_sieve_split_flags(run, ph_sieve_expand_list(run, flags), true);
    if (set.count == 0 || !ph_sieve_hold(run, set.count * sizeof *set.items)) {
        return (struct ph_sieve_strings){NULL, 0};
    }
    struct ph_bytes *items = ph_arena_alloc(&run->arena, set.count * sizeof *items);
    for (size_t i = 0; i < set.count; i++) {
        items[i] = ph_sieve_keep_text(run, set.items[i]);
    }
    return (struct ph_sieve_strings){items, set.count};
}
