//! An open-loop load generator: requests fall due at planned times, however slow the server is.
//!
//! Latency is counted from the planned time, so it includes the wait for a free connection. A
//! generator that counts from the moment of sending hides that wait ("coordinated omission").
//!
//! The generator shares the cores with the server, so it is a single thread that never spins. It
//! blocks in `poll`, because tokio's timers have a resolution of a millisecond, which is many
//! times the latency that is to be measured.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bench_results::Outcome;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::server::Request;

pub(crate) const KEYS: usize = 256;
const WRITE_PERCENT: u8 = 10;

/// Each connection carries one request at a time, as from a reverse proxy.
const CONNECTIONS: usize = 64;

/// How often the generator looks for due requests while all connections are busy.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(1);

/// A server that is silent for this long is broken, and ends the study.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub(crate) struct Load {
    /// Requests per second.
    pub(crate) rate: f64,
    /// For how long new requests fall due.
    pub(crate) duration: Duration,
    /// For how much longer a backlog is sent. What is left then counts as never answered.
    pub(crate) grace: Duration,
    pub(crate) seed: u64,
}

/// A request and what became of it. Times are relative to the start of the load.
pub(crate) struct Call {
    pub(crate) request: Request,
    planned: Duration,
    /// When the generator saw that the request was due.
    noticed: Duration,
    pub(crate) answer: Option<Answer>,
}

#[derive(Clone, Copy)]
pub(crate) struct Answer {
    pub(crate) sent: Duration,
    pub(crate) received: Duration,
    pub(crate) count: u64,
}

impl Load {
    /// Offers this load to a server. Every request that was sent is answered when this returns.
    pub(crate) fn offer(self, address: SocketAddr) -> Vec<Call> {
        // By default, Linux lets a timeout expire 50 µs late.
        #[cfg(target_os = "linux")]
        rustix::thread::set_current_timer_slack(std::num::NonZero::new(1)).expect("it is allowed");

        let mut calls = self.plan();
        let mut idle: Vec<_> = (0..CONNECTIONS).map(|_| Connection::open(address)).collect();
        let mut busy = Vec::new();
        // The calls before `next_to_send` are sent, and those from there to `next_due` are the backlog.
        let mut next_to_send = 0;
        let mut next_due = 0;

        let start = Instant::now();
        loop {
            let now = start.elapsed();
            while next_due < calls.len() && calls[next_due].planned <= now {
                calls[next_due].noticed = now;
                next_due += 1;
            }

            let may_send = now < self.duration + self.grace;
            while may_send && next_to_send < next_due {
                let Some(mut connection) = idle.pop() else { break };
                let sent = start.elapsed();
                connection.send(calls[next_to_send].request);
                busy.push(InFlight { connection, call: next_to_send, sent });
                next_to_send += 1;
            }

            let timeout = match calls.get(next_due) {
                // Nothing can be sent without a free connection. Waking up for each request that
                // falls due would take CPU time from an overloaded server.
                Some(_) if idle.is_empty() => Some(BACKLOG_INTERVAL),
                Some(call) => Some(call.planned.saturating_sub(start.elapsed())),
                None if busy.is_empty() => return calls,
                None => None,
            };
            for index in wait_until_readable(&busy, timeout).into_iter().rev() {
                let InFlight { connection, call, sent } = &mut busy[index];
                let call = &mut calls[*call];
                let Some(count) = connection.receive(call.request) else { continue };
                call.answer = Some(Answer { sent: *sent, received: start.elapsed(), count });
                idle.push(busy.swap_remove(index).connection);
            }
        }
    }

    /// Plans requests that arrive independently of each other, as a Poisson process.
    fn plan(self) -> Vec<Call> {
        let mut random = fastrand::Rng::with_seed(self.seed);
        let mut calls = Vec::new();
        let mut planned = Duration::ZERO;
        while planned < self.duration {
            let key = random.usize(..KEYS);
            let request = Request { key, is_write: random.u8(..100) < WRITE_PERCENT };
            calls.push(Call { request, planned, noticed: planned, answer: None });
            planned += Duration::from_secs_f64(-(1.0 - random.f64()).ln() / self.rate);
        }
        calls
    }

    pub(crate) fn outcome(self, calls: &[Call]) -> Outcome {
        let answers = calls.iter().filter_map(|call| call.answer);
        let completed = answers.filter(|answer| answer.received <= self.duration).count();

        let latency = |call: &Call| Some(call.answer?.received.saturating_sub(call.planned));
        let lateness = |call: &Call| Some(call.noticed.saturating_sub(call.planned));
        Outcome {
            completed: (completed as f64 / self.duration.as_secs_f64()).round(),
            p50: percentile(calls.iter().map(latency), 50),
            p99: percentile(calls.iter().map(latency), 99),
            late_p50: percentile(calls.iter().map(lateness), 50),
            late_p99: percentile(calls.iter().map(lateness), 99),
        }
    }
}

/// Returns a percentile in nanoseconds. `None` stands for "never", which is longer than any time.
fn percentile(
    times: impl ExactSizeIterator<Item = Option<Duration>>,
    percent: usize,
) -> Option<f64> {
    let rank = times.len() * percent / 100;
    let mut finite: Vec<_> = times.flatten().collect();
    finite.sort_unstable();
    finite.get(rank).map(|time| time.as_nanos() as f64)
}

struct InFlight {
    connection: Connection,
    /// The index of the call that it carries.
    call: usize,
    sent: Duration,
}

/// Returns the indexes of the connections that have data, in ascending order.
fn wait_until_readable(busy: &[InFlight], timeout: Option<Duration>) -> Vec<usize> {
    let streams = busy.iter().map(|in_flight| &in_flight.connection.stream);
    let mut sockets: Vec<_> = streams.map(|stream| PollFd::new(stream, PollFlags::IN)).collect();
    let limit = Timespec::try_from(timeout.unwrap_or(TIMEOUT)).expect("the timeout is short");
    let ready = poll(&mut sockets, Some(&limit)).expect("the sockets are open");
    assert!(ready > 0 || timeout.is_some(), "the server has stopped answering");
    (0..sockets.len()).filter(|&index| !sockets[index].revents().is_empty()).collect()
}

/// Just enough of an HTTP client for this server.
struct Connection {
    stream: TcpStream,
    response: String,
}

impl Connection {
    fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the server is listening");
        stream.set_nodelay(true).expect("it is TCP");
        stream.set_read_timeout(Some(TIMEOUT)).expect("the timeout is not zero");
        let mut connection = Self { stream, response: String::new() };

        // Make the server accept the connection and allocate its buffers before the clock starts.
        let warm_up = Request { key: 0, is_write: false };
        connection.send(warm_up);
        while connection.receive(warm_up).is_none() {}
        connection
    }

    fn send(&mut self, request: Request) {
        let method = if request.is_write { "POST" } else { "GET" };
        let text = format!("{method} /{} HTTP/1.1\r\nhost: study\r\n\r\n", request.key);
        self.stream.write_all(text.as_bytes()).expect("the connection is open");
    }

    /// Reads once, and returns the count in the response if that is now complete.
    fn receive(&mut self, request: Request) -> Option<u64> {
        let mut buffer = [0; 512];
        let length = self.stream.read(&mut buffer).expect("the server answers");
        assert!(length > 0, "the server closed the connection");
        self.response += str::from_utf8(&buffer[..length]).expect("the response is ASCII");

        let (head, body) = self.response.split_once("\r\n\r\n")?;
        assert!(head.starts_with("HTTP/1.1 200"), "the server answered {head}");
        let (key, count) = body.strip_suffix(';')?.split_once(' ').expect("two numbers");
        assert_eq!(key.parse(), Ok(request.key), "the response is for another request");
        let count = count.parse().expect("the count is a number");
        self.response.clear();
        Some(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::{Contender, Server};

    #[test]
    fn requests_that_are_never_answered_count_in_the_percentiles() {
        // This is four times as much as the server can do.
        let server = Server::start(Contender::Mutex, Duration::from_millis(1));
        let duration = Duration::from_millis(100);
        let load = Load { rate: 4_000.0, duration, grace: Duration::ZERO, seed: 0 };

        let outcome = load.outcome(&load.offer(server.address));

        assert_eq!(outcome.p99, None);
        assert!(outcome.completed < 3_000.0, "{outcome:?}");
    }

    /// Only one request per connection is sent during the stall, which is a sixth of them. Counted
    /// from the moment of sending, the median would not show the stall at all.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "the stall lasts for a fixed time")]
    fn a_stalled_server_raises_the_latency_of_requests_that_could_not_be_sent() {
        const STALL: Duration = Duration::from_millis(400);
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = |mut stream: TcpStream| {
            let mut buffer = [0; 512];
            for number in 0.. {
                let Ok(length @ 1..) = stream.read(&mut buffer) else { return };
                // Request 0 is the warm-up.
                if number == 1 {
                    std::thread::sleep(STALL);
                }
                let path = str::from_utf8(&buffer[..length]).unwrap().split(' ').nth(1).unwrap();
                let response = format!("HTTP/1.1 200 OK\r\n\r\n{} 0;", &path[1..]);
                stream.write_all(response.as_bytes()).unwrap();
            }
        };
        std::thread::spawn(move || {
            for stream in listener.incoming().take(CONNECTIONS) {
                std::thread::spawn(move || serve(stream.unwrap()));
            }
        });
        let load = Load { rate: 4_000.0, duration: STALL / 4, grace: TIMEOUT, seed: 0 };

        let outcome = load.outcome(&load.offer(address));

        assert!(outcome.p50.unwrap() > STALL.as_nanos() as f64 / 2.0, "{outcome:?}");
    }
}
