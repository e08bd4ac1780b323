// Small additions to every page.
'use strict';

// The first press of Tab reaches a link that skips the sidebar. It leaves the URL's fragment to the game and the lab.
document.body.insertAdjacentHTML('afterbegin', '<a class="cb-skip" href="#mdbook-content">Skip to the text</a>');
document.querySelector('.cb-skip').addEventListener('click', event => {
    event.preventDefault();
    const main = document.querySelector('main');
    main.tabIndex = -1;
    main.focus();
    main.addEventListener('blur', () => main.removeAttribute('tabindex'), { once: true });
});

// The picture of a run plays once when it scrolls into view. Moving the pointer over it moves through time.
const runObserver = new IntersectionObserver(entries => {
    for (const { target, isIntersecting } of entries) target.classList.toggle('cb-plays', isIntersecting);
}, { threshold: 0.6 });

for (const run of document.querySelectorAll('.cb-run')) {
    runObserver.observe(run);
    run.addEventListener('pointermove', ({ clientX }) => {
        const { left, width } = run.getBoundingClientRect();
        run.style.setProperty('--cb-now', `${100 * (clientX - left) / width}%`);
    });
    run.addEventListener('pointerleave', () => run.style.removeProperty('--cb-now'));
}

// A table that is too wide for the screen becomes a list of its rows, in which each cell shows its column's heading.
function fitTables() {
    for (const table of document.querySelectorAll('main table')) {
        table.classList.remove('is-stacked');
        table.classList.toggle('is-stacked', table.offsetWidth > table.parentElement.clientWidth + 1);
    }
}

for (const table of document.querySelectorAll('main table')) {
    const headings = [...table.querySelectorAll('thead th')];
    for (const cell of table.querySelectorAll('td')) {
        const heading = headings[cell.cellIndex];
        // A row's name needs no label, but a figure does.
        const isName = cell.cellIndex === 0 && cell.style.textAlign !== 'right';
        if (isName || !heading?.textContent || !cell.textContent) continue;
        const label = document.createElement('span');
        label.className = 'cb-label';
        label.innerHTML = heading.innerHTML;
        cell.prepend(label);
    }
}

// A text diagram must not wrap, so its font shrinks until it fits. Below a readable size it scrolls instead.
function fitDiagrams() {
    const SMALLEST_FONT = 8.5;
    for (const diagram of document.querySelectorAll('main > pre > code.language-text')) {
        diagram.style.fontSize = '';
        let size = parseFloat(getComputedStyle(diagram).fontSize);
        while (diagram.scrollWidth > diagram.clientWidth && size > SMALLEST_FONT) {
            size -= 0.25;
            diagram.style.fontSize = `${size}px`;
        }
        if (diagram.scrollWidth > diagram.clientWidth) diagram.style.fontSize = '';
    }
}

// Code that scrolls sideways can be reached with Tab. Not every browser does that by itself.
function markScrollingCode() {
    for (const code of document.querySelectorAll('main pre > code')) {
        if (code.scrollWidth > code.clientWidth) code.tabIndex = 0;
        else code.removeAttribute('tabindex');
    }
}

// Keep the events that scroll it from mdBook, which turns the page on an arrow key and opens the sidebar on a swipe.
for (const type of ['keydown', 'touchstart']) {
    document.querySelector('main').addEventListener(type, event => {
        const scrolls = type === 'touchstart' || event.key === 'ArrowLeft' || event.key === 'ArrowRight';
        if (scrolls && event.target.closest('code[tabindex]')) event.stopPropagation();
    }, { passive: true });
}

function fitToScreen() {
    fitTables();
    fitDiagrams();
    markScrollingCode();
}

let fittedWidth;
new ResizeObserver(([{ contentRect }]) => {
    if (contentRect.width !== fittedWidth) requestAnimationFrame(fitToScreen);
    fittedWidth = contentRect.width;
}).observe(document.querySelector('main'));
document.fonts.addEventListener('loadingdone', fitToScreen);
document.addEventListener('toggle', fitToScreen, true); // What is inside a closed `details` has no width.
fitToScreen();
