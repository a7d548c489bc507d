// SPDX-License-Identifier: Apache-2.0
//! Which node gets a request, and which request is sent again.
//!
//! Nodes: those of the local datacenter alone, replicas of the row first. The policy of the crate decides; ours stands
//! around it, counts what each node answered, and puts stalled nodes (stall.rs) last.
//!
//! Again: what surely was not done is sent once more, to another node, whatever it is. What may have been done only
//! where the statement is idempotent. Consensus is never tried again here.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicIsize, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use scylla::cluster::{ClusterState, Node, NodeRef};
use scylla::errors::{DbError, RequestAttemptError, WriteType};
use scylla::policies::load_balancing::{DefaultPolicy, FallbackPlan, LoadBalancingPolicy, RoutingInfo};
use scylla::policies::retry::{RequestInfo, RetryDecision, RetryPolicy, RetrySession};
use scylla::routing::Shard;

use crate::error;

/// What became of the attempts of one request.
#[derive(Default)]
pub struct Tried {
    /// The request is a conditional write or a serial read. The crate tells a retry policy only the consistency level,
    /// which for a conditional write is that of its commit.
    pub is_serial: bool,
    /// One failed in a way that leaves open whether it was done.
    pub is_unsure: Cell<bool>,
    /// The host id of the coordinator that a second run of the request avoids (stall.rs).
    pub avoided: Cell<Option<u128>>,
    /// The coordinator of the latest attempt.
    pub picked: RefCell<Option<Arc<Node>>>,
}

tokio::task_local! {
    /// Of the request that this task runs.
    pub static TRIED: Tried;
}

// ---- Figures ----

#[derive(Debug, Default)]
pub struct NodeFigures {
    pub requests: AtomicU64,
    pub errors: AtomicU64,
    pub total_us: AtomicU64,
    pub is_probed: AtomicBool,
    pub is_stalled: AtomicBool,
}

/// Limits the requests that are sent again because of slowness to a burst, and then to a tenth of the successful ones.
/// Without it, a cluster that is short of CPU would get each request up to four times.
#[derive(Debug, Default)]
pub struct Budget {
    debt: AtomicU64,
}

impl Budget {
    const COST: u64 = 10;
    const BURST: u64 = 32;

    fn earn(&self) {
        let _ = self.debt.fetch_update(Relaxed, Relaxed, |debt| debt.checked_sub(1));
    }

    /// Pays for one more attempt, if there is enough left.
    pub fn spend(&self) -> bool {
        let spent = |debt| Some(debt + Self::COST).filter(|debt| *debt <= Self::BURST * Self::COST);
        self.debt.fetch_update(Relaxed, Relaxed, spent).is_ok()
    }
}

#[derive(Debug, Default)]
pub struct Figures {
    pub requests: AtomicU64,
    pub errors: AtomicU64,
    pub retries: AtomicU64,
    pub timeouts: AtomicU64,
    pub serial_timeouts: AtomicU64,
    pub budget: Budget,
    stalled_count: AtomicIsize,
    nodes: RwLock<HashMap<u128, Arc<NodeFigures>>>,
}

impl Figures {
    /// HOST: the node's id in the cluster, which survives a change of its address.
    pub fn node(&self, host: u128) -> Arc<NodeFigures> {
        if let Some(figures) = self.nodes.read().unwrap().get(&host) {
            return figures.clone();
        }
        self.nodes.write().unwrap().entry(host).or_default().clone()
    }

    pub fn set_stalled(&self, node: &NodeFigures, is_stalled: bool) {
        if node.is_stalled.swap(is_stalled, Relaxed) != is_stalled {
            self.stalled_count.fetch_add(if is_stalled { 1 } else { -1 }, Relaxed);
        }
    }

    fn has_stalled(&self) -> bool {
        self.stalled_count.load(Relaxed) != 0
    }
}

// ---- Nodes ----

#[derive(Debug)]
pub struct Nodes {
    inner: Arc<dyn LoadBalancingPolicy>,
    figures: Arc<Figures>,
}

impl Nodes {
    pub fn new(datacenter: String, figures: Arc<Figures>) -> Nodes {
        let inner =
            DefaultPolicy::builder().prefer_datacenter(datacenter).token_aware(true).permit_dc_failover(false).build();
        Nodes { inner, figures }
    }
}

fn avoided_host() -> Option<u128> {
    TRIED.try_with(|tried| tried.avoided.get()).ok().flatten()
}

fn record_pick((node, _): &(NodeRef<'_>, Option<Shard>)) {
    let _ = TRIED.try_with(|tried| tried.picked.replace(Some(Arc::clone(node))));
}

impl LoadBalancingPolicy for Nodes {
    fn pick<'a>(&'a self, request: &'a RoutingInfo, cluster: &'a ClusterState) -> Option<(NodeRef<'a>, Option<Shard>)> {
        let avoids_some = self.figures.has_stalled() || avoided_host().is_some();
        let usual = if avoids_some { None } else { self.inner.pick(request, cluster) };
        usual.inspect(record_pick).or_else(|| self.fallback(request, cluster).next())
    }

    fn fallback<'a>(&'a self, request: &'a RoutingInfo, cluster: &'a ClusterState) -> FallbackPlan<'a> {
        let plan = self.inner.fallback(request, cluster);
        let avoided = avoided_host();
        if !self.figures.has_stalled() && avoided.is_none() {
            return Box::new(plan.inspect(record_pick));
        }
        let (last, others): (Vec<_>, Vec<_>) = plan.partition(|(node, _)| {
            let host = node.host_id.as_u128();
            avoided == Some(host) || self.figures.node(host).is_stalled.load(Relaxed)
        });
        Box::new(others.into_iter().chain(last).inspect(record_pick))
    }

    fn on_request_success(&self, _: &RoutingInfo, latency: Duration, node: NodeRef<'_>) {
        let figures = self.figures.node(node.host_id.as_u128());
        figures.requests.fetch_add(1, Relaxed);
        figures.total_us.fetch_add(latency.as_micros() as u64, Relaxed);
        self.figures.budget.earn();
    }

    fn on_request_failure(&self, _: &RoutingInfo, _: Duration, node: NodeRef<'_>, _: &RequestAttemptError) {
        let figures = self.figures.node(node.host_id.as_u128());
        figures.requests.fetch_add(1, Relaxed);
        figures.errors.fetch_add(1, Relaxed);
    }

    fn name(&self) -> String {
        "posthouse".into()
    }
}

// ---- Again ----

#[derive(Debug)]
pub struct Again {
    pub figures: Arc<Figures>,
}

impl RetryPolicy for Again {
    fn new_session(&self) -> Box<dyn RetrySession> {
        Box::new(Attempts { figures: self.figures.clone(), was_retried: Was::default() })
    }
}

/// What was already tried again.
#[derive(Default)]
struct Was {
    unavailable: bool,
    timeout: bool,
    failure: bool,
    unprepared: u8,
}

struct Attempts {
    figures: Arc<Figures>,
    was_retried: Was,
}

impl RetrySession for Attempts {
    fn decide_should_retry(&mut self, info: RequestInfo) -> RetryDecision {
        let decision = self.on_failure(info.error, info.is_idempotent, info.consistency.is_serial());
        if decision != RetryDecision::DontRetry {
            self.figures.retries.fetch_add(1, Relaxed);
        }
        decision
    }

    fn reset(&mut self) {
        self.was_retried = Was::default();
    }
}

impl Attempts {
    /// Records a failed attempt for its request and decides whether to retry.
    fn on_failure(&mut self, error: &RequestAttemptError, is_idempotent: bool, is_serial_level: bool) -> RetryDecision {
        // Outside of a request of ours (the crate's own) there is nobody to tell.
        let is_serial = TRIED.try_with(|tried| {
            if !is_surely_not_done(error) || (tried.is_serial && is_commit_unavailable(error)) {
                tried.is_unsure.set(true);
            }
            tried.is_serial
        });
        let decision = decide(&mut self.was_retried, error, is_idempotent, is_serial.unwrap_or(is_serial_level));
        if decision != RetryDecision::DontRetry && is_sign_of_load(error) && !self.figures.budget.spend() {
            return RetryDecision::DontRetry;
        }
        decision
    }
}

fn is_sign_of_load(error: &RequestAttemptError) -> bool {
    matches!(
        error,
        RequestAttemptError::DbError(
            DbError::Overloaded
                | DbError::ReadTimeout { .. }
                | DbError::WriteTimeout { .. }
                | DbError::ReadFailure { .. }
                | DbError::WriteFailure { .. },
            _
        )
    )
}

/// Whether a conditional write found too few replicas for its commit. Paxos may have accepted it by then, and the next
/// round on that partition completes it.
fn is_commit_unavailable(error: &RequestAttemptError) -> bool {
    matches!(error, RequestAttemptError::DbError(DbError::Unavailable { consistency, .. }, _) if !consistency.is_serial())
}

/// Whether a request that was answered so has changed nothing.
pub fn is_surely_not_done(error: &RequestAttemptError) -> bool {
    match error {
        RequestAttemptError::SerializationError(_)
        | RequestAttemptError::CqlRequestSerialization(_)
        | RequestAttemptError::UnableToAllocStreamId => true,
        RequestAttemptError::DbError(error, _) => !matches!(
            error,
            DbError::ReadTimeout { .. }
                | DbError::WriteTimeout { .. }
                | DbError::ReadFailure { .. }
                | DbError::WriteFailure { .. }
                | DbError::ServerError
                | DbError::TruncateError
                | DbError::Other(_)
        ),
        _ => false,
    }
}

const UNPREPARED_RETRIES: u8 = 8;

fn decide(was: &mut Was, error: &RequestAttemptError, is_idempotent: bool, is_serial: bool) -> RetryDecision {
    let next = RetryDecision::RetryNextTarget(None);
    // The crate prepares a forgotten statement again, but only once. A schema change, or another client that prepares the
    // same text (CASSANDRA-17401), can evict it again before it runs.
    if matches!(error, RequestAttemptError::DbError(DbError::Unprepared { .. }, _)) {
        was.unprepared = was.unprepared.saturating_add(1);
        return if was.unprepared <= UNPREPARED_RETRIES { RetryDecision::RetrySameTarget(None) } else { next };
    }
    if is_serial || error::is_for_tombstones(error) {
        return RetryDecision::DontRetry;
    }
    let again = match error {
        RequestAttemptError::UnableToAllocStreamId => true,
        RequestAttemptError::BrokenConnectionError(_) => is_idempotent,
        RequestAttemptError::DbError(error, _) => match error {
            DbError::IsBootstrapping => true,
            DbError::Overloaded | DbError::ServerError | DbError::TruncateError => is_idempotent,
            // That node may be the one that does not see the others. Two of that kind at once are unlikely.
            DbError::Unavailable { .. } => !std::mem::replace(&mut was.unavailable, true),
            DbError::WriteTimeout { write_type: WriteType::Cas | WriteType::Counter, .. } => false,
            DbError::ReadTimeout { .. } | DbError::WriteTimeout { .. } => {
                is_idempotent && !std::mem::replace(&mut was.timeout, true)
            }
            // Another coordinator may choose other replicas.
            DbError::ReadFailure { .. } | DbError::WriteFailure { .. } => {
                is_idempotent && !std::mem::replace(&mut was.failure, true)
            }
            _ => false,
        },
        _ => false,
    };
    if again { next } else { RetryDecision::DontRetry }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scylla::statement::Consistency;

    fn answered(error: DbError) -> RequestAttemptError {
        RequestAttemptError::DbError(error, String::new())
    }

    fn write_timeout(write_type: WriteType) -> RequestAttemptError {
        answered(DbError::WriteTimeout { consistency: Consistency::LocalQuorum, received: 1, required: 2, write_type })
    }

    fn unavailable() -> RequestAttemptError {
        answered(DbError::Unavailable { consistency: Consistency::LocalQuorum, required: 2, alive: 1 })
    }

    const NEXT: RetryDecision = RetryDecision::RetryNextTarget(None);
    const NO: RetryDecision = RetryDecision::DontRetry;

    #[test]
    fn timeouts_of_idempotent_statements_are_retried_once() {
        let mut was = Was::default();
        assert_eq!(decide(&mut was, &write_timeout(WriteType::Simple), true, false), NEXT);
        assert_eq!(decide(&mut was, &write_timeout(WriteType::Simple), true, false), NO);
        assert_eq!(decide(&mut Was::default(), &write_timeout(WriteType::Simple), false, false), NO);
    }

    #[test]
    fn the_failure_of_a_replica_is_retried_once_unless_tombstones_caused_it() {
        let failure = |text: &str| {
            let consistency = Consistency::LocalQuorum;
            let error =
                DbError::ReadFailure { consistency, received: 1, required: 2, numfailures: 1, data_present: true };
            RequestAttemptError::DbError(error, text.into())
        };
        let mut was = Was::default();
        assert_eq!(decide(&mut was, &failure("READ_TOO_MANY_TOMBSTONES"), true, false), NO);
        assert_eq!([(); 2].map(|()| decide(&mut was, &failure("UNKNOWN"), true, false)), [NEXT, NO]);
    }

    #[test]
    fn consensus_and_counters_are_never_retried() {
        assert_eq!(decide(&mut Was::default(), &write_timeout(WriteType::Cas), true, false), NO);
        assert_eq!(decide(&mut Was::default(), &write_timeout(WriteType::Counter), true, false), NO);
        assert_eq!(decide(&mut Was::default(), &unavailable(), true, true), NO);
    }

    /// Returns the decision, and whether the outcome is unknown.
    fn fail_once(is_serial: bool, error: &RequestAttemptError) -> (RetryDecision, bool) {
        let mut attempts = Attempts { figures: Arc::default(), was_retried: Was::default() };
        TRIED.sync_scope(Tried { is_serial, ..Tried::default() }, || {
            (attempts.on_failure(error, false, false), TRIED.with(|tried| tried.is_unsure.get()))
        })
    }

    #[test]
    fn a_conditional_write_is_not_retried_on_unavailable() {
        let no_paxos = answered(DbError::Unavailable { consistency: Consistency::Serial, required: 2, alive: 1 });
        assert_eq!(fail_once(true, &no_paxos), (NO, false));
        assert_eq!(fail_once(true, &unavailable()), (NO, true));
        assert_eq!(fail_once(false, &unavailable()), (NEXT, false));
    }

    #[test]
    fn what_was_not_done_is_retried_whatever_it_is() {
        let mut was = Was::default();
        assert_eq!(decide(&mut was, &unavailable(), false, false), NEXT);
        assert_eq!(decide(&mut was, &unavailable(), false, false), NO);
        assert_eq!(decide(&mut was, &answered(DbError::IsBootstrapping), false, false), NEXT);
        assert_eq!(decide(&mut was, &answered(DbError::SyntaxError), true, false), NO);
    }

    #[test]
    fn an_evicted_statement_is_retried_on_its_node_and_then_on_the_next() {
        let evicted = answered(DbError::Unprepared { statement_id: Default::default() });
        let mut was = Was::default();
        for _ in 0..UNPREPARED_RETRIES {
            assert_eq!(decide(&mut was, &evicted, false, true), RetryDecision::RetrySameTarget(None));
        }
        assert_eq!(decide(&mut was, &evicted, false, true), NEXT);
        assert!(is_surely_not_done(&evicted));
    }

    #[test]
    fn retries_after_timeouts_have_a_budget() {
        let figures = Arc::<Figures>::default();
        let fail =
            |error| Attempts { figures: figures.clone(), was_retried: Was::default() }.on_failure(&error, true, false);
        let retried = (0..100).filter(|_| fail(write_timeout(WriteType::Simple)) == NEXT).count();
        assert_eq!(retried as u64, Budget::BURST);
        assert!(!figures.budget.spend());
        assert_eq!(fail(unavailable()), NEXT);
        (0..Budget::COST).for_each(|_| figures.budget.earn());
        assert_eq!([(); 2].map(|()| fail(write_timeout(WriteType::Simple))), [NEXT, NO]);
    }

    #[test]
    fn what_may_have_been_done() {
        assert!(is_surely_not_done(&unavailable()));
        assert!(is_surely_not_done(&answered(DbError::Invalid)));
        assert!(!is_surely_not_done(&write_timeout(WriteType::Simple)));
        assert!(!is_surely_not_done(&answered(DbError::ServerError)));
    }
}
