// The search dialog. It opens from the menu bar, with the key "/" or "s", or with `?search=words` in the URL.
'use strict';

(() => {
    const MAX_RESULTS = 10;
    const EXAMPLES = ['limit concurrent requests', 'share a map between threads', 'graceful shutdown', 'my program hangs'];
    const ICON = '<svg viewBox="0 0 20 20" aria-hidden="true"><circle cx="8.5" cy="8.5" r="6"/><path d="M13 13l5 5"/></svg>';

    document.querySelector('.right-buttons').insertAdjacentHTML('afterbegin', '<button class="cb-open-search"></button>');
    // An id becomes a property of `window`, and mdBook takes `window.search` for its own search.
    document.body.insertAdjacentHTML('beforeend', `
        <dialog id="cb-search" aria-label="Search">
            <form>
                ${ICON}
                <input type="search" placeholder="A pattern, a problem or an error" aria-label="Search"
                    autocomplete="off" autocapitalize="off" spellcheck="false" enterkeyhint="go">
                <button type="button">Close</button>
            </form>
            <p role="status"></p>
            <ol></ol>
        </dialog>`);
    const dialog = document.getElementById('cb-search');
    const [form, status, list] = dialog.children;
    const input = form.querySelector('input');
    let loading;

    async function loadIndex() {
        const response = await fetch(`${path_to_root}search.json`);
        return new SearchIndex(await response.json());
    }

    function element(tag, properties, ...children) {
        const created = Object.assign(document.createElement(tag), properties);
        created.append(...children);
        return created;
    }

    // Splits a text into strings and `<mark>` elements for the words that match.
    function highlight(text, isMatch) {
        return text.split(/(\w+)/).map(part => isMatch(part) ? element('mark', {}, part) : part);
    }

    // Returns about two lines of a text, starting at the sentence with the most matches.
    function excerpt(passage, isMatch) {
        const sentences = passage.split(/(?<=[.?]) /);
        const matches = sentences.map(sentence => sentence.split(/\W+/).filter(isMatch).length);
        const text = sentences.slice(matches.indexOf(Math.max(...matches))).join(' ');
        return text.length <= 170 ? text : `${text.slice(0, text.lastIndexOf(' ', 170))} ...`;
    }

    function drawResult({ section, passage }, isMatch) {
        // The first sentence of a page says what the page is about.
        const text = section.isTop ? excerpt(section.passages[0] ?? '', () => false)
            : excerpt(section.passages[passage] ?? '', isMatch);
        const link = element('a', { href: `${path_to_root}${section.url}` },
            element('b', {}, ...highlight(section.heading, isMatch)),
            element('small', {}, section.isTop ? '' : section.title),
            element('span', {}, ...highlight(text, isMatch)));
        return element('li', {}, link);
    }

    function showExamples() {
        const buttons = EXAMPLES.map(example => element('button', { onclick: () => open(example) }, example));
        status.replaceChildren('For example: ', ...buttons);
        list.replaceChildren();
    }

    function showResults(index, query) {
        const { unknown, isMatch, results } = index.search(query);
        if (results.length === 0) {
            const chooser = element('a', { href: `${path_to_root}docs/choose.html` }, 'choose a recipe by problem');
            status.replaceChildren('Nothing matches. These recipes have the most similar keywords, or you can ', chooser, '.');
            list.replaceChildren(...index.nearestRecipes(query, 3).map(result => drawResult(result, () => false)));
            return;
        }
        const notes = unknown.map(({ word, guess }) =>
            guess ? `Searching for "${guess}" instead of "${word}". ` : `No page contains "${word}". `);
        status.textContent = notes.join('');
        list.replaceChildren(...results.slice(0, MAX_RESULTS).map(result => drawResult(result, isMatch)));
    }

    async function update() {
        loading ??= loadIndex();
        if (!input.value.trim()) showExamples();
        let index;
        try {
            index = await loading;
        } catch {
            loading = undefined;
            status.textContent = 'The search index could not be loaded. Is the book still being served?';
            return;
        }
        // The reader may have typed more while the index was loading.
        const query = input.value.trim();
        if (query) showResults(index, query);
        list.dataset.query = query;
        list.scrollTop = 0;
    }

    function open(query = input.value) {
        input.value = query;
        if (!dialog.open) dialog.showModal();
        input.focus();
        input.select();
        update();
    }

    input.addEventListener('input', update);
    form.querySelector('button').addEventListener('click', () => dialog.close());
    form.addEventListener('submit', async event => {
        event.preventDefault();
        await update();
        list.querySelector('a')?.click();
    });
    // A click on the backdrop has the dialog as its target. A link may stay on this page.
    dialog.addEventListener('click', ({ target }) => {
        if (target === dialog || target.closest('a')) dialog.close();
    });
    dialog.addEventListener('keydown', event => {
        event.stopPropagation(); // mdBook would turn the page.
        if (event.key === 'Escape') dialog.close();
        const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
        if (!step) return;
        event.preventDefault();
        const stops = [input, ...list.querySelectorAll('a')];
        stops[stops.indexOf(document.activeElement) + step]?.focus();
    });
    for (const button of document.querySelectorAll('.cb-open-search')) {
        const label = button.closest('main') ? 'Search for a pattern, problem or error' : 'Search';
        button.innerHTML = `${ICON}<span>${label}</span><kbd>/</kbd>`;
        button.ariaLabel = label;
        button.addEventListener('click', () => open());
    }
    document.addEventListener('keydown', event => {
        const hasModifier = event.ctrlKey || event.metaKey;
        const isShortcut = hasModifier ? event.key === 'k' : ['/', 's'].includes(event.key) && !event.altKey;
        if (!isShortcut) return;
        event.preventDefault();
        open();
    });

    const linkedQuery = new URLSearchParams(location.search).get('search');
    if (linkedQuery) open(linkedQuery);
})();
