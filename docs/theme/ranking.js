// Ranks the book's pages for a query. `tools/book/src/search.rs` writes the data, and search.js shows the results.
//
// A word counts for more the fewer pages have it, and for most in a page's title or keywords. A page does not
// need to contain every word. To make a page easier to find, add to the `<!-- keywords: -->` comment at its end.
'use strict';

class SearchIndex {
    static STOP_WORDS = new Set(`a about am an and any are as at be been being but by can could did do does doesn
        doing don for from get gets getting got had has have how i if in into is isn it its just me my need of on or
        our rust s should so some t than that the their them then there these they this to use using versus vs want
        was way we were what when where which while who why will with won would you your`.split(/\s+/));

    // A word also finds the others in its group, with a lower score.
    static SYNONYMS = [
        'hang stuck freeze frozen deadlock stall forever',
        'stop cancel cancellation abort kill terminate interrupt',
        'exit quit end finish return',
        'server machine node instance host pod replica',
        'task job goroutine future coroutine',
        'parallel concurrent simultaneous',
        'lock mutex',
        'map hashmap dictionary',
        'crash die dead panic',
        'fail failure error',
        'lose lost loss missing drop',
        'database db postgres postgresql sql',
        'request call',
        'many multiple several',
        'limit cap max maximum bound restrict',
        'fast quick speed performance',
        'async asynchronous tokio',
        'twice duplicate both',
        'cpu core processor',
        'memory ram oom',
    ].map(group => SearchIndex.stems(group));

    // What a matching word scores, by where it is. A name is complete if the query has all of its words.
    static TITLE = { partial: 2, complete: 5 };
    static KEYWORD = { partial: 1.5, complete: 4 };
    static HEADING = { partial: 1.2, complete: 3.6 };
    static INTRODUCTION = 0.5;

    static words(text) {
        return text.toLowerCase().match(/[a-z0-9]+/g) ?? [];
    }

    // Removes common English endings, so that "retries" and "retrying" both find "retry".
    static stem(word) {
        if (word.length <= 3) return word;
        return word
            .replace(/([^su])s$/, '$1')
            .replace(/(...)ly$/, '$1')
            .replace(/^(.*[aeiouy].*)(ing|(?<!e)ed)$/, '$1')
            .replace(/(...t)ion$/, '$1')
            .replace(/ency$/, 'ent')
            .replace(/(...)e$/, '$1')
            .replace(/(..)y$/, '$1i')
            .replace(/(..([a-z]))\2$/, '$1');
    }

    static stems(text) {
        return SearchIndex.words(text).filter(word => !SearchIndex.STOP_WORDS.has(word)).map(SearchIndex.stem);
    }

    // Counts the insertions, deletions, replacements and swaps of neighbors that turn one word into the other.
    static editDistance(from, to) {
        const rows = [Array.from({ length: to.length + 1 }, (_, column) => column)];
        for (let i = 1; i <= from.length; i++) {
            const row = [i];
            for (let j = 1; j <= to.length; j++) {
                const replaced = rows[i - 1][j - 1] + (from[i - 1] === to[j - 1] ? 0 : 1);
                const isSwap = i > 1 && j > 1 && from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
                row[j] = Math.min(rows[i - 1][j] + 1, row[j - 1] + 1, replaced, isSwap ? rows[i - 2][j - 2] + 1 : Infinity);
            }
            rows.push(row);
        }
        return rows[from.length][to.length];
    }

    #pages;
    #stemOfWord = new Map();
    #pagesWithStem = new Map();

    constructor(pages) {
        this.#pages = pages.map(page => {
            const sections = page.sections.map(section => ({
                ...section,
                name: this.#learn(section.heading),
                body: new WordCounts(this.#learn(`${section.heading} ${section.text} ${section.code}`)),
            }));
            // The keyword "JoinSet" also counts as "join set".
            const spellings = page.keywords.flatMap(keyword => [keyword, keyword.replace(/([a-z])([A-Z])/g, '$1 $2')]);
            const keywordNames = [...new Set(spellings)].map(keyword => this.#learn(keyword));
            const body = new WordCounts(sections.flatMap(section => section.body.stems));
            for (const stem of new Set([...body.stems, ...keywordNames.flat()])) {
                this.#pagesWithStem.set(stem, (this.#pagesWithStem.get(stem) ?? 0) + 1);
            }
            return { ...page, title: sections[0].heading, sections, keywordNames, body };
        });
    }

    // Returns the matching pages, best first, and how the query's words were understood.
    search(query) {
        const terms = this.#terms(query);
        const known = terms.filter(term => term.matches.size > 0);
        const results = this.#pages.map(page => this.#rank(page, known)).filter(result => result.score > 0);
        results.sort((one, other) => other.score - one.score);
        return { terms, results: results.filter(result => result.score >= results[0].score / 6) };
    }

    // Returns the recipes whose titles and keywords share the most groups of three letters with the query.
    nearestRecipes(query, count) {
        const trigrams = text => new Set(SearchIndex.words(text).flatMap(word =>
            [...word].map((_, start) => ` ${word} `.slice(start, start + 3))));
        const wanted = trigrams(query);
        const similarity = name => {
            const own = [...trigrams(name)];
            return own.filter(trigram => wanted.has(trigram)).length / (own.length + wanted.size);
        };
        return this.#pages
            .filter(page => /^(patterns|consensus|election)\//.test(page.url))
            .map(page => ({ page, sections: [], score: Math.max(...[page.title, ...page.keywords].map(similarity)) }))
            .sort((one, other) => other.score - one.score)
            .slice(0, count);
    }

    // Adds the words of a text to the vocabulary, and returns their stems.
    #learn(text) {
        const words = SearchIndex.words(text).filter(word => !SearchIndex.STOP_WORDS.has(word));
        for (const word of words) {
            if (!this.#stemOfWord.has(word)) this.#stemOfWord.set(word, SearchIndex.stem(word));
        }
        return words.map(word => this.#stemOfWord.get(word));
    }

    #knows(word) {
        return this.#pagesWithStem.has(SearchIndex.stem(word));
    }

    // Splits a query into terms. Each has the stems that match it, with a quality between 0 and 1.
    #terms(query) {
        const typed = SearchIndex.words(query);
        const words = [...new Set(typed.flatMap(word => this.#splitCompound(word)))];
        const terms = words.filter(word => !SearchIndex.STOP_WORDS.has(word))
            .map(word => this.#term(word, word === typed.at(-1)));
        // "dead lock" and "shut down" also find the single word.
        typed.slice(1).forEach((second, index) => {
            const pair = [typed[index], second];
            if (pair.some(word => SearchIndex.STOP_WORDS.has(word)) || !this.#knows(pair.join(''))) return;
            for (const term of terms.filter(term => pair.includes(term.word))) {
                term.matches.set(SearchIndex.stem(pair.join('')), 1);
            }
        });
        return terms;
    }

    // Splits an unknown word such as "ratelimiter" into two known ones, unless it looks like a typo.
    #splitCompound(word) {
        if (this.#knows(word) || this.#correct(word)) return [word];
        for (let split = 3; split <= word.length - 3; split++) {
            const parts = [word.slice(0, split), word.slice(split)];
            if (parts.every(part => this.#stemOfWord.has(part))) return parts;
        }
        return [word];
    }

    #term(word, mayBeUnfinished) {
        const isKnown = this.#knows(word);
        const matches = new Map();
        if (word.length >= 3 && (mayBeUnfinished || !isKnown)) {
            for (const [longer, stem] of this.#stemOfWord) {
                if (longer.startsWith(word)) matches.set(stem, isKnown ? 0.4 : 0.9);
            }
        }
        const isSynonym = SearchIndex.SYNONYMS.some(group => group.includes(SearchIndex.stem(word)));
        const correction = isKnown || isSynonym || matches.size > 0 ? undefined : this.#correct(word);
        const stem = SearchIndex.stem(correction ?? word);
        for (const synonym of SearchIndex.SYNONYMS.filter(group => group.includes(stem)).flat()) {
            matches.set(synonym, 0.55);
        }
        if (isKnown || correction) matches.set(stem, 1);

        const frequencies = [...matches.keys()].map(match => this.#pagesWithStem.get(match) ?? 0);
        const frequency = this.#pagesWithStem.get(stem) ?? Math.max(1, ...frequencies);
        // A word on one or two pages is more often an accident than the subject of the query.
        const weight = Math.log(1 + this.#pages.length / (frequency + 2));
        return { word, correction, matches, weight };
    }

    // Returns the nearest known word, preferring the more common one. Long words may have two typos.
    #correct(word) {
        if (word.length < 4 || /\d/.test(word)) return undefined;
        const allowed = word.length < 8 ? 1 : 2;
        const candidates = [...this.#stemOfWord]
            .filter(([known]) => Math.abs(known.length - word.length) <= allowed)
            .map(([known, stem]) =>
                ({ known, distance: SearchIndex.editDistance(word, known), pages: this.#pagesWithStem.get(stem) }))
            .filter(({ distance }) => distance <= allowed);
        candidates.sort((one, other) => one.distance - other.distance || other.pages - one.pages);
        return candidates[0]?.known;
    }

    #rank(page, terms) {
        const { TITLE, KEYWORD, HEADING, INTRODUCTION } = SearchIndex;
        const quality = stem => Math.max(0, ...terms.map(term => term.matches.get(stem) ?? 0));
        const inName = (stem, name, { partial, complete }) => {
            if (!name.includes(stem)) return 0;
            const share = name.reduce((sum, word) => sum + quality(word), 0) / name.length;
            return partial + (complete - partial) * share ** 3;
        };
        // Adds up the best match of each term, and prefers a text that has more of the terms.
        const score = strength => {
            let sum = 0;
            let found = 0;
            let total = 0;
            for (const { matches, weight } of terms) {
                const best = Math.max(...[...matches].map(([stem, quality]) => quality * strength(stem)));
                sum += weight * best;
                found += weight * Math.min(best, 1);
                total += weight;
            }
            return sum && sum * (0.5 + 0.5 * found / total);
        };

        const [introduction, ...rest] = page.sections;
        const inNames = stem => Math.max(
            inName(stem, introduction.name, TITLE),
            ...page.keywordNames.map(name => inName(stem, name, KEYWORD)));
        const pageScore = score(stem =>
            inNames(stem) + INTRODUCTION * introduction.body.strength(stem) + page.body.strength(stem));
        const sections = rest
            .map(section => ({ section, score: score(stem => inName(stem, section.name, HEADING) + section.body.strength(stem)) }))
            .filter(({ score }) => score > 0)
            .sort((one, other) => other.score - one.score);
        const sectionScore = sections[0]?.score ?? 0;
        return {
            page,
            score: Math.max(pageScore, sectionScore),
            // The result leads to the first of `sections` if that matches better than the page as a whole.
            isSection: sectionScore > pageScore,
            sections: sections.filter(({ score }) => score > pageScore / 3).map(({ section }) => section),
        };
    }
}

class WordCounts {
    #counts = new Map();

    constructor(stems) {
        this.stems = stems;
        for (const stem of stems) this.#counts.set(stem, (this.#counts.get(stem) ?? 0) + 1);
    }

    // Approaches 1 as a word is repeated, more slowly in a long text (as in the BM25 formula).
    strength(stem) {
        const count = this.#counts.get(stem) ?? 0;
        return count / (count + 0.8 + this.stems.length / 400);
    }
}
