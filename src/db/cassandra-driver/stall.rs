// SPDX-License-Identifier: Apache-2.0
//! Detects a coordinator that keeps its connections but does not answer, as in a long GC pause.
//!
//! A slow request makes the driver probe its coordinator. A node that answers neither the probe nor any other request
//! counts as stalled until it answers the probe. New requests avoid it (policy.rs), and those that wait for it are sent
//! to another node if they may be repeated. A node that is only overloaded keeps answering, so it does not count as stalled.
//!
//! A repeatable request without consensus that has waited for half the session's request timeout is also sent to
//! another node, within the budget of policy.rs. The crate's speculative execution is not used for this: it withholds an
//! error, such as Unavailable, until its timer fires.

use std::future::{Future, pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use scylla::cluster::Node;
use scylla::errors::ExecutionError;
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::policies::retry::FallthroughRetryPolicy;
use scylla::statement::{Consistency, Statement};
use tokio::time::{sleep, timeout};

use crate::error::is_for_tombstones;
use crate::policy::TRIED;
use crate::request::Answer;
use crate::session::Site;

/// How often a waiting request checks its coordinator.
const CHECK_INTERVAL: Duration = Duration::from_millis(150);
/// A probed node that answers nothing for this long is stalled.
const SILENCE: Duration = Duration::from_millis(300);
/// The keepalive normally closes the connection before this.
const PROBE_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the output of the future that completes first.
pub async fn race<T>(mut a: Pin<&mut impl Future<Output = T>>, mut b: Pin<&mut impl Future<Output = T>>) -> T {
    poll_fn(|context| {
        let polled = a.as_mut().poll(context);
        if polled.is_ready() { polled } else { b.as_mut().poll(context) }
    })
    .await
}

async fn probe(site: Site, node: Arc<Node>) {
    let figures = site.figures.node(node.host_id.as_u128());
    let mut statement = Statement::new("SELECT key FROM system.local WHERE key = 'local'");
    statement.set_load_balancing_policy(Some(SingleTargetLoadBalancingPolicy::new(NodeIdentifier::Node(node), None)));
    statement.set_retry_policy(Some(Arc::new(FallthroughRetryPolicy)));
    statement.set_consistency(Consistency::One);
    statement.set_request_timeout(Some(PROBE_TIMEOUT));
    let mut answer = pin!(site.session.query_unpaged(statement, ()));
    loop {
        let answered_us = figures.total_us.load(Relaxed);
        if timeout(SILENCE, answer.as_mut()).await.is_ok() {
            break;
        }
        site.figures.set_stalled(&figures, figures.total_us.load(Relaxed) == answered_us);
    }
    // The node has answered, or has lost its connection and gets no requests anyway.
    site.figures.set_stalled(&figures, false);
    sleep(CHECK_INTERVAL).await;
    figures.is_probed.store(false, Relaxed);
}

/// Reports whether another node should take over a request from NODE: NODE is known to be stalled, or the request
/// IS_OVERDUE and the budget pays for it. Starts a probe if none is running.
fn check(site: &Site, node: &Arc<Node>, is_overdue: bool) -> bool {
    let cluster = site.session.get_cluster_state();
    if !cluster.get_nodes_info().iter().any(|other| other.host_id != node.host_id && other.is_connected()) {
        return false;
    }
    let figures = site.figures.node(node.host_id.as_u128());
    if !figures.is_probed.swap(true, Relaxed) {
        tokio::spawn(probe(site.clone(), node.clone()));
    }
    figures.is_stalled.load(Relaxed) || (is_overdue && site.figures.budget.spend())
}

/// Runs SEND. If its coordinator stalls or is slow, and MAY_REPEAT is set, runs it a second time, and returns the first
/// success or the failure of the first run. A refusal for tombstones counts from either run, because the caller then
/// reads a narrower slice. Must be called within a scope of TRIED.
pub async fn send_around_stalls<F>(site: &Site, may_repeat: bool, send: impl Fn() -> F) -> Answer
where
    F: Future<Output = Answer>,
{
    let first = pin!(send());
    let second = pin!(async {
        let overdue_at = Instant::now() + site.speculation_interval;
        let may_speculate = may_repeat && !TRIED.with(|tried| tried.is_serial);
        let node = loop {
            sleep(CHECK_INTERVAL).await;
            let is_overdue = may_speculate && Instant::now() >= overdue_at;
            let coordinator = TRIED.with(|tried| tried.picked.borrow().clone());
            if let Some(node) = coordinator.filter(|node| check(site, node, is_overdue)) {
                break node;
            }
        };
        if may_repeat {
            site.figures.retries.fetch_add(1, Relaxed);
            TRIED.with(|tried| {
                tried.is_unsure.set(true);
                tried.avoided.set(Some(node.host_id.as_u128()));
            });
            match Box::pin(send()).await {
                Err(ExecutionError::LastAttemptError(error)) if is_for_tombstones(&error) => return Err(error.into()),
                Err(_) => {}
                answer => return answer,
            }
        }
        pending::<Answer>().await
    });
    race(first, second).await
}
