// What each live page needs: it follows the changes, says when there are none, and tells times as its reader does.

const MINUTE = 60_000;
export const note = document.getElementById('connection');
let show = null;
let address = () => 'events';
let events = null;
let next = 0;

const format = (options) => new Intl.DateTimeFormat(undefined, options);
const clock = format({ hour: '2-digit', minute: '2-digit', second: '2-digit' });
const date = format({ day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' });
const day = format({ day: 'numeric', month: 'short', timeZone: 'UTC' });

function lasting(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 100) return `${seconds} s`;
  return seconds < 6000 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}

// The class of a <time> says how it is told.
export const write = {
  ago: (at) => (Date.now() - at < 24 * 60 * MINUTE ? `${lasting(Date.now() - at)} ago` : date.format(at)),
  until: (at) => (at > Date.now() ? `in ${lasting(at - Date.now())}` : 'soon'),
  clock: (at) => (Date.now() - at < 12 * 60 * MINUTE ? clock : date).format(at),
  day: (at) => day.format(at),
};

export function tellTimes(root) {
  for (const time of root.querySelectorAll('time')) {
    const text = write[time.className](new Date(time.dateTime));
    if (time.textContent !== text) time.textContent = text;
  }
}

// What comes is parts of the page. What was open in the old ones is open in the new ones.
function receive({ data }) {
  const template = document.createElement('template');
  template.innerHTML = data;
  tellTimes(template.content);
  for (const it of template.content.querySelectorAll('details')) {
    if (document.getElementById(it.id)?.open) it.open = true;
  }
  note.textContent = '';
  show([...template.content.children]);
  if (document.hidden) pause(MINUTE);
}

// A browser has six connections for all tabs, and the server has only so many. Whoever has none asks now and then.
export function pause(time) {
  events?.close();
  clearTimeout(next);
  next = setTimeout(connect, time);
}

function connect() {
  pause(2 ** 31 - 1);
  events = new EventSource(address());
  events.onmessage = receive;
  events.onerror = () => {
    note.textContent = 'No connection: what you see is old.';
    pause(3_000);
  };
  events.addEventListener('full', () => pause(MINUTE / 2));
}

// Gives `take` all parts of the page, and then those that change. `from` tells the address, each time anew.
export function follow(take, from = address) {
  if (!('live' in document.body.dataset)) return;
  [show, address] = [take, from];
  document.addEventListener('visibilitychange', () => (document.hidden ? pause(MINUTE) : connect()));
  connect();
}

setInterval(() => tellTimes(document), 1000);
tellTimes(document);
