/* SPDX-License-Identifier: Apache-2.0 */
#include "html.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "message.h"
#include "peer.h"

enum { COLUMNS = 73, BLOCKS_PER_DESIGN = 32, TOKEN_BYTES = 96, TEXT_BYTES = 240, BLOCK_BYTES = 4096 };

#define OPENING                                                                          \
    "<!DOCTYPE html>\r\n<html lang=3D\"en\"><head><meta charset=3D\"utf-8\"></head>\r\n" \
    "<body><table role=3D\"presentation\" width=3D\"100%\">\r\n"
#define CLOSING "</table></body></html>\r\n"

static void encode(FILE *out, const char *text)
{
    int column = 0;
    for (; *text != '\0'; text++) {
        if (*text == '\n' || column >= COLUMNS) {
            fputs(*text == '\n' ? "\r\n" : "=\r\n", out);
            column = 0;
        }
        if (*text != '\n') {
            const bool is_encoded = *text == '=' || (*text == '.' && column == 0);
            column += fprintf(out, is_encoded ? "=%02X" : "%c", *text);
        }
    }
}

static void make_token(uint64_t *random, char out[TOKEN_BYTES + 1])
{
    static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    for (int i = 0; i < TOKEN_BYTES; i++) {
        out[i] = alphabet[next_random(random, 64)];
    }
    out[TOKEN_BYTES] = '\0';
}

/* Takes real text from a random place, with single spaces and without markup characters. */
static void make_text(uint64_t *random, const struct corpus *corpus, char out[TEXT_BYTES + 1])
{
    const size_t end = corpus->entries[corpus->count].body;
    size_t used = 0;
    for (size_t at = next_random(random, (uint32_t)end); at < end && used < TEXT_BYTES; at++) {
        if (strchr(" \t\r\n<>&", corpus->bodies[at]) == NULL) {
            out[used++] = corpus->bodies[at];
        } else if (used > 0 && out[used - 1] != ' ') {
            out[used++] = ' ';
        }
    }
    out[used] = '\0';
}

static void make_block(uint64_t *random, const struct corpus *corpus, unsigned design, char *out)
{
    static const char *const fonts[] = {"Helvetica,Arial,sans-serif", "Georgia,'Times New Roman',serif",
                                        "'Segoe UI',Roboto,Verdana,sans-serif"};
    const char *font = fonts[design % 3];
    const unsigned colour = design * 2654435761U >> 8;
    const unsigned padding = 4 * (1 + next_random(random, 8));
    char links[2][TOKEN_BYTES + 1];
    char image[TOKEN_BYTES + 1];
    char text[TEXT_BYTES + 1];
    make_token(random, links[0]);
    make_token(random, links[1]);
    make_token(random, image);
    make_text(random, corpus, text);
    snprintf(
        out, BLOCK_BYTES,
        "<tr><td align=\"center\" valign=\"top\" style=\"padding:%upx 24px;background-color:#ffffff;\">\n"
        "  <!--[if mso]><table width=\"600\" cellpadding=\"0\" cellspacing=\"0\"><tr><td><![endif]-->\n"
        "  <table role=\"presentation\" border=\"0\" cellpadding=\"0\" cellspacing=\"0\" width=\"100%%\" "
        "class=\"block-%u\" style=\"max-width:600px;border-collapse:collapse;mso-table-lspace:0pt;\">\n"
        "    <tr><td class=\"image\"><a href=\"https://click.sender%u.example/c/%s\" target=\"_blank\">"
        "<img src=\"https://static.sender%u.example/%.24s.jpg\" width=\"552\" height=\"%u\" alt=\"\" "
        "style=\"display:block;border:0;outline:none;max-width:100%%;height:auto;\"></a></td></tr>\n"
        "    <tr><td style=\"font-family:%s;font-size:16px;line-height:24px;color:#333333;padding:%upx 0;\">"
        "<p style=\"margin:0 0 12px 0;mso-line-height-rule:exactly;\">%s</p></td></tr>\n"
        "    <tr><td align=\"left\" bgcolor=\"#%06x\" style=\"border-radius:4px;padding:12px 18px;\">"
        "<a href=\"https://click.sender%u.example/c/%s?utm_source=newsletter&amp;utm_medium=email\" "
        "style=\"font-family:%s;font-weight:bold;color:#ffffff;text-decoration:none;\">"
        "Read&nbsp;more</a></td></tr>\n"
        "  </table>\n  <!--[if mso]></td></tr></table><![endif]-->\n</td></tr>\n",
        padding, next_random(random, 100), design, links[0], design, image, 120 + next_random(random, 300),
        font, padding / 2, text, colour, design, links[1], font);
}

void html_make(struct html *html, const struct corpus *corpus)
{
    size_t size = 0;
    FILE *out = open_memstream(&html->text, &size);
    if (out == NULL) {
        fail("out of memory");
    }
    uint64_t random = 88172645463325252ULL;
    html->starts[0] = 0;
    for (unsigned i = 0; i < HTML_BLOCKS; i++) {
        char block[BLOCK_BYTES];
        make_block(&random, corpus, i / BLOCKS_PER_DESIGN, block);
        encode(out, block);
        html->starts[i + 1] = (size_t)ftell(out);
    }
    if (fclose(out) != 0) {
        fail("out of memory");
    }
}

char *html_add(char *out, const struct html *html, size_t first, size_t budget)
{
    const char *end = out + budget - strlen(CLOSING);
    out = put(out, OPENING);
    for (size_t i = first % HTML_BLOCKS;; i = (i + 1) % HTML_BLOCKS) {
        const size_t len = html->starts[i + 1] - html->starts[i];
        if (out + len > end) {
            return put(out, CLOSING);
        }
        out = mempcpy(out, html->text + html->starts[i], len);
    }
}
