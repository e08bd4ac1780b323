//! A SQL database as a participant.
//!
//! An operation is one or more SQL statements, separated by semicolons. It must not contain
//! `BEGIN`, `COMMIT` or `ROLLBACK`.
//!
//! The server keeps the list of prepared transactions, so this participant needs no log. The table
//! `two_phase_commit` holds only a format version and the outcomes that an operator forced.
//!
//! # Failover
//!
//! The coordinator forgets a commit once it is acknowledged. If the transaction then turns up as
//! prepared on a promoted standby, it is presumed aborted. So a transaction that is missing from
//! the server's list counts as finished only if the server is the primary, and its standby has
//! received everything up to that point.

use std::collections::BTreeMap;
use std::fmt;

use parking_lot::Mutex;

use super::error::BoxError;
use super::participant::Participant;
use super::protocol::{Outcome, TxId, forced_outcome_conflict};

/// Idle connections beyond this number are closed.
const MAX_IDLE_SESSIONS: usize = 8;

/// The version of the table's layout and of the names of prepared transactions.
const FORMAT_VERSION: &str = "1";

/// The table has one row per forced outcome. The special row with `tx = 'format'` holds the format
/// version in its `outcome` column.
const CREATE_TABLE: &str =
    "CREATE TABLE two_phase_commit (tx varchar(64) PRIMARY KEY, outcome varchar(9) NOT NULL)";
const READ_FORMAT_VERSION: &str = "SELECT outcome FROM two_phase_commit WHERE tx = 'format'";
const LIST_FORCED: &str = "SELECT tx FROM two_phase_commit WHERE tx <> 'format'";

/// A write that changes nothing. On PostgreSQL, its commit waits until the synchronous standby has
/// everything that was written before.
const WAIT_FOR_STANDBY: &str = "UPDATE two_phase_commit SET outcome = outcome WHERE tx = 'format'";

/// A connection to a database server, together with that server's SQL for two-phase commit.
pub trait Session: Send + Sized {
    /// The query for a number that tells this database apart from the others on its server.
    const DATABASE_ID: &'static str;
    /// The query that lists the server's prepared transactions, with the name in the last column.
    ///
    /// It must fail on a standby, whose list is incomplete.
    const LIST_PREPARED: &'static str;
    /// The query that returns a message for each setting of the server that has to be changed.
    const CHECK_SETTINGS: &'static str;
    /// The statement that commits a prepared transaction, without the name.
    const COMMIT: &'static str;
    /// The statement that aborts a prepared transaction, without the name.
    const ABORT: &'static str;
    /// Whether only the connection that prepared a transaction can decide it, until it closes.
    const OWNS_PREPARED: bool;

    /// Runs SQL statements and returns the last column of every row.
    ///
    /// # Errors
    ///
    /// If the server rejects a statement or is unreachable, or if a write has taken effect but
    /// may not have reached the synchronous standby.
    fn run(&mut self, sql: &str) -> Result<Vec<String>, BoxError>;

    /// Runs an operation in a new transaction, and prepares that transaction under `name`.
    ///
    /// # Errors
    ///
    /// If the operation fails or cannot be prepared, or the server is unreachable.
    fn prepare(&mut self, name: &str, operation: &str) -> Result<(), BoxError>;

    /// Checks that a transaction which the server no longer lists has really ended.
    ///
    /// # Errors
    ///
    /// If it has not, or the server is unreachable.
    fn confirm_finished(&mut self, _name: &str) -> Result<(), BoxError> {
        Ok(())
    }

    /// Clears any session settings that an earlier operation left behind.
    ///
    /// # Errors
    ///
    /// If the connection is broken.
    fn reset(&mut self) -> Result<(), BoxError>;
}

/// Turns a database into a [`Participant`]. Several coordinators can share one database.
pub struct Database<S> {
    connect: Box<dyn Fn() -> Result<S, BoxError> + Send + Sync>,
    id: String,
    idle: Mutex<Vec<S>>,
    /// The connections that own a prepared transaction. See [`Session::OWNS_PREPARED`].
    owners: Mutex<BTreeMap<TxId, S>>,
}

impl<S: Session> Database<S> {
    /// Creates a participant that opens its connections with `connect`, for example to present a
    /// client certificate.
    ///
    /// # Errors
    ///
    /// If the server is unreachable, is a standby, or has a setting that could lose a transaction.
    /// Also if the table `two_phase_commit` cannot be created or has an unknown format version.
    pub fn new(
        connect: impl Fn() -> Result<S, BoxError> + Send + Sync + 'static,
    ) -> Result<Self, BoxError> {
        let mut session = connect()?;
        let id = session.run(S::DATABASE_ID)?.pop().ok_or("name a database in the URL")?;
        check_server(&mut session)?;
        set_up_table(&mut session)?;

        Ok(Self {
            connect: Box::new(connect),
            id,
            idle: Mutex::new(vec![session]),
            owners: Mutex::default(),
        })
    }

    /// Decides an in-doubt transaction in place of its coordinator, and releases its locks.
    ///
    /// The transaction is listed as in doubt until the coordinator confirms the outcome. If the
    /// coordinator disagrees, the conflict is logged with `tracing` until you repair the data and
    /// force the other outcome. A conflict with a decision made directly in SQL goes unnoticed.
    ///
    /// # Errors
    ///
    /// If the transaction is not in doubt, or the server is unreachable. In the second case, call it
    /// again: the outcome may be recorded without having taken effect, which can later be reported
    /// as a conflict although the data is correct.
    pub fn force_outcome(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        let in_doubt = self.in_doubt()?;
        if !in_doubt.contains(&tx) {
            return Err(format!("transaction {tx} is not in doubt").into());
        }

        self.take_session()?.run(&format!(
            "DELETE FROM two_phase_commit WHERE tx = '{tx}'; \
             INSERT INTO two_phase_commit VALUES ('{tx}', '{outcome}')"
        ))?;
        self.finish(tx, outcome)?;
        Ok(())
    }

    /// Commits or aborts a transaction. Returns `false` if the server did not have it prepared.
    fn finish(&self, tx: TxId, outcome: Outcome) -> Result<bool, BoxError> {
        let name = self.transaction_name(tx);
        let sql = match outcome {
            Outcome::Committed => format!("{} '{name}'", S::COMMIT),
            Outcome::Aborted => format!("{} '{name}'", S::ABORT),
        };

        let owner = self.owners.lock().remove(&tx);
        if let Some(mut owner) = owner {
            // Only the connection that prepared the transaction can decide it. On an error we drop
            // that connection, after which the next attempt can use any other.
            owner.run(&sql)?;
            self.return_session(owner);
            return Ok(true);
        }

        let mut session = self.take_session()?;
        let result = session.run(&sql);
        let was_prepared = result.is_ok();
        if let Err(error) = result {
            // The error is harmless if an earlier attempt has already finished the transaction, so
            // check whether it is still prepared. That attempt may not have reached the standby
            // yet, so wait for the standby first. Both statements go in one request, so that a
            // connection pooler cannot send them to different servers.
            let prepared = session.run(&format!("{WAIT_FOR_STANDBY}; {}", S::LIST_PREPARED))?;
            if prepared.contains(&name) {
                return Err(error);
            }
        }

        session.confirm_finished(&name)?;
        self.return_session(session);
        Ok(was_prepared)
    }

    /// Names a transaction on the server, where all databases share one namespace.
    fn transaction_name(&self, tx: TxId) -> String {
        format!("2pc {tx} {}", self.id)
    }

    /// Reverses `transaction_name`. Returns `None` for other databases and other applications.
    fn parse_transaction_name(&self, name: &str) -> Option<TxId> {
        let (tx, database_id) = name.strip_prefix("2pc ")?.split_once(' ')?;
        if database_id == self.id { tx.parse().ok() } else { None }
    }

    /// Returns an idle connection that still works, or else opens a new one.
    fn take_session(&self) -> Result<S, BoxError> {
        loop {
            let idle = self.idle.lock().pop();
            let Some(mut session) = idle else { return (self.connect)() };

            let reset = session.reset();
            if reset.is_ok() {
                return Ok(session);
            }
        }
    }

    fn return_session(&self, session: S) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE_SESSIONS {
            idle.push(session);
        }
    }
}

impl<S: Session> Participant for Database<S> {
    fn prepare(&self, tx: TxId, operation: &str) -> Result<(), BoxError> {
        let mut session = self.take_session()?;
        // An error drops the connection, which makes the server roll back the unprepared work.
        session.prepare(&self.transaction_name(tx), operation)?;

        if S::OWNS_PREPARED {
            self.owners.lock().insert(tx, session);
        } else {
            self.return_session(session);
        }
        Ok(())
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        let was_prepared = self.finish(tx, outcome)?;

        // If an operator has forced an outcome, report a conflict or delete the operator's row.
        // There is no conflict if the transaction was still prepared, because `force_outcome` then
        // stored its row but did not get to finish the transaction.
        let mut session = self.take_session()?;
        let forced =
            session.run(&format!("SELECT outcome FROM two_phase_commit WHERE tx = '{tx}'"))?;
        if let Some(forced) = forced.first() {
            if !was_prepared && *forced != outcome.to_string() {
                return Err(forced_outcome_conflict(outcome));
            }
            session.run(&format!("DELETE FROM two_phase_commit WHERE tx = '{tx}'"))?;
        }
        self.return_session(session);
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        let mut session = self.take_session()?;
        let prepared = session.run(S::LIST_PREPARED)?;
        let forced = session.run(LIST_FORCED)?;
        self.return_session(session);

        let prepared = prepared.iter().filter_map(|name| self.parse_transaction_name(name));
        let forced = forced.iter().filter_map(|tx| tx.parse().ok());
        Ok(prepared.chain(forced).collect())
    }
}

impl<S> fmt::Debug for Database<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Checks that the server is a primary, and that its settings cannot lose a transaction.
fn check_server<S: Session>(session: &mut S) -> Result<(), BoxError> {
    // The list is not needed. The query is run because it fails on a standby.
    session.run(S::LIST_PREPARED)?;

    let changes = session.run(S::CHECK_SETTINGS)?;
    if !changes.is_empty() {
        return Err(format!("change the server's settings: {}", changes.join("; ")).into());
    }
    Ok(())
}

/// Creates the table `two_phase_commit` if it is missing, and checks its format version.
fn set_up_table(session: &mut impl Session) -> Result<(), BoxError> {
    // Query the table to see whether it exists. Unlike `CREATE TABLE IF NOT EXISTS`, this does not
    // need the privilege to create tables.
    let existing = session.run(LIST_FORCED);
    if existing.is_err() {
        let created = session.run(CREATE_TABLE);
        if let Err(error) = created {
            // The error does not matter if another process has just created the table.
            session.run(LIST_FORCED).map_err(|_| error)?;
        }
    }

    let mut version = session.run(READ_FORMAT_VERSION)?;
    if version.is_empty() {
        let insert = format!("INSERT INTO two_phase_commit VALUES ('format', '{FORMAT_VERSION}')");
        let inserted = session.run(&insert);
        version = session.run(READ_FORMAT_VERSION)?;
        // A failed insert does not matter if another process has just inserted the row.
        if version.is_empty() {
            inserted?;
        }
    }

    let version = version.concat();
    if version != FORMAT_VERSION {
        let message = format!(
            "the table two_phase_commit has format version {version}, but this program supports \
             only version {FORMAT_VERSION}: upgrade the program"
        );
        return Err(message.into());
    }
    Ok(())
}
