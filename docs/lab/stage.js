// Draws the five nodes of the Raft lab with their links and messages, and recognizes taps and swipes on them.

import { MAJORITY, NODES, letter, linkName } from './run.js';

const MAX_TIMEOUT = 400;
const VISIBLE_ENTRIES = 6;
const LINKS = NODES.flatMap(one => NODES.filter(other => other > one).map(other => [one, other]));

export const termColor = term => `var(--lab-${term ? (term - 1) % 6 + 1 : 0})`;

function position(node) {
    const angle = (node - 1) * 2 * Math.PI / NODES.length - Math.PI / 2;
    return { x: 200 + 146 * Math.cos(angle), y: 188 + 146 * Math.sin(angle) };
}

const distance = (one, other) => Math.hypot(one.x - other.x, one.y - other.y);
const between = (from, to, share) => ({ x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share });

function distanceToLink(point, link) {
    const [from, to] = link.map(position);
    const share = ((point.x - from.x) * (to.x - from.x) + (point.y - from.y) * (to.y - from.y)) / distance(from, to) ** 2;
    return distance(point, between(from, to, Math.max(0, Math.min(1, share))));
}

function crossedLinks(start, end) {
    const isLeft = (point, from, to) => (to.x - from.x) * (point.y - from.y) > (to.y - from.y) * (point.x - from.x);
    return LINKS.filter(link => {
        const [from, to] = link.map(position);
        return isLeft(start, from, to) !== isLeft(end, from, to) && isLeft(from, start, end) !== isLeft(to, start, end);
    });
}

// Returns the node or else the link that a finger at this point most likely means.
function targetAt(point) {
    const node = NODES.find(node => distance(point, position(node)) < 42);
    const [nearest] = LINKS.toSorted((one, other) => distanceToLink(point, one) - distanceToLink(point, other));
    return { node, link: !node && distanceToLink(point, nearest) < 22 ? nearest : undefined };
}

// Returns the line of text below a node.
function status(run, node, now) {
    const { role, term, votes, voted_for, leader, committed, log } = run.state(node, now);
    if (role === 'stopped') return 'stopped';
    if (role === 'candidate') return `${votes} of ${MAJORITY} votes`;
    if (role === 'follower') {
        const refused = run.packets.findLast(({ to, refusal, arrival }) => to === node && refusal && arrival <= now && arrival > now - 90);
        if (refused) return `<tspan class="refusal">No: ${refused.refusal === 'newer log' ? 'my log is newer' : `I voted for ${voted_for}`}</tspan>`;
        return leader ? `follows ${leader}` : 'has no leader';
    }
    if (committed === log.length) return 'leader';
    const entry = log.at(-1);
    if (entry.term < term) return `${letter(entry.command)} is from term ${entry.term}`;
    return `${letter(entry.command)}: ${Math.min(run.copies(entry, log.length - 1, now), MAJORITY)} of ${MAJORITY} copies`;
}

function drawNode(run, node, now) {
    const { role, term, committed, log } = run.state(node, now);
    const timeLeft = Math.max(0, (run.timer(node, now) ?? now) - now);
    const first = Math.max(0, log.length - VISIBLE_ENTRIES);
    const cells = log.slice(first).map((entry, index, shown) => {
        const x = (index - shown.length / 2) * 19;
        return `<g class="cell ${first + index < committed ? 'is-committed' : ''}" style="--color: ${termColor(entry.term)}">
            <rect x="${x + 1}" y="54" width="17" height="17" rx="3"/><text x="${x + 9.5}" y="67">${letter(entry.command)}</text></g>`;
    });
    return `<g class="is-${role}" style="--color: ${termColor(term)}">
        <circle class="target" r="46"/><circle class="body" r="31"/>
        <circle class="timer" r="36.5" pathLength="${MAX_TIMEOUT}" stroke-dasharray="${timeLeft} ${MAX_TIMEOUT}" transform="rotate(-90)"/>
        <text class="name" y="3">${node}</text><text class="term" y="18">${term ? `term ${term}` : ''}</text>
        <text class="cb-halo" y="49">${status(run, node, now)}</text>${cells.join('')}</g>`;
}

function drawPacket({ sent, arrival, from, to, term, kind, command, lost_at }, now) {
    const end = lost_at ?? arrival;
    const isLost = lost_at !== null && now >= end;
    if (now < sent || now > end + (isLost ? 25 : 0)) return '';

    // It travels from the edge of one node to the edge of the other, to the right of their link.
    const start = position(from);
    const goal = position(to);
    const length = distance(start, goal);
    const progress = (Math.min(now, end) - sent) / (arrival - sent);
    const point = between(start, goal, (36 + progress * (length - 72)) / length);
    const x = point.x - (goal.y - start.y) / length * 8;
    const y = point.y + (goal.x - start.x) / length * 8;

    let shape = `<circle class="small" r="${kind === 'append' ? 3 : 2}"/>`;
    if (isLost) shape = '<path class="lost" d="M-5-5L5 5M5-5L-5 5"/>';
    else if (kind === 'vote request') shape = '<circle r="9"/><text y="4.5">?</text>';
    else if (kind === 'vote') shape = '<circle r="9"/><path d="M-4 0l3 3.5 5-7"/>';
    else if (command) shape = `<rect x="-9" y="-9" width="18" height="18" rx="4"/><text y="4.5">${letter(command)}</text>`;
    return `<g style="--color: ${termColor(term)}" transform="translate(${x} ${y})">${shape}</g>`;
}

export class Stage {
    #svg;
    #swipeStart = null;

    // `handlers` has `onNode(node)`, `onLink([one, other])` and `onSwipe(links)`.
    constructor(svg, handlers) {
        this.#svg = svg;
        const links = LINKS.map(link => {
            const [from, to] = link.map(position);
            return `<line data-link="${linkName(...link)}" tabindex="0" role="button" x1="${from.x}" y1="${from.y}" x2="${to.x}" y2="${to.y}"/>`;
        });
        const nodes = NODES.map(node =>
            `<g data-node="${node}" tabindex="0" role="button" transform="translate(${position(node).x} ${position(node).y})"></g>`);
        svg.innerHTML = `<g class="links">${links.join('')}</g><g class="packets"></g><g class="nodes">${nodes.join('')}</g><path class="swipe"/>`;

        svg.addEventListener('touchstart', event => event.stopPropagation(), { passive: true }); // mdBook would open the sidebar.
        svg.addEventListener('pointerdown', event => {
            this.#swipeStart = this.#point(event);
            svg.setPointerCapture(event.pointerId);
        });
        svg.addEventListener('pointermove', event => this.#preview(this.#point(event)));
        svg.addEventListener('pointercancel', () => this.#endGesture());
        svg.addEventListener('pointerleave', () => this.#endGesture());
        svg.addEventListener('pointerup', event => {
            const start = this.#swipeStart;
            const end = this.#point(event);
            this.#endGesture();
            if (!start) return;
            const { node, link } = targetAt(end);
            if (distance(start, end) > 25) handlers.onSwipe(crossedLinks(start, end));
            else if (node) handlers.onNode(node);
            else if (link) handlers.onLink(link);
        });
        svg.addEventListener('keydown', event => {
            if (event.key !== ' ' && event.key !== 'Enter') return;
            event.preventDefault();
            const { node, link } = event.target.dataset;
            if (node) handlers.onNode(Number(node));
            if (link) handlers.onLink(link.split('-').map(Number));
        });
    }

    draw(run, now) {
        const cut = run.cutLinks(now);
        for (const line of this.#svg.querySelectorAll('[data-link]')) {
            const isCut = cut.has(line.dataset.link);
            line.classList.toggle('is-cut', isCut);
            line.setAttribute('aria-label', `Link ${line.dataset.link}${isCut ? ', cut' : ''}`);
        }
        for (const group of this.#svg.querySelectorAll('[data-node]')) {
            group.innerHTML = drawNode(run, Number(group.dataset.node), now);
        }
        this.#svg.querySelector('.packets').innerHTML = run.packets.map(packet => drawPacket(packet, now)).join('');
    }

    // Converts a position on the screen to the picture's coordinates.
    #point({ clientX, clientY }) {
        return new DOMPoint(clientX, clientY).matrixTransform(this.#svg.getScreenCTM().inverse());
    }

    // Shows what releasing the pointer here would do.
    #preview(point) {
        const start = this.#swipeStart;
        const { node, link } = targetAt(point);
        this.#highlight(start ? crossedLinks(start, point) : [link].filter(Boolean));
        this.#svg.style.cursor = node || link ? 'pointer' : '';
        if (start) this.#svg.querySelector('.swipe').setAttribute('d', `M${start.x} ${start.y}L${point.x} ${point.y}`);
    }

    #endGesture() {
        this.#swipeStart = null;
        this.#highlight([]);
        this.#svg.querySelector('.swipe').removeAttribute('d');
    }

    #highlight(links) {
        const names = links.map(link => linkName(...link));
        for (const line of this.#svg.querySelectorAll('[data-link]')) {
            line.classList.toggle('is-targeted', names.includes(line.dataset.link));
        }
    }
}
