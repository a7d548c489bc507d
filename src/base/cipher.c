/* SPDX-License-Identifier: Apache-2.0 */
/*
 * OpenSSL 3.0 has no XAES. It is AES-256-GCM under a key that two AES blocks derive from the first half of the nonce.
 *
 * Setting up OpenSSL's contexts costs more than encrypting a small value, so each thread keeps its own. Nonces are not buffered: a buffer
 * would be repeated after a fork, or when a virtual machine is cloned.
 */
#include "base/cipher.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <openssl/evp.h>

#include "base/mem.h"

enum { VERSION = 1, BLOCK_BYTES = 16, HALF_NONCE_BYTES = PH_CIPHER_NONCE_BYTES / 2 };

struct ph_cipher {
    uint64_t id; /* unique in the process, unlike its address */
    uint8_t key[PH_CIPHER_KEY_BYTES];
    uint8_t subkey[BLOCK_BYTES]; /* K1 of CMAC */
    EVP_CIPHER *block;
    EVP_CIPHER *gcm;
    const struct ph_rand *rand;
};

/* With valid arguments, OpenSSL fails only for lack of memory. */
static void require(bool is_ok)
{
    if (!is_ok) {
        ph_out_of_memory();
    }
}

/* ---- The contexts of a thread ---- */

struct contexts {
    uint64_t cipher_id;
    EVP_CIPHER_CTX *block; /* with that cipher's key */
    EVP_CIPHER_CTX *gcm;
};

static pthread_key_t contexts_key;

static void free_contexts(void *value)
{
    struct contexts *contexts = value;
    if (contexts != NULL) {
        EVP_CIPHER_CTX_free(contexts->block);
        EVP_CIPHER_CTX_free(contexts->gcm);
        free(contexts);
    }
}

static void create_contexts_key(void)
{
    require(pthread_key_create(&contexts_key, free_contexts) == 0);
}

static struct contexts *contexts_for(const struct ph_cipher *cipher)
{
    struct contexts *contexts = pthread_getspecific(contexts_key);
    if (contexts == NULL) {
        contexts = ph_alloc(sizeof *contexts);
        *contexts = (struct contexts){.block = EVP_CIPHER_CTX_new(), .gcm = EVP_CIPHER_CTX_new()};
        require(contexts->block != NULL && contexts->gcm != NULL &&
                EVP_EncryptInit_ex2(contexts->gcm, cipher->gcm, NULL, NULL, NULL) == 1 &&
                pthread_setspecific(contexts_key, contexts) == 0);
    }
    if (contexts->cipher_id != cipher->id) {
        require(EVP_EncryptInit_ex2(contexts->block, cipher->block, cipher->key, NULL, NULL) == 1);
        contexts->cipher_id = cipher->id;
    }
    return contexts;
}

/* ---- The cipher ---- */

static void encrypt_blocks(const struct contexts *contexts, uint8_t *blocks, int len)
{
    int written = 0;
    require(EVP_EncryptUpdate(contexts->block, blocks, &written, blocks, len) == 1 && written == len);
}

struct ph_cipher *ph_cipher_new(const uint8_t key[PH_CIPHER_KEY_BYTES], const struct ph_rand *rand)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    static atomic_uint_fast64_t last_id;
    pthread_once(&once, create_contexts_key);
    struct ph_cipher *cipher = ph_zalloc(sizeof *cipher);
    cipher->id = atomic_fetch_add(&last_id, 1) + 1;
    uint8_t block[BLOCK_BYTES + 1] = {0};
    memcpy(cipher->key, key, sizeof cipher->key);
    cipher->rand = rand;
    cipher->block = EVP_CIPHER_fetch(NULL, "AES-256-ECB", NULL);
    cipher->gcm = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
    require(cipher->block != NULL && cipher->gcm != NULL);
    encrypt_blocks(contexts_for(cipher), block, BLOCK_BYTES);
    for (size_t i = 0; i < BLOCK_BYTES; i++) {
        cipher->subkey[i] = (uint8_t)((block[i] << 1) | (block[i + 1] >> 7));
    }
    cipher->subkey[BLOCK_BYTES - 1] ^= (uint8_t)((block[0] >> 7) * 0x87);
    explicit_bzero(block, sizeof block);
    return cipher;
}

void ph_cipher_free(struct ph_cipher **cipher)
{
    if (*cipher != NULL) {
        /* Other threads wipe their copy of the key when they end. */
        free_contexts(pthread_getspecific(contexts_key));
        (void)pthread_setspecific(contexts_key, NULL);
        EVP_CIPHER_free((*cipher)->block);
        EVP_CIPHER_free((*cipher)->gcm);
        explicit_bzero(*cipher, sizeof **cipher);
        free(*cipher);
        *cipher = NULL;
    }
}

/* Processes CONTEXT and IN. The caller finishes the result. */
static EVP_CIPHER_CTX *run(const struct ph_cipher *cipher, const uint8_t *nonce, bool encrypts,
                           struct ph_bytes context, struct ph_bytes in, uint8_t *out)
{
    const struct contexts *contexts = contexts_for(cipher);
    EVP_CIPHER_CTX *ctx = contexts->gcm;
    uint8_t key[PH_CIPHER_KEY_BYTES];
    int written = 0;
    for (size_t number = 0; number < 2; number++) {
        uint8_t *block = key + (number * BLOCK_BYTES);
        memcpy(block, (const uint8_t[]){0, (uint8_t)(number + 1), 'X', 0}, 4);
        memcpy(block + 4, nonce, HALF_NONCE_BYTES);
        for (size_t i = 0; i < BLOCK_BYTES; i++) {
            block[i] ^= cipher->subkey[i];
        }
    }
    encrypt_blocks(contexts, key, sizeof key);
    require(in.len <= INT_MAX && context.len <= INT_MAX &&
            EVP_CipherInit_ex2(ctx, NULL, key, nonce + HALF_NONCE_BYTES, encrypts, NULL) == 1);
    explicit_bzero(key, sizeof key);
    require(context.len == 0 || EVP_CipherUpdate(ctx, NULL, &written, context.ptr, (int)context.len) == 1);
    require(in.len == 0 || EVP_CipherUpdate(ctx, out, &written, in.ptr, (int)in.len) == 1);
    return ctx;
}

void ph_cipher_encrypt(const struct ph_cipher *cipher, struct ph_bytes context, struct ph_bytes plain,
                       uint8_t *out)
{
    uint8_t *tag = out + PH_CIPHER_HEAD_BYTES + plain.len;
    int written = 0;
    out[0] = VERSION;
    ph_rand_fill(cipher->rand, out + 1, PH_CIPHER_NONCE_BYTES);
    EVP_CIPHER_CTX *ctx = run(cipher, out + 1, true, context, plain, out + PH_CIPHER_HEAD_BYTES);
    require(EVP_CipherFinal_ex(ctx, tag, &written) == 1 &&
            EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, PH_CIPHER_TAG_BYTES, tag) == 1);
}

int ph_cipher_decrypt(const struct ph_cipher *cipher, struct ph_bytes context, struct ph_bytes value,
                      uint8_t *out, struct ph_error *err)
{
    if (value.len < PH_CIPHER_OVERHEAD || value.len > INT_MAX || value.ptr[0] != VERSION) {
        return ph_fail(err, PH_ECORRUPT, "an encrypted value is malformed");
    }
    const struct ph_bytes text =
        ph_bytes_of(value.ptr + PH_CIPHER_HEAD_BYTES, value.len - PH_CIPHER_OVERHEAD);
    uint8_t tag[PH_CIPHER_TAG_BYTES];
    int written = 0;
    memcpy(tag, text.ptr + text.len, sizeof tag);
    EVP_CIPHER_CTX *ctx = run(cipher, value.ptr + 1, false, context, text, out);
    require(EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, sizeof tag, tag) == 1);
    const bool is_authentic = EVP_CipherFinal_ex(ctx, tag, &written) == 1;
    if (!is_authentic && text.len > 0) {
        explicit_bzero(out, text.len);
    }
    return is_authentic ? PH_OK : ph_fail(err, PH_ECORRUPT, "an encrypted value fails its authentication");
}
