//! Tests the pool with real connections to the PostgreSQL server at `POSTGRES_URL`. The test is
//! skipped if that variable is not set.

use std::env;

use pool::Pool;
use tokio::task::JoinSet;
use tokio_postgres::{Client, Error, NoTls};

const POOL_SIZE: usize = 4;

/// Terminates the connections that ran this test's query, and returns one row for each.
const TERMINATE: &str = "
    SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity
    WHERE datname = current_database() AND query LIKE 'SELECT $1 + 1%' AND pid <> pg_backend_pid()";

async fn connect(url: String) -> Result<Client, Error> {
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
    // This task ends when the client is dropped.
    tokio::spawn(connection);
    Ok(client)
}

/// Returns the client if its connection still works. The pool calls this before it reuses one.
async fn ping(client: Client) -> Option<Client> {
    client.simple_query("").await.ok()?;
    Some(client)
}

/// The server closes all connections while they are idle, as it does when it restarts.
#[tokio::test]
async fn no_query_fails_after_the_server_closes_idle_connections() {
    let Ok(url) = env::var("POSTGRES_URL") else {
        test_support::report_skip(
            "no_query_fails_after_the_server_closes_idle_connections: no POSTGRES_URL",
        );
        return;
    };
    let admin = connect(url.clone()).await.unwrap();
    let pool = Pool::new(POOL_SIZE, move || connect(url.clone()), ping, Error::is_closed);

    for _ in 0..3 {
        let mut tasks = JoinSet::new();
        for number in 0..100_i32 {
            let pool = pool.clone();
            tasks.spawn(async move {
                let query =
                    async |client: &mut Client| client.query_one("SELECT $1 + 1", &[&number]).await;
                let row = pool.run(query).await.unwrap();
                assert_eq!(row.get::<_, i32>(0), number + 1);
            });
        }
        tasks.join_all().await;

        let terminated = admin.query(TERMINATE, &[]).await.unwrap().len();
        assert!((1..=POOL_SIZE).contains(&terminated), "{terminated} connections were open");
    }
}
