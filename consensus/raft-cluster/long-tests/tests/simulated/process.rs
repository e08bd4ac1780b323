//! A core as a node of a simulated world, with its disk, its state machine and its clients.
//!
//! What the network loses nobody is told: the core must find out by its own waits.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft_cluster::message::{Answer, Ballot, Context, Reply, Request, VoteRequest};
use raft_cluster::rules::Core;
use raft_cluster::{Config, NodeId, Position, Snapshot, Stored, Term};
use simnet::{Input, Outbox, Process};

use crate::client::Client;
use crate::disk::{Disk, Message, Ticket, Write};
use crate::forward::Forwarder;
use crate::ledger::Shared;
use crate::machine::Machine;

/// A node forgets what it asked longest ago.
const TICKETS: usize = 512;

pub(crate) struct Node {
    pub(crate) core: Core,
    /// How often it was started.
    pub(crate) life: u64,
    pub(crate) machine: Machine,
    pub(crate) client: Client,
    pub(crate) forwarder: Forwarder,
    pub(crate) ledger: Shared,
    pub(crate) habits: Habits,
    birth: (Config, Stored),
    tickets: BTreeMap<Ticket, Context>,
    last_ticket: Ticket,
    /// Who asks for its vote, in which term, and whether that log is behind the own, until it answers.
    asked_for_vote: BTreeMap<(NodeId, Ticket), (Term, bool)>,
    /// Replies, with the saves that they wait for.
    held: Vec<(u64, NodeId, Ticket, Reply)>,
    /// The disk's number of each write on its way, and the save's own.
    writes: VecDeque<(u64, u64)>,
    /// Then the state machine does more.
    apply_at: Option<Duration>,
    reigns: Option<Term>,
    /// In this term it asks for votes because its leader wants it to.
    handed: Option<Term>,
}

/// How a node is run.
#[derive(Debug, Clone)]
pub(crate) struct Habits {
    /// So many saves may be on their way to the disk.
    pub(crate) saves: usize,
    /// A snapshot after so many entries.
    pub(crate) snapshot_every: usize,
    /// So many entries are applied at once.
    pub(crate) apply: usize,
}

impl Process for Node {
    type Message = Message;
    type Write = Write;
    type Disk = Disk;

    fn persist(disk: &mut Disk, write: Write) {
        disk.apply(write);
    }

    fn handle(&mut self, now: Duration, input: Input<Message>, out: &mut Outbox<Self>) {
        match input {
            Input::Start => {
                // Made anew: nobody could say in `new` what time it is.
                let (config, disk) = self.birth.clone();
                self.core = Core::new(config, disk, now).expect("it was good before");
            }
            Input::Message { from, message } => self.receive(now, from, message),
            Input::Timer => {
                self.core.tick(now);
                self.serve(now, out.world_time());
            }
            Input::Saved(write) => self.saved(now, write),
        }
        self.settle(now, out);
    }

    fn deadline(&self) -> Option<Duration> {
        let clients = self.ledger.borrow().is_open().then(|| self.client.next());
        [self.core.deadline(), clients, self.apply_at].into_iter().flatten().min()
    }
}

impl Node {
    pub(crate) fn new(
        config: Config,
        life: u64,
        stored: Stored,
        (habits, client, ledger): (Habits, Client, Shared),
    ) -> Self {
        let birth = (config, stored);
        let core = Core::new(birth.0.clone(), birth.1.clone(), Duration::ZERO);
        Self {
            core: core.expect("the disk holds what a node wrote"),
            birth,
            life,
            machine: Machine::default(),
            client,
            forwarder: Forwarder::default(),
            ledger,
            habits,
            tickets: BTreeMap::new(),
            // No answer to an earlier life finds a ticket of this one.
            last_ticket: life << 32,
            asked_for_vote: BTreeMap::new(),
            held: Vec::new(),
            writes: VecDeque::new(),
            apply_at: None,
            reigns: None,
            handed: None,
        }
    }

    fn receive(&mut self, now: Duration, from: NodeId, message: Message) {
        if let Message::Ask(ticket, Request::Vote(VoteRequest { term, last, ballot })) = message
            && ballot != Ballot::PreVote
        {
            let own = self.core.log().last();
            let is_behind = (last.term, last.index) < (own.term, own.index);
            // The network may repeat the question, and by then the own log may have grown.
            self.asked_for_vote.entry((from, ticket)).or_insert((term, is_behind));
        }
        match message {
            Message::Ask(ticket, request) => {
                let reply = self.core.handle(now, from, request);
                let (reply, save) = reply.expect("no honest node contradicts another");
                self.held.push((save, from, ticket, reply));
            }
            Message::Forwarded(message) => self.on_forwarded(from, message),
            Message::Answer(ticket, reply) => {
                if let Some(context) = self.tickets.get(&ticket) {
                    self.core.on_reply(now, from, *context, reply);
                }
            }
        }
    }

    fn saved(&mut self, now: Duration, write: u64) {
        while let Some((_, seq)) = self.writes.pop_front_if(|(it, _)| *it <= write) {
            self.core.saved(now, seq);
        }
    }

    /// Does what the core wants done.
    pub(crate) fn settle(&mut self, now: Duration, out: &mut Outbox<Self>) {
        self.apply(now, out.world_time());
        self.answer_reads(out.world_time());
        self.answer_forwarded_reads(out.world_time());
        for (to, message) in self.forwarder.outgoing.drain(..) {
            out.send(to, Message::Forwarded(message));
        }
        self.save(out);
        self.tell_reign(out);
        let core = &self.core;
        for (_, to, ticket, reply) in self.held.extract_if(.., |(save, ..)| core.is_saved(*save)) {
            let asked = self.asked_for_vote.remove(&(to, ticket));
            if let (Some((term, is_behind)), Answer::Yes) = (asked, reply.answer) {
                assert!(!is_behind, "a vote for {to}, whose log is behind");
                self.ledger.borrow_mut().voted(core.id(), term, to);
            }
            out.send(to, Message::Answer(ticket, reply));
        }
        for peer in self.core.peers() {
            while let Some((context, request)) = self.core.next_for(now, peer) {
                self.ask(peer, context, request, out);
            }
        }
    }

    fn save(&mut self, out: &mut Outbox<Self>) {
        while self.writes.len() < self.habits.saves {
            let Some(save) = self.core.take_unsaved() else { return };
            let seq = save.seq;
            self.writes.push_back((out.save(Write(save)), seq));
        }
    }

    fn apply(&mut self, now: Duration, at: Duration) {
        // Of what was done before: who looks at what is committed now must find it in the log.
        if let Some((last, members)) = self.core.snapshot_due(self.machine.upto) {
            let bytes = self.machine.to_bytes((self.core.id() + 5 * self.life) as u8).into();
            self.core.compact(Snapshot { last, members, bytes });
        }
        // The rest waits a while: a state machine may be far behind.
        let next = self.core.committed(self.machine.upto, self.habits.apply);
        if let Some(snapshot) = next.snapshot {
            self.machine = Machine::from_bytes(&snapshot.bytes);
            assert_eq!(self.machine.upto, snapshot.last.index);
            self.ledger.borrow_mut().installed(&self.machine);
            self.forwarder.restored();
        }
        for (index, entry) in (next.first..).zip(next.entries) {
            let old = self.machine.apply(index, &entry);
            self.ledger.borrow_mut().applied(&self.machine, &entry);
            self.client.applied(Position { term: entry.term, index }, old, at, &self.ledger);
            self.forwarder.applied(index, &entry, old, at, &self.ledger);
        }
        let upto = self.machine.upto;
        let is_more = self.core.committed(upto, 1).last() > upto;
        self.apply_at = is_more.then(|| now + Duration::from_millis(1));
    }

    fn ask(&mut self, peer: NodeId, context: Context, request: Request, out: &mut Outbox<Self>) {
        if let Request::Vote(VoteRequest { term, ballot, .. }) = request
            && ballot != Ballot::PreVote
        {
            self.ledger.borrow_mut().voted(self.core.id(), term, self.core.id());
            self.handed = (ballot == Ballot::Handed).then_some(term);
        }
        self.last_ticket += 1;
        self.tickets.insert(self.last_ticket, context);
        if self.tickets.len() > TICKETS {
            self.tickets.pop_first();
        }
        out.send(peer, Message::Ask(self.last_ticket, request));
    }

    fn tell_reign(&mut self, out: &mut Outbox<Self>) {
        let (id, term) = (self.core.id(), self.core.term());
        let reigns = self.core.is_leader().then_some(term);
        if reigns.is_some() {
            let mut ledger = self.ledger.borrow_mut();
            ledger.vouched = ledger.vouched.max(self.core.commit());
        }
        if self.reigns != reigns {
            self.reigns = reigns;
            match reigns {
                Some(term) => {
                    out.note(format_args!("leads ({term}, {id})"));
                    let is_handed = self.handed == reigns;
                    self.ledger.borrow_mut().counts.transfers += u64::from(is_handed);
                }
                None => out.note(format_args!("leads no more")),
            }
        }
    }
}
