/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/email/index_builder.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/fair_queue.h"
#include "base/jobs.h"
#include "base/map.h"
#include "base/mem.h"
#include "mailbox/email/email_index-private.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/owner.h"

enum { QUEUE_MAX = 1024 };

struct request {
    struct ph_map_node node;
    struct ph_job job;
    struct ph_index_builder *builder;
    struct ph_uuid mailbox;
    size_t user_len;
    char user[];
};

struct ph_index_builder {
    struct ph_mailboxes *mailboxes;
    atomic_bool stop;
    pthread_mutex_t lock; /* for the next two */
    struct ph_map requests;
    struct ph_jobs *jobs;
};

struct ph_index_builder *ph_index_builder_new(struct ph_mailboxes *mailboxes)
{
    struct ph_index_builder *builder = ph_zalloc(sizeof *builder);
    builder->mailboxes = mailboxes;
    pthread_mutex_init(&builder->lock, NULL);
    return builder;
}

void ph_index_builder_free(struct ph_index_builder **builder)
{
    if (*builder == NULL) {
        return;
    }
    atomic_store(&(*builder)->stop, true);
    if ((*builder)->jobs != NULL) {
        ph_jobs_free(&(*builder)->jobs);
    }
    ph_map_fini(&(*builder)->requests, NULL);
    pthread_mutex_destroy(&(*builder)->lock);
    free(*builder);
    *builder = NULL;
}

static void run(struct ph_job *job)
{
    struct request *request = (struct request *)(void *)((char *)job - offsetof(struct request, job));
    struct ph_index_builder *builder = request->builder;
    const struct ph_mailbox mailbox = {.id = request->mailbox,
                                       .user = ph_id_stored(ph_bytes_of(request->user, request->user_len))};
    struct ph_error ignored = {0};
    size_t messages = 0;
    /* A mailbox that was deleted while it waited gets no state row. */
    if (!atomic_load(&builder->stop) &&
        ph_rolls_count(builder->mailboxes, &mailbox, 1, &messages, &ignored) == PH_OK && messages > 0) {
        (void)ph_email_index_build(builder->mailboxes, &mailbox, &builder->stop);
    }
    pthread_mutex_lock(&builder->lock);
    ph_map_remove(&builder->requests, &request->node);
    pthread_mutex_unlock(&builder->lock);
    free(request);
}

static bool has_mailbox(const void *item, const void *id)
{
    return ph_uuid_eq(&((const struct request *)item)->mailbox, id);
}

/* With the lock. */
static void submit(struct ph_index_builder *builder, const struct ph_mailbox *mailbox)
{
    struct request *request = ph_zalloc(sizeof *request + mailbox->user.text.len);
    request->job.run = run;
    request->builder = builder;
    request->mailbox = mailbox->id;
    request->user_len = mailbox->user.text.len;
    memcpy(request->user, mailbox->user.text.ptr, mailbox->user.text.len);
    const struct ph_owners owners = ph_owners_of_user(ph_owner_address(builder->mailboxes, mailbox->user));
    if (ph_jobs_submit_for(builder->jobs, &request->job, &owners) == PH_OK) {
        ph_map_add(&builder->requests, &request->node, ph_hash_uuid(&mailbox->id));
    } else {
        free(request);
    }
}

void ph_index_builder_add(struct ph_index_builder *builder, const struct ph_mailbox *mailbox)
{
    struct ph_error trouble = {0};
    pthread_mutex_lock(&builder->lock);
    if (builder->jobs == NULL &&
        ph_jobs_new(1, QUEUE_MAX, "email-index", &builder->jobs, &trouble) != PH_OK) {
        ph_log_event(builder->mailboxes->log, PH_LOG_WARNING, "email-index", "%s", trouble.text);
    } else if (ph_map_find(&builder->requests, ph_hash_uuid(&mailbox->id), has_mailbox, &mailbox->id) ==
               NULL) {
        submit(builder, mailbox);
    }
    pthread_mutex_unlock(&builder->lock);
}
