import { follow, note } from './live.js';

const MAX_ROWS = 50;
const list = document.getElementById('list');

// A changed part replaces the old one, and a new message is inserted by its number.
follow((parts) => {
  const number = (row) => Number(row.id.slice(1));
  for (const part of parts) {
    const old = document.getElementById(part.id);
    if (old) old.replaceWith(part);
    else {
      part.classList.add('new');
      list.insertBefore(part, [...list.children].find((row) => number(row) < number(part)) ?? null);
    }
  }
  while (list.children.length > MAX_ROWS) list.lastElementChild.remove();
});

// A live page updates itself, so its buttons need not reload it.
if ('live' in document.body.dataset) {
  document.addEventListener('submit', async (event) => {
    event.preventDefault();
    const button = event.target.querySelector('button');
    button.disabled = true;
    // The form's own URL may contain the password, and `fetch` refuses such URLs.
    const url = new URL(event.target.getAttribute('action'), location.href);
    const response = await fetch(url, { method: 'POST' }).catch(() => null);
    button.disabled = false;
    event.target.closest('nav details')?.removeAttribute('open');
    if (!response?.ok) note.textContent = response ? await response.text() : 'No connection: nothing was sent.';
  });
}
