// A recorded run of the Raft lab. `tools/book/lab` plays runs and defines the fields of a recording.

export const NODES = [1, 2, 3, 4, 5];
export const MAJORITY = 3;
export const MAX_DURATION = 10000;
export const MAX_COMMAND = 26;

export const letter = command => String.fromCharCode(64 + command);
export const linkName = (one, other) => [one, other].sort().join('-');
export const isSameEntry = (one, other) => one?.term === other.term && one?.command === other.command;

// Writes a run in the form that the simulator plays and that links hold, such as "7/900/420.cut.1.3,500.stop.2".
export function describe({ seed, duration, actions }) {
    const format = ({ time, kind, node, argument }) => [time, kind, node, argument].filter(part => part !== undefined).join('.');
    return `${seed}/${duration}/${actions.map(format).join(',')}`;
}

export class Run {
    constructor({ run, states, timers, packets }) {
        const [seed, duration, actions] = run.split('/');
        this.seed = seed;
        this.duration = Number(duration);
        this.actions = actions.split(',').filter(Boolean).map(action => {
            const [time, kind, node, argument] = action.split('.');
            return { time: Number(time), kind, node: Number(node), argument: argument && Number(argument) };
        });
        this.states = states;
        this.timers = timers;
        this.packets = packets;
    }

    state(node, time) {
        return this.states[node].findLast(change => change.time <= time).value;
    }

    // Returns the time at which a node's election timeout expires, or null.
    timer(node, time) {
        return this.timers[node].findLast(change => change.time <= time).value;
    }

    // Counts the nodes that have an entry at this index of their log.
    copies(entry, index, time) {
        return NODES.filter(node => isSameEntry(this.state(node, time).log[index], entry)).length;
    }

    cutLinks(time) {
        const links = new Set();
        for (const { kind, node, argument } of this.actions.filter(action => action.time <= time)) {
            if (kind === 'cut') links.add(linkName(node, argument));
            if (kind === 'heal') links.delete(linkName(node, argument));
        }
        return links;
    }
}
