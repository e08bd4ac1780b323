//! Encoding and decoding messages, including random and corrupted bytes.
//!
//! A node decodes whatever arrives on its port, so no input may make the decoder panic or allocate
//! much more memory than the input's own size. The generators are seeded, so failures reproduce.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_vec};
use raft_cluster::membership::Change;
use raft_cluster::message::{Answer, AppendRequest, Ballot, VoteRequest};
use raft_cluster::{Entry, Membership, Payload, Piece, Position, Reply, Request};
use simnet::Rng;

use crate::net::is_deep;

/// The encoded size of the smallest entry: a term, and the tag of an empty payload.
const MIN_ENTRY_BYTES: usize = 9;

#[test]
fn messages_round_trip_and_truncated_ones_are_rejected() {
    let mut rng = Rng::new(1);
    for round in 0..5_000 {
        let request = random_request(&mut rng);
        let reply = random_reply(&mut rng);
        let request_bytes = encode(&request);
        let reply_bytes = encode(&reply);
        // Decoding every prefix is slow, so only the first rounds do it.
        if round < 500 {
            assert_every_prefix_is_rejected::<Request>(&request_bytes);
            assert_every_prefix_is_rejected::<Reply>(&reply_bytes);
        }
        assert_eq!(from_slice::<Request>(&request_bytes).unwrap(), request);
        assert_eq!(from_slice::<Reply>(&reply_bytes).unwrap(), reply);
    }
}

#[test]
fn corrupted_input_causes_no_panic_and_no_large_allocation() {
    let inputs = if is_deep() { 1_000_000 } else { 100_000 };
    let mut rng = Rng::new(3);
    let mut decoded = 0;
    for input in 0..inputs {
        let mut bytes = match input % 4 {
            0 => random_bytes(&mut rng, 120),
            _ => encode(&random_request(&mut rng)),
        };
        corrupt(&mut rng, &mut bytes);
        let Ok(request) = from_slice::<Request>(&bytes) else { continue };
        decoded += 1;

        let allocated = allocated_bytes(&request);
        let length = bytes.len();
        assert!(allocated <= allocation_limit(length), "{allocated} for {length} bytes");
    }
    // Some changes only hit fields in which any value is valid.
    assert!((inputs / 20..inputs * 3 / 4).contains(&decoded), "{decoded} inputs were decoded");
}

fn assert_every_prefix_is_rejected<T: BorshDeserialize>(bytes: &[u8]) {
    for end in 0..bytes.len() {
        assert!(from_slice::<T>(&bytes[..end]).is_err());
    }
}

/// Returns how much memory a decoded request may take.
///
/// The worst input consists of the smallest entries. The vector that holds them doubles when it
/// grows, and may start with space for a few.
fn allocation_limit(input_bytes: usize) -> usize {
    let memory_per_input_byte = size_of::<Entry>().div_ceil(MIN_ENTRY_BYTES);
    2 * input_bytes * memory_per_input_byte + 8 * size_of::<Entry>()
}

/// Returns a random number that is usually small, like a length or an enum tag.
fn random_number(rng: &mut Rng) -> u64 {
    match rng.below(4) {
        0 => rng.next(),
        1 => u64::MAX - rng.below(3),
        _ => rng.below(300),
    }
}

fn random_position(rng: &mut Rng) -> Position {
    Position { term: random_number(rng), index: random_number(rng) }
}

fn random_bytes(rng: &mut Rng, max_length: u64) -> Vec<u8> {
    (0..rng.below(max_length)).map(|_| rng.next() as u8).collect()
}

fn random_members(rng: &mut Rng) -> Arc<Membership> {
    let members = Membership::new(1..=1 + rng.below(5));
    Arc::new(members.changed(Change::Learner(7)).unwrap())
}

fn random_entry(rng: &mut Rng) -> Entry {
    let payload = match rng.below(4) {
        0 => Payload::Empty,
        1 => Payload::Membership(random_members(rng)),
        _ => Payload::Command(random_bytes(rng, 80).into()),
    };
    Entry { term: random_number(rng), payload }
}

fn random_request(rng: &mut Rng) -> Request {
    let term = random_number(rng);
    match rng.below(5) {
        0 => {
            let ballot = [Ballot::PreVote, Ballot::Real, Ballot::Handed][rng.below(3) as usize];
            Request::Vote(VoteRequest { term, last: random_position(rng), ballot })
        }
        1 => Request::TimeoutNow { term },
        2 => {
            let last = random_position(rng);
            let members = random_members(rng);
            let bytes = random_bytes(rng, 200);
            let piece = Piece {
                last,
                members,
                size: random_number(rng),
                offset: random_number(rng),
                bytes,
            };
            Request::InstallSnapshot { term, piece }
        }
        _ => {
            let entries = (0..rng.below(6)).map(|_| random_entry(rng)).collect();
            let previous = random_position(rng);
            let commit = random_number(rng);
            Request::Append(AppendRequest { term, previous, entries, commit })
        }
    }
}

fn random_reply(rng: &mut Rng) -> Reply {
    let answer = match rng.below(4) {
        0 => Answer::Yes,
        1 => Answer::No,
        2 => Answer::Differs(random_number(rng)),
        _ => Answer::Have(random_number(rng)),
    };
    Reply { term: random_number(rng), answer }
}

fn encode(message: &impl BorshSerialize) -> Vec<u8> {
    to_vec(message).unwrap()
}

/// Truncates, appends, inserts, deletes, overwrites or flips bytes, one to three times.
fn corrupt(rng: &mut Rng, bytes: &mut Vec<u8>) {
    for _ in 0..=rng.below(3) {
        let offset = rng.below(bytes.len() as u64 + 1) as usize;
        match rng.below(6) {
            0 => bytes.truncate(offset),
            1 => bytes.extend(random_bytes(rng, 40)),
            2 => drop(bytes.splice(offset..offset, random_bytes(rng, 9))),
            3 => drop(bytes.drain(offset..bytes.len().min(offset + 1))),
            // A length or a count that is far too large.
            4 => {
                let end = bytes.len().min(offset + 4);
                bytes[offset..end].fill(0xff);
            }
            _ => {
                if let Some(byte) = bytes.get_mut(offset) {
                    *byte ^= 1 << rng.below(8);
                }
            }
        }
    }
}

/// Returns a lower bound on the memory of a request, including the unused capacity of its vectors.
fn allocated_bytes(request: &Request) -> usize {
    match request {
        Request::Append(append) => {
            let command = |entry: &Entry| match &entry.payload {
                Payload::Command(command) => command.len(),
                Payload::Empty | Payload::Membership(_) => 0,
            };
            let commands: usize = append.entries.iter().map(command).sum();
            append.entries.capacity() * size_of::<Entry>() + commands
        }
        Request::InstallSnapshot { piece, .. } => piece.bytes.capacity(),
        Request::Vote(_) | Request::TimeoutNow { .. } => 0,
    }
}
