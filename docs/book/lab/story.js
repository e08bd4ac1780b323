// Steps through a trace with the arrow keys, two buttons, or a tap on a step.
'use strict';

(() => {
    const story = document.querySelector('.story'), code = story.querySelector('.story-code');
    const steps = [...story.querySelectorAll('li:not(.heads)')];
    const bar = document.createElement('div');
    bar.className = 'story-bar';
    bar.innerHTML = '<button>Back</button><button>Next</button><span></span>';
    story.after(bar);
    const [back, next, count] = bar.children;
    let now = -1;

    const lines = step => {
        const link = step.querySelector('a');
        if (!link) return [];
        const [file, first] = link.hash.slice(1).split('-');
        const length = link.dataset.end - first + 1;
        return Array.from({ length }, (_, at) => document.getElementById(`${file}-${+first + at}`));
    };

    function go(to) {
        now = Math.max(0, Math.min(to, steps.length - 1));
        for (const mark of code.querySelectorAll('.at')) mark.className = '';
        // Mark the line of each thread's latest step.
        const last = {};
        steps.forEach((step, at) => {
            step.classList.toggle('is-on', at === now);
            step.classList.toggle('is-later', at > now);
            if (at <= now && step.querySelector('a')) last[step.classList[0]] = step;
        });
        for (const [task, step] of Object.entries(last)) {
            for (const line of lines(step)) line.className = `at ${task} ${step === steps[now] ? 'is-on' : ''}`;
        }
        const [line] = lines(steps[now]);
        if (line) code.scrollTop += line.getBoundingClientRect().top - code.getBoundingClientRect().top - code.clientHeight / 3;
        back.disabled = now === 0;
        next.disabled = now === steps.length - 1;
        count.textContent = `${now + 1} of ${steps.length}`;
    }

    const move = by => {
        go(now + by);
        steps[now].scrollIntoView({ block: 'nearest' });
    };
    back.onclick = () => move(-1);
    next.onclick = () => move(1);
    steps.forEach((step, at) => step.addEventListener('click', event => {
        event.preventDefault();
        go(at);
    }));
    // Capture the keys, or the book would turn the page.
    addEventListener('keydown', event => {
        const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
        if (!by || event.altKey || event.ctrlKey || event.metaKey || event.target.closest('dialog')) return;
        event.preventDefault();
        event.stopPropagation();
        move(by);
    }, true);
    go(0);
})();
