//! Database clients whose connection stays usable after a cancelled call.
//!
//! The checker runs each test once for every point at which the call in `cancel_anywhere` can be
//! dropped. The tests need servers at `REDIS_URL` and `POSTGRES_URL`, and therefore the real clock.
//! PostgreSQL accepts a savepoint only inside a transaction, which reveals one that was left open.

use cancel_anywhere::{Checker, cancel_anywhere};
use cancel_anywhere_found::server_url;
use sqlx::postgres::PgPoolOptions;
use tokio_postgres::NoTls;

fn checker() -> Checker {
    Checker::new().real_clock().bound(1)
}

#[test]
fn redis_gives_each_caller_its_own_reply() {
    checker().holds(async || {
        let client = redis::Client::open(server_url("REDIS_URL")).unwrap();
        let mut connection = client.get_multiplexed_async_connection().await.unwrap();
        let mut echo = async |text: &str| {
            let mut command = redis::cmd("ECHO");
            let reply: String = command.arg(text).query_async(&mut connection).await.unwrap();
            assert_eq!(reply, text);
        };
        cancel_anywhere(echo("alice")).await;
        echo("bob").await;
    });
}

#[test]
fn tokio_postgres_leaves_no_transaction_open() {
    checker().holds(async || {
        let url = server_url("POSTGRES_URL");
        let (mut client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
        tokio::spawn(connection);

        cancel_anywhere(async {
            let transaction = client.transaction().await.unwrap();
            transaction.execute("SELECT 1", &[]).await.unwrap();
            transaction.commit().await.unwrap();
        })
        .await;

        let two: i32 = client.query_one("SELECT 2", &[]).await.unwrap().get(0);
        assert_eq!(two, 2);
        let savepoint = client.batch_execute("SAVEPOINT probe").await;
        assert!(savepoint.is_err(), "a transaction is still open");
    });
}

#[test]
fn sqlx_leaves_no_transaction_open() {
    checker().holds(async || {
        let options = PgPoolOptions::new().max_connections(1);
        let pool = options.connect(&server_url("POSTGRES_URL")).await.unwrap();

        cancel_anywhere(async {
            let mut transaction = pool.begin().await.unwrap();
            sqlx::query("SELECT 1").execute(&mut *transaction).await.unwrap();
            transaction.commit().await.unwrap();
        })
        .await;

        let two: i32 = sqlx::query_scalar("SELECT 2").fetch_one(&pool).await.unwrap();
        assert_eq!(two, 2);
        let savepoint = sqlx::raw_sql("SAVEPOINT probe").execute(&pool).await;
        assert!(savepoint.is_err(), "a transaction is still open");
    });
}
