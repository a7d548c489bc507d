/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments and macros of each stage, with the values that Postfix gives them. */
#include "delivery/filter/milter-private.h"
#include "milter/packet.h"

static void add_macro(struct ph_milter_session *session, const char *name, const char *value)
{
    if (value != NULL) {
        const struct ph_milter_macro macro = {name, ph_arena_strdup(&session->arena, ph_bytes_str(value))};
        ph_array_push(&session->request.macros, macro);
    }
}

/* A client on a unix socket appears as 127.0.0.1, as mail from Postfix's sendmail command does. */
static const char *ip_of(struct ph_milter_session *session, const struct ph_address *address)
{
    if (address->family == PH_ADDRESS_UNIX) {
        return "127.0.0.1";
    }
    char *text = ph_arena_alloc(&session->arena, PH_ADDRESS_TEXT_MAX);
    ph_address_format_ip(address, text);
    return text;
}

static const char *domain_of(const char *address)
{
    const char *at = strrchr(address, '@');
    return at == NULL ? "" : at + 1;
}

static void add_tls_macros(struct ph_milter_session *session, const struct ph_smtp_filter_call *call)
{
    if (call->tls_version != NULL) {
        const char *cipher = call->tls_cipher;
        add_macro(session, "tls_version", call->tls_version);
        add_macro(session, "cipher", cipher);
        add_macro(session, "cipher_bits", strstr(cipher, "128") != NULL ? "128" : "256");
        add_macro(session, "cert_subject", call->certificate_subject);
        add_macro(session, "cert_issuer", call->certificate_issuer);
    }
}

static void add_macros(struct ph_milter_session *session, const struct ph_smtp_filter_call *call)
{
    add_macro(session, "j", session->config->hostname);
    add_macro(session, "v", "Posthouse " PH_VERSION);
    add_macro(session, "daemon_name", session->config->hostname);
    add_macro(session, "daemon_addr", ip_of(session, &call->client->local));
    add_macro(session, "daemon_port", ph_arena_printf(&session->arena, "%d", call->client->local.port));
    add_tls_macros(session, call);
    if (call->user != NULL) {
        add_macro(session, "auth_type", call->mechanism);
        add_macro(session, "auth_authen", call->user);
    }
    if (call->delivery != NULL) {
        add_macro(session, "i", ph_delivery_id(call->delivery));
        add_macro(session, "mail_addr", call->sender);
        add_macro(session, "mail_host", domain_of(call->sender));
        add_macro(session, "mail_mailer", call->may_relay ? "local" : "smtp");
    }
    if (call->recipient != NULL) {
        add_macro(session, "rcpt_addr", call->recipient);
        add_macro(session, "rcpt_host", domain_of(call->recipient));
        add_macro(session, "rcpt_mailer",
                  ph_delivery_queued_address(call->delivery, call->recipient_index) != NULL ? "smtp"
                                                                                            : "local");
    }
}

static void put_envelope(struct ph_buf *out, const char *address, const char *parameters)
{
    ph_buf_byte(out, '<');
    ph_buf_str(out, address);
    ph_milter_put_text(out, PH_BYTES(">"));
    for (struct ph_bytes rest = ph_bytes_trim(ph_bytes_str(parameters)); rest.len > 0;) {
        ph_milter_put_text(out, ph_bytes_next_word(&rest));
    }
}

static int read_body(void *ctx, uint64_t offset, void *out, size_t len, struct ph_error *err)
{
    return ph_delivery_read_body(ctx, offset, out, len, err);
}

static void add_content(struct ph_milter_session *session, struct ph_delivery *delivery)
{
    struct ph_milter_request *request = &session->request;
    /* The protocol has only fields and a body. Any other text would reach the reader unscanned. */
    if (ph_delivery_repair_header(delivery, &request->error) != PH_OK ||
        ph_delivery_header(delivery, &request->fields, &request->error) != PH_OK) {
        (void)ph_fail(&request->error, PH_EBUSY, "cannot read the message: %s", request->error.text);
    }
    ph_delivery_init_spool(delivery, &session->new_body);
    request->new_body = &session->new_body;
    request->body_bytes = ph_delivery_body_size(delivery);
    request->read_body = read_body;
    request->body_ctx = delivery;
}

void ph_milter_session_prepare(struct ph_milter_session *session)
{
    static const enum ph_milter_stage stages[] = {
        [PH_SMTP_STAGE_CONNECT] = PH_MILTER_CONNECT, [PH_SMTP_STAGE_HELO] = PH_MILTER_HELO,
        [PH_SMTP_STAGE_MAIL] = PH_MILTER_MAIL,       [PH_SMTP_STAGE_RCPT] = PH_MILTER_RCPT,
        [PH_SMTP_STAGE_DATA] = PH_MILTER_DATA,       [PH_SMTP_STAGE_MESSAGE] = PH_MILTER_MESSAGE,
        [PH_SMTP_STAGE_UNKNOWN] = PH_MILTER_UNKNOWN,
    };
    const struct ph_smtp_filter_call *call = session->call;
    struct ph_buf *out = &session->arguments;
    session->request = (struct ph_milter_request){.stage = stages[call->stage], .arena = &session->arena};
    add_macros(session, call);
    switch (call->stage) {
    case PH_SMTP_STAGE_HELO: ph_milter_put_text(out, ph_bytes_str(call->helo)); break;
    case PH_SMTP_STAGE_MAIL: put_envelope(out, call->sender, call->parameters); break;
    case PH_SMTP_STAGE_RCPT: put_envelope(out, call->recipient, call->parameters); break;
    case PH_SMTP_STAGE_UNKNOWN: ph_milter_put_text(out, ph_bytes_str(call->parameters)); break;
    case PH_SMTP_STAGE_MESSAGE: add_content(session, call->delivery); break;
    default: break;
    }
    session->request.arguments = ph_buf_view(out);
}

void ph_milter_session_add_peer(struct ph_milter_session *session)
{
    const struct ph_peer_name *peer = &session->peer;
    const char *ip = ip_of(session, &peer->address);
    const char *name = peer->is_verified ? peer->name : "unknown";
    add_macro(session, "_", ph_arena_printf(&session->arena, "%s [%s]", name, ip));
    add_macro(session, "client_addr", ip);
    add_macro(session, "client_port", ph_arena_printf(&session->arena, "%d", peer->address.port));
    add_macro(session, "client_name", name);
    add_macro(session, "client_ptr", peer->name[0] != '\0' ? peer->name : "unknown");
    if (session->request.stage == PH_MILTER_CONNECT) {
        struct ph_buf *out = &session->arguments;
        ph_milter_put_text(
            out, ph_bytes_str(peer->is_verified ? name : ph_arena_printf(&session->arena, "[%s]", ip)));
        ph_buf_byte(out, strchr(ip, ':') != NULL ? '6' : '4');
        ph_buf_byte(out, (uint8_t)(peer->address.port >> 8));
        ph_buf_byte(out, (uint8_t)peer->address.port);
        ph_milter_put_text(out, ph_bytes_str(ip));
        session->request.arguments = ph_buf_view(out);
    }
}

void ph_milter_session_clear(struct ph_milter_session *session)
{
    struct ph_milter_request *request = &session->request;
    if (request->new_body != NULL) {
        ph_spool_fini(request->new_body);
    }
    ph_array_fini(&request->macros);
    ph_array_fini(&request->changes.list);
    *request = (struct ph_milter_request){0};
    ph_buf_clear(&session->arguments);
    ph_arena_reset(&session->arena);
}
