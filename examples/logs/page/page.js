// Replaces the parts of the page as they change, except while the user is reading.
import { follow } from './live.js';

// The latest version of each part that has not been shown yet, by id.
const waiting = new Map();

function showWaiting() {
  const isReading = scrollY > 0 || !getSelection().isCollapsed;
  document.body.classList.toggle('paused', isReading);
  if (isReading) return;
  for (const [id, part] of waiting) document.getElementById(id).replaceWith(part);
  waiting.clear();
}

function receive(parts) {
  for (const part of parts) waiting.set(part.id, part);
  showWaiting();
}

addEventListener('scroll', showWaiting);
document.addEventListener('selectionchange', showWaiting);
follow(receive, () => `events${location.search}`);
