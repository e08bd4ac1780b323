import { follow, write } from './live.js';

const DAY = 24 * 60 * 60_000;
const BARS = 90;
let lastRedraw = 0;

follow((parts) => {
  for (const part of parts) {
    const old = document.getElementById(part.id);
    if (part.id === 'layout' && part.content !== old.content) return location.reload();
    old?.replaceWith(part);
    // Keeping the loaded charts avoids a flicker. They are moved only now that `part` is in this
    // document, because an image that moves to another document starts loading again.
    const oldCharts = old?.querySelector('.charts');
    const newCharts = part.querySelector('.charts');
    if (oldCharts && oldCharts.children.length === newCharts.children.length) newCharts.replaceWith(oldCharts);
  }
  if (Date.now() - lastRedraw > 1000) redrawCharts();
});

// The browser shows the old image until the new one has loaded.
function redrawCharts() {
  lastRedraw = Date.now();
  for (const image of document.querySelectorAll('details[open] img')) {
    if (image.complete) image.src = `${image.src.split('?')[0]}?${lastRedraw}`;
  }
}

// Describes the day under the pointer in the line below the bars.
function describeDay(event) {
  for (const tip of document.querySelectorAll('.tip[data-day]')) tip.removeAttribute('data-day');
  const bar = event.target.closest?.('.days > i');
  if (!bar) return;
  const { right, width } = bar.parentElement.getBoundingClientRect();
  const daysAgo = Math.min(BARS - 1, Math.max(0, Math.floor((right - event.clientX) / width * BARS)));
  const date = write.day(Date.now() - daysAgo * DAY);
  bar.closest('summary').querySelector('.tip').dataset.day = `${date}: ${bar.dataset.description}`;
}

document.addEventListener('click', (event) => event.target.closest('summary') && setTimeout(redrawCharts));
document.addEventListener('pointermove', describeDay);
document.addEventListener('pointerdown', describeDay);
