//! A blocking client of the JSON gateway, for kv and for etcd.
//!
//! The gateway offers each gRPC method as `POST /v3/PATH`. It sends one line of JSON per message,
//! with keys and values in base64. The functions at the end convert to and from that encoding.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::cluster::wait_for;

// gRPC's status codes.
pub(crate) const INVALID_ARGUMENT: i64 = 3;
pub(crate) const DEADLINE_EXCEEDED: i64 = 4;
pub(crate) const NOT_FOUND: i64 = 5;
pub(crate) const RESOURCE_EXHAUSTED: i64 = 8;
pub(crate) const FAILED_PRECONDITION: i64 = 9;
pub(crate) const OUT_OF_RANGE: i64 = 11;
pub(crate) const UNIMPLEMENTED: i64 = 12;
pub(crate) const UNAVAILABLE: i64 = 14;

/// A client of one node. It opens a new connection for every request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    pub(crate) timeout: Duration,
}

/// An error response, with gRPC's status code.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Failure {
    pub(crate) code: i64,
    pub(crate) message: String,
}

/// An HTTP response whose body has not been read yet.
pub(crate) struct Response {
    pub(crate) status: u16,
    body: BufReader<TcpStream>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address, timeout: Duration::from_mins(1) }
    }

    /// Sends a request. With HTTP/1.0, the body of the response simply ends with the connection.
    pub(crate) fn send(
        self,
        method_and_path: &str,
        headers: &str,
        body: &str,
    ) -> io::Result<Response> {
        let mut socket = TcpStream::connect_timeout(&self.address, self.timeout)?;
        socket.set_read_timeout(Some(self.timeout))?;
        let length = body.len();
        let request = format!(
            "{method_and_path} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
        );
        socket.write_all(request.as_bytes())?;
        Response::read_head(socket)
    }

    /// Starts a call whose response is a stream.
    pub(crate) fn stream(self, path: &str, requests: &[Value]) -> io::Result<Response> {
        let body: String = requests.iter().map(Value::to_string).collect();
        self.send(&format!("POST /v3/{path}"), "", &body)
    }

    /// Makes one attempt. A broken connection counts as `UNAVAILABLE`.
    pub(crate) fn call(self, path: &str, request: Value) -> Result<Value, Failure> {
        self.stream(path, &[request])?.next()
    }

    /// Repeats a call for as long as the node is down or has no leader.
    pub(crate) fn retry(self, path: &str, request: Value) -> Result<Value, Failure> {
        wait_for(path, move || match self.call(path, request.clone()) {
            Err(Failure { code: UNAVAILABLE | DEADLINE_EXCEEDED, .. }) => None,
            result => Some(result),
        })
    }

    /// Returns the revision of the write.
    pub(crate) fn put(self, key: &str, value: &str) -> i64 {
        revision(&self.retry("kv/put", put(key, value)).unwrap())
    }

    pub(crate) fn get(self, key: &str) -> Option<String> {
        let response = self.retry("kv/range", json!({ "key": encode(key) })).unwrap();
        response["kvs"].get(0).map(|entry| decode(&entry["value"]))
    }

    /// Returns whether the node's own store has a key.
    pub(crate) fn has(self, key: &str) -> bool {
        let response = self.call("kv/range", json!({ "key": encode(key), "serializable": true }));
        response.is_ok_and(|response| response["count"] == "1")
    }

    /// Returns `Null` if the node does not answer.
    pub(crate) fn status(self) -> Value {
        self.call("maintenance/status", json!({})).unwrap_or_default()
    }

    pub(crate) fn is_leader(self) -> bool {
        let status = self.status();
        status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
    }

    /// Returns the IDs of the voters, according to this node.
    pub(crate) fn voters(self) -> Vec<i64> {
        let list = self.call("cluster/member/list", json!({})).unwrap_or_default();
        let voters = items(&list["members"]).iter().filter(|member| member["isLearner"] != true);
        voters.map(|member| number(&member["ID"])).collect()
    }

    pub(crate) fn metrics(self) -> String {
        self.send("GET /metrics", "", "").unwrap().text()
    }
}

impl Response {
    /// Reads the status line, and skips the headers.
    fn read_head(socket: TcpStream) -> io::Result<Self> {
        let mut body = BufReader::new(socket);
        let mut line = String::new();
        body.read_line(&mut line)?;
        let status = line.split(' ').nth(1).and_then(|status| status.parse().ok());
        let status = status.ok_or(io::ErrorKind::UnexpectedEof)?;
        while line.len() > "\r\n".len() {
            line.clear();
            body.read_line(&mut line)?;
        }
        Ok(Self { status, body })
    }

    /// Reads the response, or the next one of a stream.
    pub(crate) fn next(&mut self) -> Result<Value, Failure> {
        let mut line = String::new();
        self.body.read_line(&mut line)?;
        let mut value: Value = serde_json::from_str(&line).map_err(io::Error::from)?;
        let error = if value["error"].is_object() { &value["error"] } else { &value };
        if let Some(message) = error["message"].as_str() {
            let code = error["code"].as_i64().or(error["grpc_code"].as_i64()).unwrap();
            return Err(Failure { code, message: message.to_owned() });
        }
        Ok(if value["result"].is_object() { value["result"].take() } else { value })
    }

    pub(crate) fn text(mut self) -> String {
        let mut text = String::new();
        self.body.read_to_string(&mut text).unwrap();
        text
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self { code: UNAVAILABLE, message: error.to_string() }
    }
}

/// A request to put a value.
pub(crate) fn put(key: &str, value: &str) -> Value {
    json!({ "key": encode(key), "value": encode(value) })
}

/// A request to watch all keys.
pub(crate) fn watch_from(revision: i64) -> Value {
    // In etcd's API, the range from a zero byte to a zero byte means all keys.
    let all = encode("\0");
    json!({ "create_request": { "key": all, "range_end": all, "start_revision": revision } })
}

pub(crate) fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

pub(crate) fn bytes(value: &Value) -> Vec<u8> {
    BASE64_STANDARD.decode(value.as_str().unwrap_or_default()).unwrap()
}

pub(crate) fn decode(value: &Value) -> String {
    String::from_utf8(bytes(value)).unwrap()
}

/// The gateway writes 64-bit numbers as strings, and omits zeros.
pub(crate) fn number(value: &Value) -> i64 {
    value.as_str().map_or(0, |digits| digits.parse().unwrap())
}

/// The gateway omits empty lists.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn revision(response: &Value) -> i64 {
    number(&response["header"]["revision"])
}
