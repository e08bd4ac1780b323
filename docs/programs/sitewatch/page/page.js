import { follow, write } from './live.js';

// Each part goes to the place of the old one.
follow((parts) => {
  for (const part of parts) {
    const old = document.getElementById(part.id);
    const [from, to] = [old, part].map((it) => it?.querySelector(':scope > figure > img'));
    if (from) to?.replaceWith(from);
    old?.replaceWith(part);
  }
  for (const number of document.getElementById('seen').dataset.checked.split(' ')) {
    draw(document.querySelector(`#s${number}[open] img`));
  }
});

// The old picture stays until the new one is there.
function draw(picture) {
  if (picture?.complete) picture.src = `${picture.src.split('?')[0]}?${Date.now()}`;
}

document.addEventListener('toggle', ({ target }) => target.open && draw(target.querySelector('img')), true);

// Where the finger or the mouse is on the bars, the line below tells of that day.
function tellDay(event) {
  for (const tip of document.querySelectorAll('.tip[data-day]')) tip.removeAttribute('data-day');
  const bar = event.target.closest?.('.days > i');
  if (!bar) return;
  const { left, width } = bar.parentElement.getBoundingClientRect();
  const ago = Math.min(89, Math.max(0, Math.floor((left + width - event.clientX) / width * 90)));
  const date = write.day(Date.now() - ago * 24 * 60 * 60_000);
  bar.closest('summary').querySelector('.tip').dataset.day = `${date}: ${bar.dataset.is}`;
}

document.addEventListener('pointermove', tellDay);
document.addEventListener('pointerdown', tellDay);
