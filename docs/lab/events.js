// Describes a run in words. An event has a time, a text, and usually a sentence that explains it (`why`).

import { MAJORITY, NODES, isSameEntry, letter, linkName } from './run.js';

const FIGURE_8_SEED = '4';
const LEADERLESS_TIME = 600;

const list = nodes => nodes.join(', ').replace(/, (\d)$/, ' and $1');
const named = nodes => `${nodes.length > 1 ? 'Nodes' : 'Node'} ${list(nodes)}`;

// Returns the events of a run in order. Those that solve a challenge have its name in `challenge`.
export function narrate(run) {
    const changes = NODES.flatMap(node => run.states[node].slice(1).map(({ time, value }, index) =>
        ({ time, node, before: run.states[node][index].value, after: value })));
    changes.sort((one, other) => one.time - other.time);

    const events = [
        ...actions(run), ...refusals(run), ...elections(run, changes), ...replication(run, changes), ...leadership(run, changes),
    ];
    return events.sort((one, other) => one.time - other.time);
}

function* actions(run) {
    for (const group of Map.groupBy(run.actions, ({ time, kind }) => `${time} ${kind}`).values()) {
        const [{ time, kind, node, argument }] = group;
        const nodes = [...new Set(group.map(action => action.node))];
        const peers = [...new Set(group.map(action => action.argument))];
        const isPartition = nodes.length * peers.length === group.length;
        const subject = `${named(nodes)} ${nodes.length > 1 ? 'are' : 'is'}`;
        if (kind === 'stop') {
            const hadLeader = nodes.some(stopped => run.state(stopped, Math.max(time - 1, 0)).role === 'leader');
            const why = hadLeader ? 'The leader\'s heartbeats stop, so the followers\' election timeouts start to run out.' : undefined;
            yield { time, text: `${subject} stopped`, why };
        } else if (kind === 'start') {
            const why = 'A node restarts as a follower, with the term, vote and log that are on its disk.';
            yield { time, text: `${subject} restarted`, why };
        } else if (kind === 'erase') {
            const why = 'It forgets its votes and the entries that it acknowledged. Raft assumes that this never happens.';
            yield { time, text: `The disk of node ${list(nodes)} is erased`, why };
        } else if (kind === 'cut') {
            yield { time, text: isPartition ? `${subject} cut off from ${list(peers)}` : `${group.length} links are cut` };
        } else if (kind === 'heal') {
            yield { time, text: isPartition ? `${subject} reconnected to ${list(peers)}` : `${group.length} links are restored` };
        } else if (kind === 'propose') {
            yield { time, ...proposal(run, time, node, letter(argument)) };
        }
    }
}

function proposal(run, time, node, command) {
    if (run.state(node, time).role !== 'leader') {
        return { text: `Node ${node} rejects ${command}`, why: 'Only the leader accepts commands.' };
    }
    const cut = run.cutLinks(time);
    const reachable = NODES.filter(peer => !cut.has(linkName(node, peer)) && run.state(peer, time).role !== 'stopped');
    const why = reachable.length >= MAJORITY
        ? `The leader sends it to the followers, and can commit it once ${MAJORITY} of the 5 nodes have stored it.`
        : `This leader can get it onto only ${reachable.length} of the 5 nodes, so it cannot commit it.`;
    return { text: `Node ${node} appends ${command} to its log`, why };
}

function* refusals(run) {
    for (const { arrival, from, to } of run.packets.filter(packet => packet.refusal === 'newer log')) {
        const why = 'A node never votes for a candidate whose log is behind its own, so a new leader has every committed entry.';
        yield { time: arrival, text: `Node ${to} refuses to vote for node ${from}`, why };
    }
}

function* elections(run, changes) {
    const wonTerms = new Set([0]);
    for (const { time, node, before, after: { role, term } } of changes) {
        if (role === before.role && term === before.term) continue;
        if (role === 'candidate') {
            const isForced = run.actions.some(action => action.kind === 'timeout' && action.time === time && action.node === node);
            let why = 'It heard from no leader before its election timeout expired. It needs three votes, including its own.';
            if (isForced) why = 'Its election timeout was made to expire early.';
            else if (!wonTerms.has(term - 1)) why = `No candidate won term ${term - 1}. Timeouts are random, so that one node usually tries again first.`;
            yield { time, text: `Node ${node} asks for votes in term ${term}`, why };
        } else if (role === 'leader') {
            wonTerms.add(term);
            const voters = NODES.filter(voter => run.state(voter, time).term === term && run.state(voter, time).voted_for === node);
            const why = `${named(voters)} voted for it. Each node votes once per term, so only one candidate can get a majority.`;
            yield { time, text: `Node ${node} becomes the leader of term ${term}`, why };
        } else if (role === 'follower' && before.role === 'leader') {
            yield { time, text: `Node ${node} steps down`, why: `It has heard of term ${term}, which is newer than the term that it led.` };
        }
    }
}

function* replication(run, changes) {
    const committed = [];
    const explained = new Set();
    for (const { time, node, before, after } of changes) {
        const replaced = before.log.findIndex((entry, index) => after.log[index] && !isSameEntry(after.log[index], entry));
        if (replaced >= 0) {
            const text = `Node ${node} replaces ${letter(before.log[replaced].command)} with ${letter(after.log[replaced].command)}`;
            yield { time, text, why: 'Where a follower\'s log conflicts with the leader\'s, the leader\'s entries win.' };
        }

        for (const [index, entry] of after.log.slice(0, after.committed).entries()) {
            if (isSameEntry(committed[index], entry)) continue;
            yield { time, ...commit(run, time, entry, index, committed[index], after.term) };
            committed[index] = entry;
        }

        // Figure 8 of the paper: an entry from an earlier term is on a majority, and is still not committed.
        for (const leader of NODES.filter(leader => run.state(leader, time).role === 'leader')) {
            const { term, log } = run.state(leader, time);
            const index = log.length - 1;
            const entry = log[index];
            const isStuck = entry?.term < term && !committed[index] && run.copies(entry, index, time) >= MAJORITY;
            if (!isStuck || explained.has(term)) continue;
            explained.add(term);
            const why = `It is from term ${entry.term}, and a node with a later entry could still be elected and overwrite it. `
                + 'A leader counts copies only for entries of its own term.';
            yield { time, text: `${letter(entry.command)} is on a majority, but is not committed`, why };
        }
    }
}

function commit(run, time, entry, index, overwritten, leaderTerm) {
    const name = letter(entry.command);
    if (overwritten) {
        const why = `An erased disk let a node without it win an election, and ${name} has been committed in its place.`;
        return { text: `${letter(overwritten.command)} was committed, and is lost`, why, isBad: true, challenge: 'lost-command' };
    }
    const why = entry.term < leaderTerm
        ? 'An entry of the leader\'s own term has reached a majority, which also commits all entries before it.'
        : `It is on ${run.copies(entry, index, time)} of the 5 disks, so every majority includes a node that has it.`;
    const savesB = run.seed === FIGURE_8_SEED && name === 'B' && entry.term < leaderTerm;
    return { text: `${name} is committed`, why, challenge: savesB ? 'save-b' : undefined };
}

function* leadership(run, changes) {
    let hadTwoLeaders = false;
    let leaderlessSince = 0;
    for (const time of [...changes.map(change => change.time), run.duration]) {
        if (leaderlessSince + LEADERLESS_TIME <= time) {
            const text = `All nodes are running, but none has led for ${LEADERLESS_TIME} ms`;
            const why = 'No candidate has collected three votes. Raft stops accepting commands rather than risk conflicting ones.';
            yield { time: leaderlessSince + LEADERLESS_TIME, text, why, challenge: 'no-leader' };
            leaderlessSince = time;
        }
        const roles = NODES.map(node => run.state(node, time).role);
        const isLeaderless = !roles.includes('leader') && !roles.includes('stopped');
        leaderlessSince = isLeaderless ? Math.min(leaderlessSince, time) : Infinity;

        const leaders = NODES.filter((_, index) => roles[index] === 'leader');
        if (leaders.length > 1 && !hadTwoLeaders) {
            const why = 'The old leader has not heard of the new term. It can commit nothing new, because a majority has moved on.';
            yield { time, text: `${named(leaders)} each act as the leader`, why, challenge: 'two-leaders' };
        }
        hadTwoLeaders = leaders.length > 1;
    }
}
