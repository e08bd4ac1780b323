// The game "You are the scheduler". `tools/testing/book-tests/tests/levels` has recorded every state that its programs can reach.

import { isSolved, markSolved } from './solved.js';

const THREADS = [0, 1];
const DEMO_STEP_MS = 900;

// The page describes each level below a heading: its task, a link to its file, a hint and an explanation.
const descriptions = document.querySelector('.game-source');
descriptions.remove();

const recordings = await fetch('lab/levels.json').then(response => response.json()).catch(() => null);
const headings = recordings ? descriptions.querySelectorAll('h2') : [];
const levels = [...headings].map(heading => {
    const task = heading.nextElementSibling;
    const hint = task.nextElementSibling;
    const [, name] = task.querySelector('a[href*="levels/"]').href.match(/levels\/(\w+)\.rs/);
    const { source, states } = recordings[name];
    return {
        name,
        id: heading.id,
        title: heading.textContent,
        task: task.innerHTML.replace(/\s\(<a .*/s, ''),
        hint: hint.innerHTML,
        explanation: [...hint.nextElementSibling.querySelectorAll('p')].map(paragraph => paragraph.outerHTML).join(''),
        code: visibleLines(source),
        states,
        start: states.at(-1),
    };
});

const game = document.getElementById('game');
game.innerHTML = `
    <div class="cb-tabs"></div>
    <p class="game-task"></p>
    <details class="game-hint"></details>
    <div class="game-board">
        <div class="game-program">
            <p class="game-shared"></p>
            <ol class="game-code"></ol>
        </div>
        <div class="game-controls">
            ${THREADS.map(thread => `<button class="t${thread}" data-thread="${thread}"></button>`).join('')}
            <button data-control="undo">Undo</button>
            <button data-control="restart">Restart</button>
            <button data-control="demonstrate">Show me</button>
        </div>
        <div class="game-progress">
            <ol class="game-steps" aria-live="polite"></ol>
            <div class="game-result" role="status"></div>
        </div>
    </div>`;
const find = selector => game.querySelector(selector);

let level;
let steps; // Each has the thread that ran, and the states before and after.
let demo; // The timer of "Show me".
let hadHelp;

const current = () => steps.at(-1)?.after ?? level.start;
const runnable = state => THREADS.filter(thread => state.next[thread] !== null);
const successor = (state, thread) => level.states[state.next[thread]];
const escape = text => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');

// Returns the lines of a file that the game shows, each with its number in the file.
function visibleLines(source) {
    const lines = source.trimEnd().split('\n').map((text, index) => ({ text, inFile: index + 1 }));
    const shown = lines.filter(({ text }) => !/^\/\/!|^use |^\s*note!/.test(text));
    return shown.slice(shown.findIndex(({ text }) => text));
}

// Returns the index in `level.code` of the line that a thread runs next, or -1 if it has finished.
const nextLine = (state, thread) => level.code.findIndex(line => line.inFile === state.lines[thread]);

// Returns the shortest sequence of threads that leads from a state to a failure, if there is one.
function pathToFailure(from) {
    const paths = new Map([[from, []]]);
    for (const [state, path] of paths) {
        if (state.failure) return path;
        for (const thread of runnable(state)) {
            if (!paths.has(successor(state, thread))) paths.set(successor(state, thread), [...path, thread]);
        }
    }
}

function countSchedules(state) {
    return runnable(state).reduce((sum, thread) => sum + countSchedules(successor(state, thread)), 0) || 1;
}

// A level that cannot fail is solved by playing it to the end.
function isWon() {
    return runnable(current()).length === 0 && Boolean(current().failure || !pathToFailure(level.start));
}

function step(thread) {
    steps.push({ thread, before: current(), after: successor(current(), thread) });
    if (isWon() && !hadHelp) markSolved(level.name);
    draw();
}

function stopDemo() {
    clearInterval(demo);
    demo = undefined;
}

const controls = {
    undo() {
        steps.pop();
    },
    restart() {
        steps = [];
        hadHelp = false;
    },
    demonstrate() {
        if (!pathToFailure(current())) steps = [];
        const path = pathToFailure(current());
        hadHelp = true;
        demo = setInterval(() => {
            if (path.length === 1) stopDemo();
            step(path.shift());
        }, DEMO_STEP_MS);
    },
};

function drawTabs() {
    find('.cb-tabs').innerHTML = levels.map(({ id, name, title }) =>
        `<a href="#${id}" class="${name === level.name ? 'is-on' : ''} ${isSolved(name) ? 'is-solved' : ''}">${title}</a>`).join('');
}

function drawCode() {
    find('.game-shared').innerHTML = current().shared ? `Shared memory: <code>${current().shared}</code>` : '';
    find('.game-code').innerHTML = level.code.map(({ text }, index) => {
        const here = THREADS.filter(thread => nextLine(current(), thread) === index);
        const markers = here.map(thread => `<b class="t${thread}" title="Thread ${thread + 1} is here">${thread + 1}</b>`);
        return `<li class="${here.map(thread => `t${thread}`).join(' ')}" style="--indent: ${text.search(/\S|$/)}">
            <span>${markers.join('')}</span><code>${hljs.highlight('rust', text.trim()).value}</code></li>`;
    }).join('');
}

function drawControls() {
    for (const thread of THREADS) {
        const line = nextLine(current(), thread) + 1;
        const canRun = runnable(current()).includes(thread);
        const waiting = line ? `is blocked in line ${line}` : 'has finished';
        const button = find(`[data-thread="${thread}"]`);
        button.innerHTML = `<b>Thread ${thread + 1}</b> ${canRun ? `Run line ${line}` : waiting}`;
        button.disabled = !canRun;
    }
    find('[data-control=undo]').disabled = steps.length === 0;
    find('[data-control=restart]').disabled = steps.length === 0;
    find('[data-control=demonstrate]').disabled = Boolean(demo || current().failure || !pathToFailure(level.start));
}

function drawSteps() {
    const items = steps.map(({ thread, before, after }) => {
        const line = nextLine(before, thread);
        const notes = [...after.notes];
        if (after.lines[thread] && after.next[thread] === null) notes.push(`blocks in line ${nextLine(after, thread) + 1}`);
        const text = level.code[line].text.trim();
        return `<li class="t${thread}"><code>${text === '}' ? '} // unlocks' : escape(text)}</code><b>${notes.join(', ')}</b></li>`;
    });
    const hint = '<li class="is-hint">Choose a thread. Its steps appear here, with the values that it reads.</li>';
    find('.game-steps').innerHTML = items.join('') || hint;
}

function drawResult() {
    const result = find('.game-result');
    const { failure } = current();
    result.classList.toggle('is-won', isWon());
    if (runnable(current()).length > 0) {
        result.replaceChildren();
    } else if (isWon()) {
        const verdict = failure
            ? `${hadHelp ? 'This order breaks it' : 'You broke it'}: ${failure}.`
            : `The seat was sold once, as in all ${countSchedules(level.start)} possible orders.`;
        const next = levels[levels.indexOf(level) + 1];
        const link = next ? `<a class="game-next" href="#${next.id}">Next level: ${next.title}</a>` : '';
        result.innerHTML = `<h3>${verdict}</h3>${level.explanation}${link}`;
    } else {
        result.innerHTML = '<h3>The program worked this time.</h3><p>That is why tests miss such bugs. Restart, and try another order.</p>';
    }
    if (result.firstChild) result.firstChild.scrollIntoView({ block: 'nearest' });
}

function draw() {
    drawTabs();
    drawCode();
    drawControls();
    drawSteps();
    drawResult();
}

// Opens the level that the address names.
function openLevel() {
    const named = levels.find(({ id }) => location.hash === `#${id}`);
    if (level && !named && location.hash) return; // It is another heading of the page.
    stopDemo();
    level = named ?? levels[0];
    controls.restart();
    find('.game-task').innerHTML = level.task;
    find('.game-hint').innerHTML = level.hint;
    find('.game-hint').open = false;
    draw();
    if (game.getBoundingClientRect().top < 0) game.scrollIntoView();
}

function startGame() {
    find('.game-controls').addEventListener('click', ({ target }) => {
        const button = target.closest('button:enabled');
        if (!button) return;
        stopDemo();
        if (button.dataset.thread) return step(Number(button.dataset.thread));
        controls[button.dataset.control]();
        draw();
    });
    addEventListener('keydown', event => {
        const selector = { 1: '[data-thread="0"]', 2: '[data-thread="1"]', Backspace: '[data-control=undo]' }[event.key];
        if (selector && !event.ctrlKey && !event.metaKey && !event.altKey) find(selector).click();
    });
    // Capture the arrow keys, or mdBook would turn the page in the middle of a level.
    addEventListener('keydown', event => {
        if (event.key === 'ArrowLeft' || event.key === 'ArrowRight') event.stopPropagation();
    }, true);
    addEventListener('hashchange', openLevel);
    openLevel();
}

if (recordings) {
    startGame();
} else {
    game.innerHTML = '<p role="alert">The levels could not be loaded. Check your connection, and reload the page.</p>';
}
