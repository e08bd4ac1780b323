// Shared by all live pages: follows the event stream, reports a lost connection, and shows times
// in the viewer's time zone.

const MINUTE = 60_000;
const note = document.getElementById('connection');
let show = null;
let events = null;
let next = 0;

const format = (options) => new Intl.DateTimeFormat(undefined, options);
const clock = format({ hour: '2-digit', minute: '2-digit', second: '2-digit' });
const date = format({ day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' });

function formatDuration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 100) return `${seconds} s`;
  return seconds < 6000 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

// The class of a <time> selects its format.
const write = {
  ago: (at) => (Date.now() - at < 24 * 60 * MINUTE ? `${formatDuration(Date.now() - at)} ago` : date.format(at)),
  clock: (at) => (Date.now() - at < 12 * 60 * MINUTE ? clock : date).format(at),
};

function formatTimes(root) {
  for (const time of root.querySelectorAll('time')) {
    const text = write[time.className](new Date(time.dateTime));
    if (time.textContent !== text) time.textContent = text;
  }
}

// An event contains parts of the page.
function receive({ data }) {
  const template = document.createElement('template');
  template.innerHTML = data;
  formatTimes(template.content);
  note.textContent = '';
  show([...template.content.children]);
  if (document.hidden) pause(MINUTE);
}

// Closes the stream and reconnects later. A browser allows six connections to a host for all its
// tabs, so a hidden tab polls instead of keeping one. So does a tab that finds the server full.
function pause(time) {
  events?.close();
  clearTimeout(next);
  next = setTimeout(connect, time);
}

function connect() {
  pause(2 ** 31 - 1);
  events = new EventSource('events');
  events.onmessage = receive;
  events.onerror = () => {
    note.textContent = 'No connection. This page may be out of date.';
    pause(3_000);
  };
  events.addEventListener('full', () => pause(MINUTE / 2));
}

// Calls `onParts` with all parts of the page, and later with those that change.
export function follow(onParts) {
  if (!('live' in document.body.dataset)) return;
  show = onParts;
  document.addEventListener('visibilitychange', () => (document.hidden ? pause(MINUTE) : connect()));
  connect();
}

setInterval(() => formatTimes(document), 1000);
formatTimes(document);
