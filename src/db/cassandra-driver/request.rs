// SPDX-License-Identifier: Apache-2.0
//! Running statements. A request waits in the session's queue, then is one task on the driver's threads; it ends with
//! the completion.

use std::ffi::{CStr, c_char, c_void};
use std::future::Future;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use scylla::errors::ExecutionError;
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::response::query_result::QueryResult;
use scylla::response::{PagingState, PagingStateResponse};
use scylla::serialize::SerializationError;
use scylla::serialize::row::{RowSerializationContext, SerializeRow};
use scylla::serialize::writers::RowWriter;
use scylla::statement::batch::{Batch, BatchStatement, BatchType};
use scylla::statement::bound::BoundStatement;
use scylla::statement::{Consistency, Statement};

use crate::each_quorum;
use crate::error;
use crate::ffi::{Completion, NULL, Settings, Status, UNSET, Value, array, put_error};
use crate::handover::{self, Inside};
use crate::policy::{TRIED, Tried};
use crate::result::ph_cql_result;
use crate::runtime;
use crate::session::{Shared, Site, ph_cql_session};
use crate::stall;
use crate::statement::ph_cql_statement;

/// Definitions of tables take seconds.
const DEFINITION_TIMEOUT: Duration = Duration::from_secs(60);

// ---- Values ----

#[derive(Debug)]
struct WrongCount {
    given: usize,
    wanted: usize,
}

impl std::fmt::Display for WrongCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} values for {} parameters", self.given, self.wanted)
    }
}

impl std::error::Error for WrongCount {}

/// Values as they go over the wire: each behind its length, as the protocol has it.
pub struct Octets {
    wire: Vec<u8>,
    count: usize,
}

impl Octets {
    unsafe fn copy(values: &[Value]) -> Octets {
        let len = values.iter().map(|value| 4 + value.len.max(0) as usize).sum();
        let mut wire = Vec::with_capacity(len);
        for value in values {
            let len = if value.len < 0 && value.len != UNSET { NULL } else { value.len };
            wire.extend_from_slice(&len.to_be_bytes());
            wire.extend_from_slice(unsafe { value.octets() });
        }
        Octets { wire, count: values.len() }
    }
}

impl SerializeRow for Octets {
    fn serialize(
        &self,
        context: &RowSerializationContext<'_>,
        writer: &mut RowWriter,
    ) -> Result<(), SerializationError> {
        let wanted = context.columns().len();
        if self.count != wanted {
            return Err(SerializationError::new(WrongCount { given: self.count, wanted }));
        }
        let mut rest = self.wire.as_slice();
        while let Some((len, behind)) = rest.split_first_chunk::<4>() {
            rest = behind;
            match i32::from_be_bytes(*len) {
                NULL => writer.make_cell_writer().set_null(),
                UNSET => writer.make_cell_writer().set_unset(),
                len => {
                    let (octets, behind) = rest.split_at(len as usize);
                    rest = behind;
                    writer.make_cell_writer().set_value(octets).map_err(SerializationError::new)?
                }
            };
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// The same without the copy: the values of the caller, who waits.
struct Borrowed<'a>(&'a [Value]);

impl SerializeRow for Borrowed<'_> {
    fn serialize(
        &self,
        context: &RowSerializationContext<'_>,
        writer: &mut RowWriter,
    ) -> Result<(), SerializationError> {
        let wanted = context.columns().len();
        if self.0.len() != wanted {
            return Err(SerializationError::new(WrongCount { given: self.0.len(), wanted }));
        }
        for value in self.0 {
            match value.len {
                UNSET => writer.make_cell_writer().set_unset(),
                len if len < 0 => writer.make_cell_writer().set_null(),
                _ => {
                    let octets = unsafe { value.octets() };
                    writer.make_cell_writer().set_value(octets).map_err(SerializationError::new)?
                }
            };
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

// ---- One request ----

struct Call {
    done: Completion,
    ctx: *mut c_void,
}

// C says that a completion may run on any thread.
unsafe impl Send for Call {}

impl Call {
    fn complete(self, result: Box<ph_cql_result>) {
        handover::take(self.ctx);
        handover::outside(|| (self.done)(self.ctx, Box::into_raw(result)));
    }
}

pub type Answer = Result<(QueryResult, PagingStateResponse), ExecutionError>;

pub enum What {
    One(BoundStatement, PagingState),
    /// A read at that level, and whether it must repair deletions.
    EachQuorum(BoundStatement, PagingState, bool),
    Many(Batch, Vec<Octets>),
    Text(Statement),
    Refused(SerializationError),
}

impl What {
    /// Sets the protocol's default timestamp, which every attempt of the request then carries. USING TIMESTAMP in a
    /// statement overrides it, and reads ignore it.
    fn set_timestamp(&mut self, timestamp_us: i64) {
        match self {
            What::One(bound, _) => bound.set_timestamp(Some(timestamp_us)),
            What::Many(batch, _) => batch.set_timestamp(Some(timestamp_us)),
            What::Text(statement) => statement.set_timestamp(Some(timestamp_us)),
            What::EachQuorum(..) | What::Refused(_) => {}
        }
    }
}

/// A request that is to be started.
pub struct Job {
    what: What,
    /// It takes part in consensus.
    is_serial: bool,
    may_repeat: bool,
    call: Call,
}

impl Job {
    pub async fn run(self, shared: Arc<Shared>) {
        let result = match self.what {
            What::EachQuorum(bound, paging, repairs_deletions) => {
                Box::pin(each_quorum::read(&shared, bound, paging, repairs_deletions)).await
            }
            what => attempt(&shared.site, &what, self.is_serial, self.may_repeat).await,
        };
        count(&shared, &result);
        self.call.complete(result);
        shared.end();
    }
}

async fn send(site: &Site, what: &What) -> Answer {
    let answer = match what {
        What::One(bound, paging) | What::EachQuorum(bound, paging, _) => {
            return site.session.execute_bound_single_page(bound, paging.clone()).await;
        }
        What::Many(batch, rows) => site.session.batch(batch, rows).await?,
        What::Text(statement) => site.session.query_unpaged(statement.clone(), ()).await?,
        What::Refused(error) => return Err(ExecutionError::from(error.clone())),
    };
    Ok((answer, PagingStateResponse::NoMorePages))
}

/// Runs WHAT in one datacenter. MAY_REPEAT: on a second coordinator too, if the first one stalls or is slow.
pub async fn attempt(site: &Site, what: &What, is_serial: bool, may_repeat: bool) -> Box<ph_cql_result> {
    finish(is_serial, pin!(stall::send_around_stalls(site, may_repeat, || send(site, what)))).await
}

/// Runs FUTURE and makes a result of it. It is borrowed because it is kilobytes, which each move would copy.
async fn finish(is_serial: bool, future: Pin<&mut impl Future<Output = Answer>>) -> Box<ph_cql_result> {
    let answered = async { (future.await, TRIED.with(|tried| tried.is_unsure.get())) };
    let (answer, is_unsure) = TRIED.scope(Tried { is_serial, ..Tried::default() }, answered).await;
    match answer {
        Ok((answer, paging)) => ph_cql_result::good(answer, paging),
        Err(error) => ph_cql_result::failed(error::of_execution(&error, is_serial, is_unsure)),
    }
}

fn count(shared: &Shared, result: &ph_cql_result) {
    if result.status() != Status::Ok {
        shared.site.figures.errors.fetch_add(1, Relaxed);
    }
    if result.status() == Status::Timeout {
        shared.site.figures.timeouts.fetch_add(1, Relaxed);
        shared.site.figures.serial_timeouts.fetch_add(result.is_serial_timeout().into(), Relaxed);
    }
}

/// Queues a request and dates it, on the caller's thread. Paxos dates conditional writes itself.
fn queue(session: &ph_cql_session, mut what: What, is_serial: bool, may_repeat: bool, call: Call) {
    if !is_serial {
        what.set_timestamp(session.shared.timestamps.next());
    }
    session.shared.begin();
    handover::give(call.ctx);
    session.shared.queue.push(Job { what, is_serial, may_repeat, call });
}

/// Who has the answer may close the session at once, so it is held until the driver's thread is told.
fn start(session: &ph_cql_session, what: What, is_serial: bool, may_repeat: bool, call: Call) {
    let shared = session.shared.clone();
    queue(session, what, is_serial, may_repeat, call);
    shared.queue.flush();
}

unsafe fn bind(
    session: &ph_cql_session,
    statement: &ph_cql_statement,
    values: &[Value],
    paging: &[u8],
    timeout_ms: u32,
) -> What {
    let paging = if paging.is_empty() { PagingState::start() } else { PagingState::new_from_raw_bytes(paging) };
    let mut prepared = statement.prepared.clone();
    if timeout_ms != 0 {
        prepared.set_request_timeout(Some(Duration::from_millis(timeout_ms.into())));
    }
    let reads_all = statement.is_read && session.shared.reads_all_replicas.load(Relaxed);
    if reads_all {
        prepared.set_consistency(Consistency::All);
    }
    match prepared.bind(&Borrowed(values)) {
        Ok(bound) if statement.is_each_quorum_read && !reads_all => {
            What::EachQuorum(bound, paging, statement.repairs_deletions)
        }
        Ok(bound) => What::One(bound, paging),
        Err(error) => What::Refused(error),
    }
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_read_all_replicas(session: *mut ph_cql_session, is_on: bool) {
    unsafe { &*session }.shared.reads_all_replicas.store(is_on, Relaxed);
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_execute(
    session: *mut ph_cql_session,
    statement: *const ph_cql_statement,
    values: *const Value,
    value_count: usize,
    paging: *const u8,
    paging_len: usize,
    done: Completion,
    ctx: *mut c_void,
) {
    let _inside = Inside::enter();
    let statement = unsafe { &*statement };
    let what = unsafe { bind(&*session, statement, array(values, value_count), array(paging, paging_len), 0) };
    start(unsafe { &*session }, what, statement.is_serial, statement.prepared.get_is_idempotent(), Call { done, ctx });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_queue(
    session: *mut ph_cql_session,
    statement: *const ph_cql_statement,
    values: *const Value,
    value_count: usize,
    paging: *const u8,
    paging_len: usize,
    timeout_ms: u32,
    done: Completion,
    ctx: *mut c_void,
) {
    let _inside = Inside::enter();
    let statement = unsafe { &*statement };
    let what = unsafe { bind(&*session, statement, array(values, value_count), array(paging, paging_len), timeout_ms) };
    queue(unsafe { &*session }, what, statement.is_serial, statement.prepared.get_is_idempotent(), Call { done, ctx });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_flush(session: *mut ph_cql_session) {
    let _inside = Inside::enter();
    unsafe { &*session }.shared.queue.flush();
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_execute_batch(
    session: *mut ph_cql_session,
    statements: *const *const ph_cql_statement,
    statement_count: usize,
    values: *const Value,
    value_count: usize,
    settings: *const Settings,
    done: Completion,
    ctx: *mut c_void,
) {
    let _inside = Inside::enter();
    let session = unsafe { &*session };
    let settings = unsafe { &*settings };
    let mut rest = unsafe { array(values, value_count) };
    let mut batch = Batch::new(BatchType::Unlogged);
    let mut rows = Vec::with_capacity(statement_count);
    let mut is_serial = false;
    for statement in unsafe { array(statements, statement_count) } {
        let statement = unsafe { &**statement };
        // Too few: the statement that lacks some is refused when it is written out.
        let wanted = statement.prepared.get_variable_col_specs().len().min(rest.len());
        rows.push(unsafe { Octets::copy(&rest[..wanted]) });
        rest = &rest[wanted..];
        is_serial |= statement.is_serial;
        batch.append_statement(BatchStatement::PreparedStatement(statement.prepared.clone()));
    }
    let left = rest.len();
    if let Some(consistency) = settings.consistency.consistency() {
        batch.set_consistency(consistency);
    }
    batch.set_serial_consistency(settings.serial_consistency.serial());
    batch.set_is_idempotent(settings.is_idempotent && !is_serial);
    if settings.timeout_ms != 0 {
        batch.set_request_timeout(Some(Duration::from_millis(settings.timeout_ms.into())));
    }
    let what = match left {
        0 => What::Many(batch, rows),
        _ => What::Refused(SerializationError::new(WrongCount { given: value_count, wanted: value_count - left })),
    };
    start(session, what, is_serial, settings.is_idempotent, Call { done, ctx });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_ask_node(
    session: *mut ph_cql_session,
    address: *const c_char,
    text: *const c_char,
    done: Completion,
    ctx: *mut c_void,
) {
    let _inside = Inside::enter();
    let nobody = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    let address = unsafe { CStr::from_ptr(address) }.to_string_lossy().parse().unwrap_or(nobody);
    let mut statement = Statement::new(unsafe { CStr::from_ptr(text) }.to_string_lossy());
    let policy = SingleTargetLoadBalancingPolicy::new(NodeIdentifier::NodeAddress(address), None);
    statement.set_load_balancing_policy(Some(policy));
    statement.set_consistency(Consistency::One);
    start(unsafe { &*session }, What::Text(statement), false, false, Call { done, ctx });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn ph_cql_run(
    session: *mut ph_cql_session,
    text: *const c_char,
    out_result: *mut *mut ph_cql_result,
    error: *mut c_char,
) -> Status {
    let _inside = Inside::enter();
    let session = unsafe { &*session };
    let mut statement = Statement::new(unsafe { CStr::from_ptr(text) }.to_string_lossy());
    statement.set_request_timeout(Some(DEFINITION_TIMEOUT));
    statement.set_timestamp(Some(session.shared.timestamps.next()));
    let shared = session.shared.clone();
    let result = runtime::wait(session.handle(), async move {
        shared.begin();
        let result = attempt(&shared.site, &What::Text(statement), false, false).await;
        count(&shared, &result);
        shared.end();
        result
    });
    let status = result.status();
    if status == Status::Ok {
        unsafe { *out_result = Box::into_raw(result) };
    } else {
        unsafe {
            *out_result = ptr::null_mut();
            put_error(error, result.error());
        }
    }
    status
}
