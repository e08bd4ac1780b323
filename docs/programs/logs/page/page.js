// The list always holds every matching line from its first row on, in time order. If older lines
// exist, a link to them precedes the first row.
import { follow, pause } from './live.js';

const MAX_ROWS = 1000;
const log = document.getElementById('log');
const list = document.getElementById('list');
const more = document.getElementById('more');
const query = new URLSearchParams(location.search).get('q') ?? '';

// The number of the last line that the list accounts for.
let lastNumber = Number(document.getElementById('status').dataset.last);
// Whether updates were ignored because the user was reading.
let isBehind = false;
let isLoadingOlder = false;

const address = (path, key, value) => `${path}?q=${encodeURIComponent(query)}&${key}=${value}`;
const rows = () => [...list.querySelectorAll('details')];
const number = (row) => Number(row.id.slice(1));
const cursor = (row) => `${row.dataset.time}_${number(row)}`;
const isBefore = (a, b) => (a.dataset.time - b.dataset.time || number(a) - number(b)) < 0;

// The search terms, as a pattern that finds them in a line.
const words = [...query.matchAll(/(?<!\S)(?!-|level=|since=|until=)(?:[^\s"=]*=)?("[^"]+"|[^\s"]+)/g)].map(([, word]) => {
  const text = word.replace(/"|\*$/g, '').replace(/[^\p{L}\p{N}]/gu, '\\$&');
  return text + (word.endsWith('*') ? '[a-z0-9]*' : '(?![a-z0-9])');
});
const wanted = words.length > 0 && new RegExp(words.join('|'), 'gi');

// As on the server, a match starts at a word or at a part of a word in camel case.
function firstMatch(text) {
  const startsWord = ({ index }) => !/[a-z0-9]/i.test(text[index - 1] ?? '') || /^[A-Z][a-z]{2}/.test(text.slice(index));
  return [...text.matchAll(wanted)].find(startsWord);
}

function mark(root) {
  for (const text of wanted ? root.querySelectorAll('summary span, pre, dd') : []) {
    const nodes = document.createTreeWalker(text, NodeFilter.SHOW_TEXT);
    while (nodes.nextNode()) {
      const found = firstMatch(nodes.currentNode.data);
      if (!found) continue;
      const hit = nodes.currentNode.splitText(found.index);
      hit.splitText(found[0].length);
      const marked = document.createElement('mark');
      hit.replaceWith(marked);
      marked.append(hit);
      nodes.currentNode = hit;
    }
  }
}

const link = (href, text) => Object.assign(document.createElement('a'), { href, textContent: text });
const find = (words, text) => link(`./?q=${encodeURIComponent(words)}`, text);

// An opened line shows its fields, and links to related lines.
function explain(row) {
  const text = row.querySelector('pre');
  const nav = document.createElement('nav');
  const trace = /(?:trace_?id|trace|request_?id)"?\s*[:=]\s*"?([\w-]{4,})/i.exec(text.textContent)?.[1];
  nav.append(link(`./?around=${cursor(row)}#${row.id}`, 'Lines around it'));
  if (trace) nav.append(find(trace, `All of ${trace}`));
  for (const name of row.querySelector('b').title.split(' ')) nav.append(find(name, name));
  text.before(nav);
  let fields = null;
  try { fields = JSON.parse(text.textContent); } catch { return; }
  if (Object(fields) !== fields) return;
  const table = document.createElement('dl');
  for (const [key, value] of Object.entries(fields)) {
    const shown = typeof value === 'string' ? value : JSON.stringify(value);
    table.append(document.createElement('dt'), document.createElement('dd'));
    table.lastChild.previousSibling.textContent = key;
    table.lastChild.append(find(`${key}="${shown}"`, shown));
  }
  text.replaceWith(table);
  mark(table);
}

// Nothing moves while the user has scrolled up, opened a line or selected text.
const isReading = () =>
  isLoadingOlder || log.scrollTop < -8 || list.querySelector('details[open]') || !getSelection().isCollapsed;

async function loadOlder() {
  const gap = list.querySelector('.gap');
  if (!gap || isLoadingOlder) return;
  isLoadingOlder = true;
  const url = new URL(gap.href);
  url.password = ''; // fetch rejects a URL with credentials
  const html = await fetch(url).then((response) => response.ok && response.text()).catch(() => null);
  isLoadingOlder = false;
  if (html) {
    const page = new DOMParser().parseFromString(html, 'text/html');
    const older = [...page.querySelectorAll('#list > :not(.none)')];
    older.forEach(mark);
    gap.replaceWith(...older);
  }
  resume();
}

function insert(row) {
  let previous = list.lastElementChild;
  while (previous && (previous.matches('.warning') || (previous.matches('details') && isBefore(row, previous)))) {
    previous = previous.previousElementSibling;
  }
  mark(row);
  if (previous) previous.after(row);
  else list.prepend(row);
}

// Replaces everything before `first` by a link.
function startAt(first) {
  while (first.previousElementSibling) first.previousElementSibling.remove();
  const gap = link(address('./', 'before', cursor(first)), 'Older lines');
  gap.className = 'gap';
  first.before(gap);
}

// An update has the lines that arrived since the previous one. If there were too many, it has only
// the latest ones, preceded by a gap.
function show(parts) {
  const status = parts.find((part) => part.id === 'status');
  const arrived = parts.filter((part) => part.matches('details'));
  document.getElementById('status').replaceWith(status);
  if (isBehind || isReading()) {
    isBehind ||= arrived.length > 0;
    more.hidden = !isBehind;
    return;
  }
  lastNumber = Math.max(lastNumber, Number(status.dataset.last));
  if (arrived.length === 0) return;

  list.querySelector('.none')?.remove();
  const first = list.querySelector('.gap') && list.querySelector('details');
  for (const row of arrived) {
    if (!document.getElementById(row.id) && !(first && isBefore(row, first))) insert(row);
  }
  const afterGap = parts.some((part) => part.matches('.gap')) && document.getElementById(arrived[0].id);
  if (afterGap) startAt(afterGap);
  if (rows().length > MAX_ROWS) startAt(rows().at(-MAX_ROWS));
  list.append(...parts.filter((part) => part.matches('.warning')));
  log.scrollTop = 0;
}

// Reconnecting makes the server send everything after `lastNumber`.
function resume() {
  if (!isBehind || isReading()) return;
  isBehind = false;
  more.hidden = true;
  pause(0);
}

mark(document);
more.addEventListener('click', () => {
  for (const row of list.querySelectorAll('details[open]')) row.open = false;
  getSelection().empty();
  log.scrollTop = 0;
  resume();
});
log.addEventListener('toggle', ({ target }) => {
  if (target.open && !target.querySelector('nav')) explain(target);
  resume();
}, true);
log.addEventListener('click', (event) => {
  if (!event.target.matches('.gap')) return;
  event.preventDefault();
  loadOlder();
});
log.addEventListener('scroll', () => {
  const gap = list.querySelector('.gap');
  if (isReading() && gap?.getBoundingClientRect().bottom > -500) loadOlder();
  resume();
});
document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target.localName === 'input') return;
  event.preventDefault();
  document.querySelector('input').select();
});
follow(show, () => address('events', 'after', lastNumber));
