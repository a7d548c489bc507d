// SPDX-License-Identifier: Apache-2.0
//! Requests on their way from C to the driver's threads. A thread that sleeps must be woken, which is a system call on
//! both sides: it is woken once for all that is there, so that the statements of a round, or of many sessions at once,
//! cost one.

use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use crate::request::Job;
use crate::session::Shared;

#[derive(Default)]
struct Waiting {
    jobs: Vec<Job>,
    is_told: bool,
}

#[derive(Default)]
pub struct Queue {
    waiting: Mutex<Waiting>,
    news: Notify,
}

impl Queue {
    pub fn push(&self, job: Job) {
        self.waiting.lock().unwrap().jobs.push(job);
    }

    pub fn flush(&self) {
        let mut waiting = self.waiting.lock().unwrap();
        let is_news = !waiting.jobs.is_empty() && !std::mem::replace(&mut waiting.is_told, true);
        drop(waiting);
        if is_news {
            self.news.notify_one();
        }
    }
}

/// Starts what is pushed, for as long as the session's threads run.
pub async fn serve(shared: Arc<Shared>) {
    let mut jobs = Vec::new();
    loop {
        jobs = std::mem::replace(&mut *shared.queue.waiting.lock().unwrap(), Waiting { jobs, is_told: false }).jobs;
        if jobs.is_empty() {
            shared.queue.news.notified().await;
        }
        for job in jobs.drain(..) {
            tokio::spawn(Box::pin(job.run(shared.clone())));
        }
    }
}
