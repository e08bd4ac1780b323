//! Three machines could write the nightly report, and a lease picks one of them. When it is killed,
//! another takes over, so every night gets exactly one report.
//!
//! Run it with `cargo run -p lease --example nightly`. Here each machine is a process,
//! and a night passes every 300 ms.

use std::collections::BTreeMap;
use std::env;
use std::error::Error;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lease::Lease;
use sqlx::{AnyConnection, Connection as _, Row as _, query, query_scalar};
use tokio::time::interval;

const NIGHT: Duration = Duration::from_millis(300);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // The program starts copies of itself as machines, and passes them the URL and a name.
    let arguments: Vec<_> = env::args().collect();
    if let [_, url, name] = &arguments[..] {
        return run_machine(url, name).await;
    }

    let folder = tempfile::tempdir()?;
    let url = format!("sqlite:{}?mode=rwc", folder.path().join("app.db").display());
    let mut database = create_database(&url).await?;

    let mut machines = BTreeMap::new();
    for name in ["alpha", "beta", "gamma"] {
        let process = Command::new(env::current_exe()?).args([&url, name]).spawn()?;
        machines.insert(name.to_owned(), process);
    }

    // Each machine is killed once it has written three reports.
    let mut nights = interval(NIGHT);
    while !machines.is_empty() {
        nights.tick().await;
        let machines_to_kill = "SELECT machine FROM reports GROUP BY machine HAVING count(*) >= 3";
        let names: Vec<String> = query_scalar(machines_to_kill).fetch_all(&mut database).await?;
        for name in names {
            if let Some(mut process) = machines.remove(&name) {
                process.kill()?;
                process.wait()?;
            }
        }
    }

    print_reports(&mut database).await?;
    Ok(())
}

async fn create_database(url: &str) -> sqlx::Result<AnyConnection> {
    sqlx::any::install_default_drivers();
    let mut database = AnyConnection::connect(url).await?;

    let schema = "CREATE TABLE reports (night BIGINT PRIMARY KEY, machine TEXT, token BIGINT)";
    query(schema).execute(&mut database).await?;

    // This row tells the first leader which night to start after.
    let first_row = "INSERT INTO reports VALUES ($1, 'setup', 0)";
    query(first_row).bind(tonight()).execute(&mut database).await?;
    Ok(database)
}

async fn print_reports(database: &mut AnyConnection) -> sqlx::Result<()> {
    let reports = "SELECT night, machine, token FROM reports WHERE token > 0 ORDER BY night";
    for row in query(reports).fetch_all(database).await? {
        let night: i64 = row.get("night");
        let machine: &str = row.get("machine");
        let token: i64 = row.get("token");
        println!("night {night}: written by {machine} with fencing token {token}");
    }
    Ok(())
}

/// Competes for the lease, and writes the reports whenever this machine holds it.
async fn run_machine(url: &str, name: &str) -> Result<(), Box<dyn Error>> {
    let lease = Lease::open(url, "nightly report", 3 * NIGHT).await?;
    let mut database = AnyConnection::connect(url).await?;
    loop {
        // All machines but one wait here.
        let guard = lease.acquire(name).await?;
        let work = write_reports(&mut database, name, guard.fencing_token());
        if let Some(result) = guard.run(work).await {
            result?;
        }
    }
}

/// Writes the oldest missing report every night, so a night without a leader is not skipped.
async fn write_reports(database: &mut AnyConnection, name: &str, token: i64) -> sqlx::Result<()> {
    // The check of the token rejects a machine that has lost the lease and does not know it yet.
    let insert = "
        INSERT INTO reports SELECT max(night) + 1, $1, $2 FROM reports
        HAVING max(night) < $3 AND max(token) <= $2";

    let mut nights = interval(NIGHT);
    loop {
        nights.tick().await;
        query(insert).bind(name).bind(token).bind(tonight()).execute(&mut *database).await?;
    }
}

/// Returns the number of the current night, counted from the Unix epoch.
fn tonight() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    (now.as_millis() / NIGHT.as_millis()) as i64
}
