// Steps through a trace with the arrow keys, two buttons, or a tap on a step. `tools/book/src/trace.rs` writes the page.
'use strict';

(() => {
    const trace = document.querySelector('.trace');
    const code = trace.querySelector('.trace-code');
    const steps = [...trace.querySelectorAll('li:not(.threads)')];

    const bar = document.createElement('div');
    bar.className = 'trace-bar';
    bar.innerHTML = '<button>Back</button><button>Next</button><span></span>';
    trace.after(bar);
    const [back, next, counter] = bar.children;
    let current = 0;

    // The lines that a mutant has changed keep their mark, whichever step is shown.
    for (const number of code.querySelectorAll('.is-bad')) number.dataset.changed = '';

    // Returns the elements that show the line numbers of a step's code.
    function lineNumbers(step) {
        const link = step.querySelector('a[href]');
        if (!link) return [];
        const [file, first] = link.hash.slice(1).split('-');
        const length = Number(link.dataset.end) - Number(first) + 1;
        return Array.from({ length }, (_, offset) => document.getElementById(`${file}-${Number(first) + offset}`));
    }

    // Marks the lines that each thread has reached, and scrolls to those of the current step.
    function drawCode() {
        for (const number of code.querySelectorAll('.is-reached')) number.className = '';

        const latestStepOfThread = new Map();
        for (const step of steps.slice(0, current + 1)) {
            if (step.querySelector('a')) latestStepOfThread.set(step.classList[0], step);
        }
        for (const [thread, step] of latestStepOfThread) {
            for (const number of lineNumbers(step)) number.className = `is-reached ${thread}`;
        }

        // This comes last, because two threads may be in the same line.
        const numbers = lineNumbers(steps[current]);
        for (const number of numbers) number.className = `is-reached is-on ${steps[current].classList[0]}`;
        if (numbers.length === 0) return;
        const offset = numbers[0].getBoundingClientRect().top - code.getBoundingClientRect().top;
        code.scrollTop += offset - code.clientHeight / 3;
    }

    function showStep(wanted) {
        current = Math.max(0, Math.min(wanted, steps.length - 1));
        for (const [index, step] of steps.entries()) {
            step.classList.toggle('is-on', index === current);
            step.classList.toggle('is-later', index > current);
        }
        drawCode();
        back.disabled = current === 0;
        next.disabled = current === steps.length - 1;
        counter.textContent = `${current + 1} of ${steps.length}`;
    }

    function move(distance) {
        showStep(current + distance);
        steps[current].scrollIntoView({ block: 'nearest' });
    }

    back.addEventListener('click', () => move(-1));
    next.addEventListener('click', () => move(1));
    for (const [index, step] of steps.entries()) {
        step.addEventListener('click', event => {
            event.preventDefault();
            showStep(index);
        });
    }
    // Capture the arrow keys, or mdBook would turn the page.
    addEventListener('keydown', event => {
        const distance = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
        if (!distance || event.altKey || event.ctrlKey || event.metaKey || event.target.closest('dialog, code[tabindex]')) return;
        event.preventDefault();
        event.stopPropagation();
        move(distance);
    }, true);
    showStep(0);
})();
