// Adds a slider that switches a page's picture between recorded runs of its example. The runs are part of the page,
// and tools/testing/book-tests/tests/pictures/recording.rs records them.
'use strict';

(() => {
    const recording = document.querySelector('#cb-runs');
    if (!recording) return;
    const { name, default: initial, runs } = JSON.parse(recording.textContent);
    const figure = document.querySelector('main figure');
    const caption = figure.nextElementSibling;

    // The slider comes first, so that it stays in its place when the picture grows. Without
    // `autocomplete="off"`, the Back button would restore its position but not its run.
    const panel = document.createElement('div');
    panel.className = 'cb-slider';
    panel.innerHTML = `<label><b></b><input type="range" aria-label="${name}" autocomplete="off"
        min="${runs[0].value}" max="${runs.at(-1).value}" value="${initial}">
        <small>Each position is a recorded run of a real program.</small></label>`;
    figure.before(panel);
    panel.append(figure, caption);

    const slider = panel.querySelector('input');
    function show() {
        const run = runs.find(run => run.value === slider.valueAsNumber);
        panel.querySelector('label b').textContent = `${name}: ${run.value}`;
        figure.innerHTML = run.svg;
        // A screen reader announces the picture's title and its marked moments, such as "done at 0.9 s".
        const summary = [...figure.querySelectorAll('title, .cb-c2')].map(text => text.textContent);
        slider.setAttribute('aria-valuetext', [run.value, ...summary].join(', '));
    }
    slider.addEventListener('input', show);
    show();

    // mdBook would take a quick drag for the swipe that opens the sidebar.
    slider.addEventListener('touchstart', event => event.stopPropagation(), { passive: true });
})();
