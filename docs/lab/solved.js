// Remembers which levels and challenges the reader has solved. If the browser forbids storage, a reload forgets them.

const solvedNow = new Set();

export function markSolved(name) {
    solvedNow.add(name);
    try {
        localStorage.setItem(`cookbook-solved-${name}`, 'yes');
    } catch {
        // `solvedNow` still has it.
    }
}

export function isSolved(name) {
    try {
        return solvedNow.has(name) || localStorage.getItem(`cookbook-solved-${name}`) !== null;
    } catch {
        return false;
    }
}
