// SPDX-License-Identifier: Apache-2.0
//! Reads at EACH_QUORUM that one stalled replica cannot block.
//!
//! Cassandra never speculates at this level (CASSANDRA-11980), but it does at LOCAL_QUORUM. So with one datacenter the
//! read uses LOCAL_QUORUM. With several, a slow read is also sent at LOCAL_QUORUM to a coordinator in each datacenter.
//! If all return the same rows, those rows have both properties of an EACH_QUORUM read: they reflect every write that
//! any datacenter acknowledged before the read, and read repair has put them on a quorum of every datacenter.
//!
//! The rows differ while a write is in flight, or if the stalled replica was to forward it within its datacenter. Reads
//! at QUORUM, which also speculate, then repair across datacenters, and the comparison is repeated.
//!
//! Equal results do not prove equal tombstones: a row may be deleted in one datacenter and not have arrived in another.
//! A read that must spread a deletion therefore never uses the comparison.
//!
//! If the CQL port of another datacenter cannot be reached, only the EACH_QUORUM read is sent.

use std::collections::HashMap;
use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use scylla::cluster::ClusterState;
use scylla::cluster::metadata::Strategy;
use scylla::response::PagingState;
use scylla::statement::Consistency;
use scylla::statement::bound::BoundStatement;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::ffi::Status;
use crate::request::{What, attempt};
use crate::result::ph_cql_result;
use crate::session::{Shared, Site, Template};
use crate::stall::race;

/// The head start of the preferred way of reading.
const HEAD_START: Duration = Duration::from_millis(400);
/// After a comparison has won, it is preferred for this long: a blocked read holds a thread of its coordinator.
const PREFERENCE: Duration = Duration::from_secs(5);
const RECONNECT_PAUSE: Duration = Duration::from_secs(10);
const ROUNDS_MAX: u32 = 8;
const ROUND_PAUSE: Duration = Duration::from_millis(25);
const COMPARISONS_MAX: usize = 256;
/// With fewer replicas, a quorum needs all of them.
const REPLICAS_WITH_SPARE: usize = 3;

/// The sessions to other datacenters.
pub struct Remotes {
    local_datacenter: String,
    template: Template,
    /// None: it is being connected.
    sites: Mutex<HashMap<String, Option<Site>>>,
    comparisons: Semaphore,
    preferred_until: Mutex<Instant>,
}

impl Remotes {
    pub fn new(local_datacenter: String, template: Template) -> Remotes {
        Remotes {
            local_datacenter,
            template,
            sites: Mutex::default(),
            comparisons: Semaphore::new(COMPARISONS_MAX),
            preferred_until: Mutex::new(Instant::now()),
        }
    }
}

#[derive(Debug, PartialEq)]
enum Route {
    LocalQuorum,
    EachQuorum,
    /// EACH_QUORUM, or a comparison of these datacenters.
    Either(Vec<String>),
}

impl Route {
    fn for_read(self, repairs_deletions: bool) -> Route {
        if repairs_deletions && matches!(self, Route::Either(_)) { Route::EachQuorum } else { self }
    }
}

fn route_of_factors(factors: &HashMap<String, usize>, local: &str) -> Route {
    let names = || factors.iter().filter(|(_, factor)| **factor > 0).map(|(name, _)| name);
    if names().all(|name| name == local) {
        Route::LocalQuorum
    } else if factors.values().any(|factor| *factor >= REPLICAS_WITH_SPARE) {
        Route::Either(names().cloned().collect())
    } else {
        Route::EachQuorum
    }
}

/// The session's copy of the replication can be a minute old, but a datacenter joins the cluster before it gets replicas.
/// So the copy is used only if it names every datacenter.
fn route(cluster: &ClusterState, keyspace: Option<&str>, local: &str) -> Route {
    let names_all = |factors: &HashMap<String, usize>| {
        let mut names = cluster.get_nodes_info().iter().filter_map(|node| node.datacenter.as_ref());
        names.all(|name| factors.get(name).is_some_and(|factor| *factor > 0))
    };
    match keyspace.and_then(|name| cluster.get_keyspace(name)).map(|keyspace| &keyspace.strategy) {
        Some(Strategy::NetworkTopologyStrategy { datacenter_repfactors }) if names_all(datacenter_repfactors) => {
            route_of_factors(datacenter_repfactors, local)
        }
        _ if cluster.get_nodes_info().iter().all(|node| node.datacenter.as_deref() == Some(local)) => {
            Route::LocalQuorum
        }
        _ => Route::EachQuorum,
    }
}

// ---- Sessions ----

async fn connect(shared: Arc<Shared>, datacenter: String) {
    let cluster = shared.site.session.get_cluster_state();
    let nodes = cluster.get_nodes_info().iter().filter(|node| node.datacenter.as_ref() == Some(&datacenter));
    let points: Vec<String> =
        nodes.map(|node| SocketAddr::new(node.address.ip(), node.address.port()).to_string()).collect();
    match shared.remotes.template.connect(&points, &datacenter).await {
        Ok(site) => {
            shared.remotes.sites.lock().unwrap().insert(datacenter, Some(site));
        }
        Err(_) => {
            sleep(RECONNECT_PAUSE).await;
            shared.remotes.sites.lock().unwrap().remove(&datacenter);
        }
    }
}

/// Returns the session of each datacenter, if all have one. Connects the missing ones in the background.
fn sites_of(shared: &Arc<Shared>, datacenters: &[String]) -> Option<Vec<Site>> {
    let mut sites = shared.remotes.sites.lock().unwrap();
    let mut found = Vec::new();
    for name in datacenters {
        if *name == shared.remotes.local_datacenter {
            found.push(shared.site.clone());
        } else if let Some(site) = sites.get(name) {
            found.extend(site.clone());
        } else {
            sites.insert(name.clone(), None);
            tokio::spawn(connect(shared.clone(), name.clone()));
        }
    }
    (found.len() == datacenters.len()).then_some(found)
}

/// Connects to the other datacenters of KEYSPACE in advance, because that is slow once a node is stalled.
pub async fn prepare(shared: Arc<Shared>, keyspace: Option<String>) {
    let cluster = shared.site.session.get_cluster_state();
    if let Route::Either(datacenters) = route(&cluster, keyspace.as_deref(), &shared.remotes.local_datacenter) {
        sites_of(&shared, &datacenters);
    }
}

// ---- Reading ----

struct Read {
    bound: BoundStatement,
    paging: PagingState,
}

impl Read {
    /// Starts the read as its own task. It runs to its end even if it loses, because the crate closes a connection that
    /// has too many abandoned requests.
    fn start(&self, site: &Site, level: Consistency) -> JoinHandle<Box<ph_cql_result>> {
        let mut bound = self.bound.clone();
        bound.set_consistency(level);
        let (site, what) = (site.clone(), What::One(bound, self.paging.clone()));
        tokio::spawn(Box::pin(async move { attempt(&site, &what, false, true).await }))
    }

    /// Returns the successful results, each with the index of its site.
    async fn run_everywhere(&self, sites: &[Site], level: Consistency) -> Vec<(usize, Box<ph_cql_result>)> {
        let tasks: Vec<_> = sites.iter().map(|site| self.start(site, level)).collect();
        let mut results = Vec::new();
        for (index, task) in tasks.into_iter().enumerate() {
            results
                .extend(task.await.ok().filter(|result| result.status() == Status::Ok).map(|result| (index, result)));
        }
        results
    }

    /// Returns rows that every site has returned, in any round.
    async fn compare(&self, sites: &[Site]) -> Option<Box<ph_cql_result>> {
        let mut seen = Vec::new();
        for round in 0..ROUNDS_MAX {
            if round > 0 {
                self.run_everywhere(sites, Consistency::Quorum).await;
                sleep(ROUND_PAUSE * (round - 1)).await;
            }
            let results = self.run_everywhere(sites, Consistency::LocalQuorum).await;
            seen.extend(results);
            if let Some(index) = find_agreed(&seen, sites.len(), |a, b| a.has_same_rows(b)) {
                return Some(seen.swap_remove(index).1);
            }
        }
        None
    }
}

/// Returns the index of the latest result in SEEN that each of SITE_COUNT sites has returned.
fn find_agreed<T>(seen: &[(usize, T)], site_count: usize, is_same: impl Fn(&T, &T) -> bool) -> Option<usize> {
    seen.iter().rposition(|(_, result)| {
        (0..site_count).all(|site| seen.iter().any(|(from, other)| *from == site && is_same(result, other)))
    })
}

async fn read_either_way(shared: &Arc<Shared>, read: Read, sites: Vec<Site>) -> Box<ph_cql_result> {
    let remotes = &shared.remotes;
    let prefers_comparison = Instant::now() < *remotes.preferred_until.lock().unwrap();
    let direct = pin!(async {
        if prefers_comparison {
            sleep(HEAD_START).await;
        }
        match read.start(&shared.site, Consistency::EachQuorum).await {
            Ok(result) => result,
            Err(_) => pending().await, // the runtime is shutting down
        }
    });
    let compared = pin!(async {
        if !prefers_comparison {
            sleep(HEAD_START).await;
        }
        let _permit = remotes.comparisons.acquire().await;
        let Some(result) = read.compare(&sites).await else { return pending().await };
        if !prefers_comparison {
            *remotes.preferred_until.lock().unwrap() = Instant::now() + PREFERENCE;
        }
        result
    });
    race(direct, compared).await
}

/// Runs BOUND, a read whose level is EACH_QUORUM.
pub async fn read(
    shared: &Arc<Shared>,
    mut bound: BoundStatement,
    paging: PagingState,
    repairs_deletions: bool,
) -> Box<ph_cql_result> {
    let cluster = shared.site.session.get_cluster_state();
    let usual = route(&cluster, bound.prepared().get_keyspace_name(), &shared.remotes.local_datacenter);
    match usual.for_read(repairs_deletions) {
        Route::LocalQuorum => bound.set_consistency(Consistency::LocalQuorum),
        Route::EachQuorum => {}
        Route::Either(datacenters) => {
            if let Some(sites) = sites_of(shared, &datacenters) {
                return read_either_way(shared, Read { bound, paging }, sites).await;
            }
        }
    }
    let may_repeat = bound.prepared().get_is_idempotent();
    attempt(&shared.site, &What::One(bound, paging), false, may_repeat).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route_of(factors: &[(&str, usize)]) -> Route {
        route_of_factors(&factors.iter().map(|(name, factor)| (name.to_string(), *factor)).collect(), "dc1")
    }

    #[test]
    fn the_route_follows_the_replication() {
        assert_eq!(route_of(&[("dc1", 3)]), Route::LocalQuorum);
        assert_eq!(route_of(&[("dc1", 3), ("dc2", 0)]), Route::LocalQuorum);
        assert_eq!(route_of(&[("dc1", 1), ("dc2", 2)]), Route::EachQuorum);
        assert!(matches!(route_of(&[("dc1", 1), ("dc2", 3), ("dc3", 0)]), Route::Either(names) if names.len() == 2));
    }

    #[test]
    fn a_read_that_repairs_deletions_is_never_compared() {
        let two = [("dc1", 3), ("dc2", 3)];
        assert_eq!(route_of(&two).for_read(true), Route::EachQuorum);
        assert!(matches!(route_of(&two).for_read(false), Route::Either(_)));
        assert_eq!(route_of(&[("dc1", 3)]).for_read(true), Route::LocalQuorum);
    }

    #[test]
    fn every_site_must_have_returned_the_result() {
        let agreed = |seen: &[(usize, &str)]| find_agreed(seen, 2, |a, b| a == b);
        assert_eq!(agreed(&[(0, "a"), (0, "a")]), None);
        assert_eq!(agreed(&[(0, "a"), (1, "b")]), None);
        assert_eq!(agreed(&[(0, "b"), (1, "a"), (0, "c"), (1, "b")]), Some(3));
    }
}
