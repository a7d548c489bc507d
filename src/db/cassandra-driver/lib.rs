// SPDX-License-Identifier: Apache-2.0
//! The Cassandra driver: what `driver.h` promises, over the `scylla` crate.
//!
//! `driver.h` is the contract; what stands here is how. `session.rs` connects and closes, `statement.rs` prepares,
//! `request.rs` runs, `queue.rs` hands over, `result.rs` holds what came back, `error.rs` says which of our statuses an error is, `policy.rs`
//! decides which node gets a request and which request is sent again, `runtime.rs` has the threads, `tls.rs` the
//! certificates, `timestamps.rs` dates writes, and `handover.rs` tells ThreadSanitizer what it cannot see.
//! `stall.rs` avoids a stalled coordinator, and `each_quorum.rs` a stalled replica. `login.rs` has the password.
//!
//! Every pointer that C hands over is what `driver.h` says it is; that is the safety of all `unsafe` here. Nothing
//! unwinds into C: a panic ends the process (Cargo.toml).

#![allow(clippy::missing_safety_doc, reason = "driver.h says what callers promise")]

mod each_quorum;
mod error;
mod ffi;
mod handover;
mod login;
mod policy;
mod queue;
mod request;
mod result;
mod runtime;
mod session;
mod stall;
mod statement;
mod timestamps;
mod tls;
