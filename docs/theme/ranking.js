// Ranks the book's sections for a query. `tools/book/src/search.rs` writes the data, and search.js shows the results.
//
// A word counts for more the fewer sections have it, and for most in a heading or a keyword. A section does not need
// to contain every word. To make one easier to find, put a `<!-- keywords: a, b c -->` comment into it. The last such
// comment on a page describes the page as a whole, and leads to its top.
'use strict';

// Turns English text and Rust identifiers into the stems that are compared.
class Vocabulary {
    static STOP_WORDS = new Set(`
        a about actually also am an and any are as at be been being best but by can correctly could did difference do
        does doing equivalent example examples explain explained for from get gets getting goes going good got had
        happen happens has have here how i if in including into is it its just like ll make me mean means my need of ok
        okay on or our please possible proper properly re really right rust s should so some something than that the
        their them then there these they thing things this to use used using ve versus vs want was way we were what when
        where which while who why will with would you your
    `.split(/\s+/));

    // Phrases that mean something other than their words do.
    static IDIOMS = [
        [/\b(cannot|\w+n['\u2019]t|doesnt|dont|wont|cant)\b/gi, 'not'],
        [/\b(one (after (another|the other)|by one|at a time)|serially)\b/gi, 'sequential'],
        [/\b(at the same time|at a time|at once|simultaneously)\b/gi, 'concurrent'],
        [/\btime[sd]? out\b/gi, 'timeout'],
        [/\bc#/gi, 'csharp'],
    ];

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
            .replace(/(.....)at$/, '$1')
            .replace(/(..)y$/, '$1i')
            .replace(/(..([a-z]))\2$/, '$1');
    }

    // Returns the words of a text. Each is a list of parts: `JoinSet` and `block_on` have two.
    static words(text) {
        for (const [idiom, meaning] of Vocabulary.IDIOMS) text = text.replace(idiom, meaning);
        const words = text.match(/\w+/g) ?? [];
        return words.map(word => word.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase().split('_').filter(Boolean));
    }

    // Counts the insertions, deletions, replacements and swaps of neighbors that turn one word into the other.
    static editDistance(from, to) {
        const rows = [Array.from({ length: to.length + 1 }, (_, column) => column)];
        for (let i = 1; i <= from.length; i++) {
            const row = [i];
            for (let j = 1; j <= to.length; j++) {
                const replaced = rows[i - 1][j - 1] + (from[i - 1] === to[j - 1] ? 0 : 1);
                const isSwap = i > 1 && j > 1 && from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
                const swapped = isSwap ? rows[i - 2][j - 2] + 1 : Infinity;
                row[j] = Math.min(rows[i - 1][j] + 1, row[j - 1] + 1, replaced, swapped);
            }
            rows.push(row);
        }
        return rows[from.length][to.length];
    }

    // Every word of the book, in lower case and without underscores, with its stems and how often it occurs.
    #entries = new Map();
    #stems = new Set();

    constructor(text) {
        for (const parts of Vocabulary.words(text)) {
            const word = parts.join('');
            const entry = this.#entries.get(word) ?? { parts, count: 0 };
            // If the book has `WaitGroup`, then "waitgroup" means "wait group" too.
            if (parts.length > entry.parts.length) entry.parts = parts;
            entry.count++;
            this.#entries.set(word, entry);
        }
        for (const entry of this.#entries.values()) {
            entry.stems = entry.parts.map(Vocabulary.stem);
            for (const stem of entry.stems) this.#stems.add(stem);
        }
    }

    stems(text) {
        return Vocabulary.words(text).flatMap(parts => {
            const word = parts.join('');
            if (Vocabulary.STOP_WORDS.has(word)) return [];
            const entry = this.#entries.get(word) ?? this.#entries.get(word.replace(/s$/, ''));
            return entry?.stems ?? parts.map(Vocabulary.stem);
        });
    }

    knows(word) {
        return this.stems(word).every(stem => this.#stems.has(stem));
    }

    // Returns what an unknown word probably means: it may be unfinished, have a typo, or lack a space.
    guess(word) {
        if (word.length < 3 || /^\d+$/.test(word)) return undefined;
        return this.#mostCommon(known => known.startsWith(word))
            ?? this.#withTypos(word, 1)
            ?? this.#withSpace(word)
            ?? this.#withTypos(word, 2);
    }

    #withTypos(word, typos) {
        if (word.length < 1 + 3.5 * typos) return undefined;
        return this.#mostCommon(known => known[0] === word[0] && Vocabulary.editDistance(word, known) <= typos);
    }

    #withSpace(word) {
        for (let split = 3; split <= word.length - 3; split++) {
            const parts = [word.slice(0, split), word.slice(split)];
            if (parts.every(part => this.#entries.has(part))) return parts.join(' ');
        }
        return undefined;
    }

    #mostCommon(isCandidate) {
        const candidates = [...this.#entries].filter(([word]) => isCandidate(word));
        candidates.sort(([, one], [, other]) => other.count - one.count);
        return candidates[0]?.[0];
    }
}

// Counts the stems of a text, and its pairs of neighboring stems, so that a phrase scores more than its words.
class WordCounts {
    #counts = new Map();

    constructor(stems) {
        this.stems = stems;
        for (const key of [...stems, ...WordCounts.pairs(stems)]) this.#counts.set(key, this.count(key) + 1);
    }

    static pairs(stems) {
        return stems.slice(1).map((second, index) => `${stems[index]} ${second}`);
    }

    keys() {
        return this.#counts.keys();
    }

    count(key) {
        return this.#counts.get(key) ?? 0;
    }

    // Returns how well the text matches a term of the query, from 0 to 1.
    has(term) {
        return term.best(key => Math.min(this.count(key), 1));
    }

    // Approaches 1 as a term is repeated, more slowly in a long text (as in the BM25 formula).
    strength(term) {
        return term.best(key => this.count(key) / (this.count(key) + 0.7 + this.stems.length / 120));
    }
}

// A word of the query, or two neighboring ones. `matches` maps what counts as a match to a quality from 0 to 1.
class Term {
    constructor(matches, weight) {
        this.matches = matches;
        this.weight = weight;
    }

    best(score) {
        let best = 0;
        for (const [key, quality] of this.matches) best = Math.max(best, quality * score(key));
        return best;
    }
}

class SearchIndex {
    // A word also finds the others in its group, with a lower score.
    static SYNONYMS = `
        hang stuck freeze frozen deadlock stall forever unresponsive
        stop cancel abort kill terminate interrupt halt
        exit quit end finish complete done
        server machine node instance host pod replica
        service server api backend upstream downstream dependency endpoint
        task job goroutine future coroutine promise
        thread task worker
        parallel concurrent simultaneous
        lock mutex
        map dictionary dict
        vec vector array list slice
        crash die dead panic exception
        fail failure error
        lose lost loss missing drop disappear vanish swallow
        database db postgres sql mysql
        request call query fetch download
        message event item notification
        many multiple several lots thousands
        all every each everyone everything
        limit cap max maximum bound restrict throttle
        fast faster quick speed performance
        slow slower sluggish
        async asynchronous tokio await
        sync synchronous blocking
        twice duplicate both double
        cpu core processor
        memory ram oom
        grow increase climb rise pile
        user client customer tenant account
        start spawn launch create
        modify mutate mutable change update write
        value data variable state
        result output
        wait await block
        signal notify wake
        send pass
        order sequence sequential
        large big huge heavy expensive
        periodic recurring regular interval
        clean graceful
        find detect debug diagnose
        avoid prevent
        cost expensive cheap overhead
        different differ vary unpredictable
        connection socket websocket
        half partial incomplete truncated
        night nightly midnight daily
        function fn method closure callback
        write written wrote
        run execute
        wrong incorrect corrupt inconsistent
        split divide spread distribute partition
        count counter total sum
        reply response answer result
        timer interval tick ticker
        repeated again
        overload overwhelm flood hammer swamp
        late delay latency lag
        receive recv listen consume
        two several multiple
        choose pick elect
        leader master primary coordinator
        config configuration settings
        latest newest recent
        random intermittent flaky sometimes occasionally
        one single
        not never no non without
        go golang
        js javascript typescript`;
    static SYNONYM_QUALITY = 0.6;

    // What a matching word scores, by where it is. A name is a heading or a keyword.
    static WEIGHTS = { name: 1, completeName: 1.3, text: 0.9, passage: 0.5, page: 0.45, pair: 0.35 };

    // These mention many subjects that other sections explain, so they come later.
    static MINOR_PAGES = /^(examples\/|[A-Z]+\.html|docs\/(exercises|found|projects|game|run-a|[A-Z]))/;
    static MINOR_HEADINGS = /^(Run it|Exercises?|What to read next|Benchmarks|Variants)$/;

    #vocabulary;
    #synonyms;
    #sections;
    #sectionsWith = new Map();

    constructor(pages) {
        const textOf = ({ heading, keywords, passages, code }) => [heading, keywords, ...passages, code].join(' ');
        const texts = pages.flatMap(page => [page.keywords, ...page.sections.map(textOf)]);
        this.#vocabulary = new Vocabulary([SearchIndex.SYNONYMS, ...texts].join(' '));
        this.#synonyms = SearchIndex.SYNONYMS.split('\n').map(group => this.#vocabulary.stems(group));

        const headings = pages.flatMap(page => page.sections.map(section => section.heading));
        const isGeneric = heading => headings.filter(other => other === heading).length > 3;
        this.#sections = pages.flatMap(page => this.#sectionsOf(page, isGeneric));
        for (const { text, names } of this.#sections) {
            for (const key of new Set([text, ...names].flatMap(counts => [...counts.keys()]))) {
                this.#sectionsWith.set(key, (this.#sectionsWith.get(key) ?? 0) + 1);
            }
        }
    }

    // Returns the matching sections, best first, and the words of the query that the book does not contain.
    search(query) {
        const unknown = [];
        const corrected = query.replace(/\w+/g, word => {
            if (this.#vocabulary.knows(word) || /^\d+$/.test(word)) return word;
            const guess = this.#vocabulary.guess(Vocabulary.words(word).flat().join(''));
            unknown.push({ word, guess });
            return guess ?? word;
        });
        const stems = this.#vocabulary.stems(corrected);
        const words = [...new Set(stems)].map(stem => this.#word(stem, corrected)).filter(term => term.weight > 0);
        // The parts of a name such as `setTimeout` or `sync.Once` belong together more firmly than two words do.
        const joined = corrected.split(/[^\w.:]+/).flatMap(word => WordCounts.pairs(this.#vocabulary.stems(word)));
        const pairs = WordCounts.pairs(stems)
            .map(pair => this.#term(pair, new Map([[pair, 1]]), joined.includes(pair) ? 5 : 1));

        const results = this.#sections.map(section => SearchIndex.#rank(section, words, pairs));
        const isMatch = word => this.#vocabulary.stems(word).some(stem => stems.includes(stem));
        return { unknown, isMatch, results: SearchIndex.#best(results.filter(result => result.score > 0)) };
    }

    // Returns the recipes whose titles and keywords share the most groups of three letters with the query.
    nearestRecipes(query, count) {
        const trigrams = text => new Set(Vocabulary.words(text).flat().flatMap(word =>
            [...word].map((_, start) => ` ${word} `.slice(start, start + 3))));
        const wanted = trigrams(query);
        const similarity = name => {
            const own = [...trigrams(name.stems.join(' '))];
            return own.filter(trigram => wanted.has(trigram)).length / (own.length + wanted.size);
        };
        return this.#sections
            .filter(section => section.isTop && /^(patterns(\/more)?|consensus|election)\/(?!more\/)[^/]+\/README/.test(section.url))
            .map(section => ({ section, score: Math.max(...section.names.map(similarity)) }))
            .sort((one, other) => other.score - one.score)
            .slice(0, count);
    }

    #sectionsOf(page, isGeneric) {
        const count = text => new WordCounts(this.#vocabulary.stems(text));
        const title = page.sections[0].heading;
        const pageNames = count(`${title} ${page.keywords}`);
        const sections = page.sections.map(({ id, heading, keywords, passages, code }, position) => {
            const isTop = position === 0;
            // "Alternatives" says nothing by itself, but "Semaphore alternatives" does.
            const name = !isTop && isGeneric(heading) ? `${title} ${heading}` : heading;
            const isMinor = SearchIndex.MINOR_PAGES.test(page.url) || SearchIndex.MINOR_HEADINGS.test(heading);
            return {
                url: isTop ? page.url : `${page.url}#${id}`,
                title, heading, passages, isTop, pageNames,
                importance: (isMinor ? 0.7 : 1) * (name === heading ? 1 : 0.8),
                names: [name, ...keywords.split(',')].map(count),
                text: count([heading, ...passages, code].join(' ')),
                passageCounts: passages.map(count),
            };
        });
        // A keyword of the page leads to its top, unless it is the larger part of a heading further down.
        for (const keyword of page.keywords.split(',').map(count)) {
            const isAbout = ({ names: [heading] }) => 2 * keyword.stems.length >= heading.stems.length
                && keyword.stems.every(stem => heading.count(stem) > 0);
            (sections.find(isAbout) ?? sections[0]).names.push(keyword);
        }
        // A heading with nothing below it only groups other sections.
        return sections.filter(section => section.isTop || section.passages.length > 0);
    }

    #word(stem, query) {
        const related = this.#synonyms.filter(group => group.includes(stem)).flat();
        // "limit" and "limiter" find each other.
        related.push(stem.endsWith('er') ? stem.slice(0, -2) : `${stem}er`);
        const matches = new Map(related.map(other => [other, SearchIndex.SYNONYM_QUALITY]));
        // "dead lock" and "shut down" also find the single word.
        for (const pair of WordCounts.pairs(Vocabulary.words(query).flat()).map(pair => pair.split(' '))) {
            const isPart = pair.some(word => Vocabulary.stem(word) === stem);
            if (isPart) matches.set(Vocabulary.stem(pair.join('')), 1);
        }
        // A small number is only an example, for which the book writes "N".
        if (/^(\d\d?|\d+00)$/.test(stem)) return this.#term('n', new Map([['n', 1], [stem, 0.5]]), 0.4);
        return this.#term(stem, matches.set(stem, 1));
    }

    #term(key, candidates, importance = 1) {
        const matches = new Map([...candidates].filter(([match]) => this.#sectionsWith.has(match)));
        const frequencies = [...matches.keys()].map(match => this.#sectionsWith.get(match));
        const frequency = this.#sectionsWith.get(key) ?? Math.max(...frequencies);
        // A word in one or two sections is often an accident, so being rare counts only up to a point.
        const rarity = Math.log(1 + this.#sections.length / (frequency + 8));
        return new Term(matches, matches.size > 0 ? importance * rarity : 0);
    }

    static #rank(section, words, pairs) {
        const { WEIGHTS } = SearchIndex;
        const sum = (terms, score) => terms.reduce((total, term) => total + term.weight * score(term), 0);
        const isMentioned = term => section.text.has(term) || section.names.some(name => name.has(term));
        if (!words.some(isMentioned)) return { score: 0 };

        // A name counts for more the more of it the query has: "thread pool" is complete for "a pool of threads".
        const quality = stem => Math.max(...words.map(term => term.matches.get(stem) ?? 0));
        const completeness = ({ stems }) => stems.reduce((total, stem) => total + quality(stem) / stems.length, 0);
        const names = section.names.map(name => ({ name, share: completeness(name) }));
        const inNames = term => Math.max(...names.map(({ name, share }) => name.has(term) * (0.5 + 0.6 * share)));
        const wholeQuery = sum(words, () => 1);
        const nameScores = names.map(({ name, share }) => {
            const found = sum(words, term => name.has(term));
            return found * share * (0.5 + 0.5 * found / wholeQuery);
        });
        // Words that are in one paragraph or table row probably belong together.
        const passageScores = section.passageCounts.map(passage => sum(words, term => passage.has(term)));
        const passageScore = Math.max(0, ...passageScores);
        const strength = term => Math.max(WEIGHTS.name * inNames(term), WEIGHTS.page * section.pageNames.has(term))
            + WEIGHTS.text * section.text.strength(term);

        const score = sum(words, strength)
            + WEIGHTS.pair * sum(pairs, strength)
            + WEIGHTS.completeName * Math.max(...nameScores)
            + WEIGHTS.passage * passageScore ** 2 / wholeQuery;
        const coverage = sum(words, term => Math.min(strength(term), 1)) / wholeQuery;
        return {
            section,
            passage: passageScores.indexOf(passageScore),
            score: score * (0.4 + 0.6 * coverage) * section.importance,
        };
    }

    // Sorts the results and drops the weak ones. Each further result from a page counts for less, for variety.
    static #best(results) {
        const byScore = (one, other) => other.score - one.score;
        const seen = new Map();
        for (const result of results.sort(byScore)) {
            const earlier = seen.get(result.section.title) ?? 0;
            result.score *= 0.85 ** earlier;
            seen.set(result.section.title, earlier + 1);
        }
        return results.sort(byScore).filter(result => result.score >= results[0].score / 6);
    }
}
