//! The pictures of the recipes whose callers are tasks.
//!
//! Each test runs a small scenario on a paused clock, and records its events in named lanes. `draw`
//! then turns them into a timeline, and fails if that differs from the stored SVG file. Times are in
//! milliseconds, and are chosen only to make the picture clear. An expression such as
//! `number * 73 % 190` makes them uneven, but the same in every run.

use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::cell::Cell;
use std::future::ready;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::{advance, sleep, timeout};
use tokio::{join, spawn};

use super::ms;
use super::timeline::Shape::{Bar, Cross, Dot, DottedLine, Moment, RedBar};
use super::timeline::{add_lanes, draw, now, record, record_while};

/// Simulates work, and draws it as a bar.
async fn work(lane: &str, millis: u64) {
    record_while(lane, Bar, sleep(ms(millis))).await;
}

/// The same computation delays a heartbeat when it runs in a task, but not when it runs on the pool.
#[tokio::test(start_paused = true)]
async fn fork_join() {
    let pool = fork_join::CpuPool::new(fork_join::Limits { threads: 1, max_jobs: 1 }).unwrap();
    add_lanes(["in a task", "on the pool", "heartbeat"]);
    let heartbeat = async {
        while now() < ms(1000) {
            let due = now() + ms(50);
            sleep(ms(50)).await;
            record("heartbeat", DottedLine, due);
            record("heartbeat", Dot, now());
        }
    };
    let requests = async {
        sleep(ms(120)).await;
        // Like a computation, `advance` lets time pass while no other task can run.
        record_while("in a task", Bar, advance(ms(300))).await;
        sleep(ms(170)).await;

        // This job occupies its thread until the paused clock has moved on just as far.
        let (finish, finished) = oneshot::channel::<()>();
        let clock = async {
            work("on the pool", 300).await;
            drop(finish);
        };
        let _ = join!(pool.run(|| finished.blocking_recv()), clock);
    };
    join!(heartbeat, requests);
    draw("fork-join", &[(Bar, "computing"), (Dot, "timer fires"), (DottedLine, "timer is late")]);
}

/// Three callers share an actor, which handles one message at a time.
#[tokio::test(start_paused = true)]
async fn actor() {
    struct Connection;

    impl actor::Actor for Connection {
        type Message = u64;
        type Reply = ();

        async fn handle(&mut self, time: u64) {
            work("actor", time).await;
        }
    }

    let (connection, _) = actor::spawn(Connection, 8);
    add_lanes(["caller 1", "caller 2", "caller 3", "actor"]);
    let caller = async |number: u64| {
        let name = format!("caller {number}");
        sleep(ms(40 * (number - 1))).await;
        for _ in 0..2 {
            record_while(&name, DottedLine, connection.call(80 + 20 * number)).await.unwrap();
            record(&name, Dot, now());
            sleep(ms(330)).await;
        }
    };
    join_all((1..=3).map(caller)).await;
    draw("actor", &[(DottedLine, "waiting"), (Dot, "reply"), (Bar, "handling a message")]);
}

/// A batch is written when it has five rows, or when its first row is 300 ms old.
#[tokio::test(start_paused = true)]
async fn batcher() {
    let limits = batcher::Limits { items: 5, bytes: 1 << 20, age: ms(300) };
    // Each row is the time at which it was added.
    let (rows, mut batches) = batcher::batcher(limits, |_: &Duration| 1);
    let producer = async move {
        for row in 0..19 {
            rows.add(now()).await.unwrap();
            // The first batches fill up, and the later ones time out.
            sleep(ms(if row < 10 { 50 } else { 110 })).await;
        }
    };
    let consumer = async {
        let mut number = 0;
        while let Some(batch) = batches.next().await {
            number += 1;
            let name = format!("batch {number}");
            for row in batch {
                record(&name, Dot, row);
            }
            work(&name, 60).await;
        }
    };
    join!(producer, consumer);
    draw("batcher", &[(Dot, "row added"), (Bar, "writing the batch")]);
}

/// A slow key and a busy key occupy one worker each, which leaves the third for the other keys.
#[tokio::test(start_paused = true)]
async fn keyed_queue() {
    let limits = keyed_queue::Limits { total: 20, per_key: 10 };
    let queue = keyed_queue::KeyedQueue::<&str, u64>::new(limits);
    add_lanes(["slow key", "busy key", "key a", "key b", "key c"]);
    // Each job is the time that it takes.
    let worker = async |_| {
        while let Some(job) = queue.next().await {
            work(job.key(), *job).await;
        }
    };
    let producer = async {
        for (key, jobs, time) in [("slow key", 2, 480), ("busy key", 8, 110)] {
            for _ in 0..jobs {
                queue.push(key, time).await.unwrap();
            }
        }
        for key in ["key a", "key b", "key c", "key a", "key c"] {
            sleep(ms(150)).await;
            queue.push(key, 90).await.unwrap();
        }
        queue.close();
    };
    join!(producer, join_all((0..3).map(worker)));
    draw("keyed-queue", &[(Bar, "one of three workers runs a job of this key")]);
}

/// Two waves of callers share one query each. When a query is cancelled, a waiter takes over.
#[tokio::test(start_paused = true)]
async fn single_flight() {
    struct Caller {
        number: u32,
        arrival: u64,
        timeout_ms: u64,
    }

    let queries = &single_flight::SingleFlight::new();
    let call = async |Caller { number, arrival, timeout_ms }: Caller| {
        sleep(ms(arrival)).await;
        let name = format!("caller {number}");
        let started = Cell::new(None);
        let query = || {
            record(&name, DottedLine, ms(arrival));
            started.set(Some(now()));
            sleep(ms(300))
        };
        let result = timeout(ms(timeout_ms), queries.run("key", query)).await;
        match started.get() {
            Some(start) => record(&name, if result.is_ok() { Bar } else { RedBar }, start),
            None => record(&name, DottedLine, ms(arrival)),
        }
        record(&name, if result.is_ok() { Dot } else { Cross }, now());
    };

    add_lanes((1..=6).map(|number| format!("caller {number}")));
    let callers = [
        Caller { number: 1, arrival: 0, timeout_ms: 1000 },
        Caller { number: 2, arrival: 70, timeout_ms: 1000 },
        Caller { number: 3, arrival: 160, timeout_ms: 1000 },
        // This one times out while it runs the second query.
        Caller { number: 4, arrival: 420, timeout_ms: 200 },
        Caller { number: 5, arrival: 480, timeout_ms: 1000 },
        Caller { number: 6, arrival: 550, timeout_ms: 1000 },
    ];
    join_all(callers.map(call)).await;

    let legend = [
        (Bar, "running the query"),
        (DottedLine, "waiting for it"),
        (Dot, "result"),
        (RedBar, "query cancelled"),
        (Cross, "timeout"),
    ];
    draw("single-flight", &legend);
}

/// Each subscriber receives the messages whose topic matches its pattern.
#[tokio::test(start_paused = true)]
async fn pub_sub() {
    let orders = pub_sub::PubSub::new(10);
    add_lanes(["sent to eu", "orders/eu", "sent to us", "orders/us", "orders/*"]);
    for pattern in ["orders/eu", "orders/us", "orders/*"] {
        let mut subscriber = orders.subscribe(pattern).unwrap();
        spawn(async move {
            while subscriber.recv().await.is_some() {
                record(pattern, Dot, now());
            }
        });
    }

    for region in "eu eu us eu us us eu us eu eu us".split(' ') {
        record(format!("sent to {region}"), Dot, now());
        orders.publish(&format!("orders/{region}"), "3 apples");
        sleep(ms(100)).await;
    }
    draw("pub-sub", &[(Dot, "message published or received")]);
}

/// An urgent job overtakes the queued letters, and a failed job is retried later.
#[tokio::test(start_paused = true)]
async fn job_queue() {
    use job_queue::Priority::{High, Normal};

    let policy = job_queue::Policy { capacity: 10, max_attempts: 3, retry_delay: ms(200) };
    let queue = job_queue::JobQueue::new(policy);

    let worker = queue.clone();
    spawn(async move {
        for attempt in 0.. {
            let job = worker.next().await;
            let (name, pushed) = *job;
            let started = now();
            sleep(ms(100)).await;

            // The very first attempt fails, so its job is retried.
            if attempt == 0 {
                record(name, RedBar, started);
            } else {
                record(name, Bar, started);
                record(name, DottedLine, pushed);
                job.done();
            }
        }
    });

    for (priority, name) in [
        (Normal, "letter 1"),
        (Normal, "letter 2"),
        (Normal, "letter 3"),
        (Normal, "letter 4"),
        (High, "urgent"),
    ] {
        queue.push(priority, (name, now())).await;
        add_lanes([name]);
        sleep(ms(40)).await;
    }
    sleep(ms(800)).await;
    draw("job-queue", &[(DottedLine, "queued"), (Bar, "running"), (RedBar, "failed attempt")]);
}

/// Requests share two connections. One connection breaks, and the pool replaces it.
#[tokio::test(start_paused = true)]
async fn pool() {
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    let connect = || async {
        let id = NEXT_ID.fetch_add(1, Relaxed);
        let name = format!("connection {id}");
        record_while(&name, DottedLine, sleep(ms(120))).await;
        Ok(name)
    };
    let pool = &pool::Pool::new(2, connect, |idle| ready(Some(idle)), |()| true);

    let request = async |number: u64| {
        let fails = number == 7;
        let query = async |name: &mut String| {
            let start = now();
            sleep(ms(60 + number * 37 % 90)).await;
            record(name, if fails { RedBar } else { Bar }, start);
            if fails { Err(()) } else { Ok(()) }
        };
        pool.run(query).await
    };
    join_all((1..=18).map(request)).await;
    draw("pool", &[(DottedLine, "connecting"), (Bar, "in use"), (RedBar, "breaks")]);
}

/// After the signal, idle tasks stop at once and busy ones finish their work first.
#[tokio::test(start_paused = true)]
async fn shutdown() {
    let shutdown = shutdown::Shutdown::new();
    for (name, idle, busy) in [("orders", 60, 90), ("emails", 90, 180), ("report", 60, 420)] {
        let signal = shutdown.clone();
        shutdown.spawn(name, async move {
            loop {
                let next_job = signal.run(sleep(ms(idle)));
                let Some(()) = record_while(name, DottedLine, next_job).await else { break };
                work(name, busy).await;
            }
        });
    }

    sleep(ms(645)).await;
    record("SIGTERM", Moment, now());
    shutdown.finish(ms(5000)).await;
    record("exit", Moment, now());
    draw("shutdown", &[(DottedLine, "waiting for work"), (Bar, "working")]);
}

/// Three steps share one deadline. The second runs into it, so the third never starts.
#[tokio::test(start_paused = true)]
async fn deadline() {
    let deadline = deadline::Deadline::after(ms(1000));
    let report = async {
        deadline.run(work("customer", 420)).await.unwrap();
        let start = now();
        deadline.run(sleep(ms(2000))).await.unwrap_err();
        record("orders", RedBar, start);
        deadline.run(work("invoices", 200)).await.unwrap_err();
        record("invoices", Cross, now());
    };
    record_while("report", Bar, report).await;
    record("deadline", Moment, now());
    draw("deadline", &[(Bar, "running"), (RedBar, "timed out"), (Cross, "not started")]);
}

/// Five callers retry with backoff and jitter until the service recovers.
#[tokio::test(start_paused = true)]
async fn retry() {
    fastrand::seed(3);
    let retry = &retry::Retry::new(retry::Policy {
        max_retries: 6,
        initial_backoff: ms(100),
        max_backoff: ms(2000),
        budget_percent: 100,
    });
    let recovery = ms(900);
    let call = async |number| {
        let name = &format!("caller {number}");
        let attempt = || async move {
            let start = now();
            let is_up = start > recovery;
            sleep(ms(40)).await;
            record(name, if is_up { Bar } else { RedBar }, start);
            is_up
        };
        let classify = |is_up: &bool| if *is_up { retry::Next::Return } else { retry::Next::Retry };
        record_while(name, DottedLine, retry.run(attempt, classify)).await;
    };
    join_all((1..=5).map(call)).await;
    record("recovery", Moment, recovery);
    draw("retry", &[(RedBar, "failed attempt"), (DottedLine, "backoff"), (Bar, "success")]);
}

/// During an outage the breaker rejects most calls, and lets probes through until one succeeds.
#[tokio::test(start_paused = true)]
async fn circuit_breaker() {
    let policy = circuit_breaker::Policy {
        window: ms(200),
        min_calls: 4,
        cooldown: ms(500),
        ..circuit_breaker::Policy::default()
    };
    let breaker = &circuit_breaker::CircuitBreaker::new(policy);
    let service = async {
        work("service", 320).await;
        record_while("service", RedBar, sleep(ms(880))).await;
        work("service", 600).await;
    };
    let call = async |number: u64| {
        let name = &format!("caller {number}");
        sleep(ms(33 * number)).await;
        for _ in 0..17 {
            let start = now();
            let is_up = !(ms(320)..ms(1200)).contains(&start);
            let result = breaker.call(sleep(ms(30)), |()| !is_up).await;
            match result {
                Ok(()) => record(name, if is_up { Bar } else { RedBar }, start),
                Err(_) => record(name, Cross, start),
            }
            sleep((start + ms(100)).saturating_sub(now())).await;
        }
    };
    join!(service, join_all((1..=3).map(call)));
    let legend =
        [(Bar, "up, or success"), (RedBar, "down, or failure"), (Cross, "rejected by the breaker")];
    draw("circuit-breaker", &legend);
}

/// Two clients call three servers. Server 2 has an outage, and server 3 is slow.
#[tokio::test(start_paused = true)]
async fn load_balancer() {
    fastrand::seed(1);
    let is_down = |server| server == 2 && (ms(400)..ms(1100)).contains(&now());
    let servers = [1, 2, 3];
    add_lanes(servers.map(|server| format!("server {server}")));
    let health_check = move |server| async move { !is_down(server) };
    let balancer = &load_balancer::LoadBalancer::new(servers, ms(250), health_check);

    let run_client = async || {
        while now() < ms(1600) {
            let server = balancer.pick().unwrap();
            let name = format!("server {}", *server);
            let start = now();
            sleep(ms(if *server == 3 { 110 } else { 40 })).await;
            if is_down(*server) {
                record(name, RedBar, start);
                server.report_failure();
            } else {
                record(name, Bar, start);
            }
        }
    };
    join_all([run_client(), run_client()]).await;
    draw("load-balancer", &[(Bar, "successful call"), (RedBar, "failed call")]);
}

/// One job runs every ten minutes, and another at 2:30.
#[tokio::test(start_paused = true)]
async fn scheduler() {
    let minute = 60_000;
    let two_am = chrono::DateTime::from_timestamp(2 * 60 * 60, 0).unwrap();
    let clock = move || two_am + now();

    let mut jobs = scheduler::Scheduler::new();
    jobs.every(ms(10 * minute), move || work("clean up", 2 * minute));
    jobs.cron("30 2 * * *", clock, move || work("report", 25 * minute)).unwrap();

    for time in ["2:00", "2:30"] {
        record(time, Moment, now());
        sleep(ms(30 * minute)).await;
    }
    draw("scheduler", &[(Bar, "job running")]);
}

/// One task never fails, one fails once, and one fails repeatedly and is restarted with backoff.
#[tokio::test(start_paused = true)]
async fn supervisor() {
    fastrand::seed(2);
    let shutdown = shutdown::Shutdown::new();
    let supervisor = supervisor::Supervisor::new(&shutdown, |_| ());
    let policy = supervisor::Policy { backoff: ms(60), max_restarts: 10, window: ms(10_000) };

    // The numbers say how long each failing run lasts. The run after those lasts to the end.
    for (name, runs) in [("web", &[][..]), ("emails", &[500]), ("prices", &[200, 0, 0, 0, 0])] {
        let mut runs = runs.iter().copied();
        supervisor.spawn(name, policy, move |_| {
            let run_time = runs.next().unwrap_or(1_500 - now().as_millis() as u64);
            async move {
                work(name, run_time).await;
                record_while(name, RedBar, sleep(ms(30))).await;
                panic!("on purpose");
            }
        });
    }
    sleep(ms(1_510)).await;
    draw("supervisor", &[(Bar, "running"), (RedBar, "panic")]);
}

/// Five requests share one connection, and their replies arrive in another order.
#[tokio::test(start_paused = true)]
async fn request_reply() {
    let (client_end, server_end) = tokio::io::duplex(1 << 10);
    let client = &request_reply::Client::new(client_end);
    spawn(request_reply::serve(server_end, async |request| {
        work(request["name"].as_str().unwrap(), request["time"].as_u64().unwrap()).await;
        json!("done")
    }));

    let call = async |(number, time): (u64, u64)| {
        sleep(ms(40 * number)).await;
        record("connection", Dot, now());
        client.call(json!({ "name": format!("request {number}"), "time": time })).await.unwrap();
        record("connection", Dot, now());
    };
    let server_times = [420, 90, 230, 60, 150];
    join_all((1..).zip(server_times).map(call)).await;
    draw("request-reply", &[(Dot, "request or reply sent"), (Bar, "server working")]);
}

/// Four tasks, drawn as threads, increment one counter while Prometheus reads it.
#[tokio::test(start_paused = true)]
async fn metrics() {
    fastrand::seed(1);
    let metrics = &metrics::Metrics::default();
    add_lanes((1..=4).map(|number| format!("thread {number}")));

    let thread = async |number: u64| {
        let requests = metrics.counter("requests_total", &[]);
        while now() < ms(1000) {
            sleep(ms(30 + fastrand::u64(..120))).await;
            record(format!("thread {number}"), Dot, now());
            requests.add(1);
        }
    };

    let prometheus = async {
        for _ in 0..4 {
            sleep(ms(250)).await;
            let text = metrics.text();
            let (_, count) = text.trim().rsplit_once(' ').unwrap();
            record(count, Moment, now());
        }
    };

    join!(prometheus, join_all((1..=4).map(thread)));
    draw("metrics", &[(Dot, "counter incremented"), (Moment, "exported total")]);
}
