// Keeps the page up to date, and steps through the trace.

const POLL_MILLISECONDS = 150;
const main = document.querySelector('main');
let shownHtml = null;
let position = 0;

const steps = () => [...document.querySelectorAll('#trace li')];

// Marks a step, and shows in the code where each thread is after it.
function goTo(index) {
    const all = steps();
    if (all.length === 0) return;
    position = (index + all.length) % all.length;
    all.forEach((step, at) => step.classList.toggle('current', at === position));
    document.getElementById('position').textContent = `step ${position + 1} of ${all.length}`;

    document.querySelectorAll('.badge').forEach(badge => badge.remove());
    document.querySelector('.running')?.classList.remove('running');
    const lineOf = step => document.getElementById(`line-${step.dataset.line}`);
    const past = all.slice(0, position + 1).filter(lineOf);
    for (const [thread, step] of new Map(past.map(step => [step.dataset.thread, step]))) {
        const badge = document.createElement('span');
        badge.className = `badge ${step.classList[0]}`;
        badge.textContent = thread;
        lineOf(step).append(badge);
    }
    lineOf(all[position])?.classList.add('running');
}

function show(html) {
    const open = [...main.querySelectorAll('details[open]')].map(details => details.id);
    shownHtml = html;
    main.innerHTML = html;
    open.forEach(id => document.getElementById(id)?.setAttribute('open', ''));
    goTo(-1);
}

async function poll() {
    const html = await fetch('/view').then(response => response.text()).catch(() => null);
    document.getElementById('offline').hidden = html !== null;
    if (html !== null && html !== shownHtml) show(html);
    setTimeout(poll, POLL_MILLISECONDS);
}

main.addEventListener('click', ({ target }) => {
    const step = target.closest('#trace li');
    if (step) goTo(steps().indexOf(step));
    if (target.id === 'back') goTo(position - 1);
    if (target.id === 'forward') goTo(position + 1);
});

document.addEventListener('keydown', ({ key }) => {
    if (key === 'ArrowLeft') goTo(position - 1);
    if (key === 'ArrowRight') goTo(position + 1);
});

goTo(-1);
poll();
