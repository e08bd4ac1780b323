// Uploads pictures, keeps the gallery up to date, and shows a picture's details in a dialog.

import { follow } from './live.js';

const OLDER_LINK = '.more:has([rel=next])';
const CONCURRENT_UPLOADS = 3;

const notice = document.getElementById('notice');
const list = document.getElementById('list');
const details = document.getElementById('details');
let noticeTimer = 0;

function showNotice(text, milliseconds) {
  clearTimeout(noticeTimer);
  notice.textContent = text;
  if (milliseconds) noticeTimer = setTimeout(() => showNotice(''), milliseconds);
}

// A relative URL would inherit the password in the page's address, and `fetch` rejects such URLs.
const request = (path, options) => fetch(new URL(path, location.href), options).catch(() => null);
const errorText = async (response) => (response ? response.text() : 'no connection');

async function fetchPage(path) {
  const response = await request(path);
  return response?.ok ? new DOMParser().parseFromString(await response.text(), 'text/html') : null;
}

function applyChanges(parts) {
  for (const part of parts) {
    const old = document.getElementById(part.id);
    if (part.hidden) old?.remove();
    else if (old) replacePart(old, part);
    else if (part.localName === 'figure') insertTile(part);
  }
}

function replacePart(old, part) {
  // Replacing a file input would discard the files that the user is choosing.
  if (old.isEqualNode(part)) return;
  // An image that has not changed is kept, so that it does not flicker.
  const oldImage = old.querySelector('img');
  const newImage = part.querySelector('img');
  if (oldImage && oldImage.srcset === newImage?.srcset) newImage.replaceWith(oldImage);
  old.replaceWith(part);
}

// Tiles are sorted by the number in their id, newest first.
function insertTile(tile) {
  const number = (element) => Number(element.id.slice(1));
  const next = [...list.children].find((other) => number(other) < number(tile));
  const belongsToOlderPage = !next && document.querySelector(OLDER_LINK);
  if (belongsToOlderPage) return;
  tile.classList.add('new');
  list.insertBefore(tile, next ?? null);
}

async function upload(files) {
  const queue = [...files];
  const total = queue.length;
  const errors = [];
  let finished = 0;

  const sendFromQueue = async () => {
    while (queue.length > 0) {
      const file = queue.shift();
      showNotice(`Uploading ${total === 1 ? file.name : `${finished + 1} of ${total}`}`);
      const options = { method: 'PUT', headers: { prefer: 'respond-async' }, body: file };
      const response = await request(encodeURIComponent(file.name), options);
      if (!response?.ok) errors.push(`${file.name}: ${await errorText(response)}`);
      finished += 1;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_UPLOADS }, sendFromQueue));
  showNotice(errors.join(' '), 10_000);
}

// Lists the files in a dropped file or folder. A folder returns its entries in batches.
async function filesOf(entry) {
  if (entry.isFile) {
    const file = await new Promise((resolve) => entry.file(resolve, () => resolve(null)));
    return file && !file.name.startsWith('.') ? [file] : [];
  }
  const reader = entry.createReader();
  const files = [];
  for (;;) {
    const batch = await new Promise((resolve) => reader.readEntries(resolve, () => resolve([])));
    if (batch.length === 0) return files;
    for (const child of batch) files.push(...await filesOf(child));
  }
}

async function uploadDropped({ items, files }) {
  const entries = [...items].map((item) => item.webkitGetAsEntry()).filter(Boolean);
  upload(entries.length > 0 ? (await Promise.all(entries.map(filesOf))).flat() : files);
}

async function copyTag(button) {
  try {
    await navigator.clipboard.writeText(button.dataset.tag);
  } catch {
    // The clipboard API only exists on HTTPS and on localhost.
    const area = document.createElement('textarea');
    area.value = button.dataset.tag;
    button.after(area);
    area.select();
    document.execCommand('copy');
    area.remove();
  }
  button.textContent = 'Copied';
  setTimeout(() => { button.textContent = 'Copy tag'; }, 1_500);
}

async function showDetails(href) {
  const page = await fetchPage(href);
  if (!page) {
    location.href = href;
    return;
  }
  const close = document.createElement('button');
  close.className = 'close';
  close.ariaLabel = 'Close';
  close.textContent = '\u00d7';
  details.replaceChildren(close, page.getElementById('picture'));
  details.showModal();
}

// Loads older pictures before the user reaches the end. If that fails, the link still works.
const nearEnd = new IntersectionObserver(async ([{ isIntersecting, target }]) => {
  if (!isIntersecting) return;
  nearEnd.unobserve(target);
  const page = await fetchPage(target.querySelector('a').getAttribute('href'));
  if (!page) return;
  for (const tile of page.querySelectorAll('figure')) {
    if (!document.getElementById(tile.id)) list.append(tile);
  }
  const older = page.querySelector(OLDER_LINK);
  if (older) {
    target.replaceWith(older);
    nearEnd.observe(older);
  } else {
    target.remove();
  }
}, { rootMargin: '1500px' });

document.addEventListener('click', (event) => {
  const copyButton = event.target.closest('button[data-tag]');
  const link = event.target.closest('figure a');
  const opensNewTab = event.ctrlKey || event.metaKey || event.shiftKey;
  if (copyButton) {
    copyTag(copyButton);
  } else if (event.target === details || event.target.closest('.close')) {
    details.close();
  } else if (link && details && !opensNewTab) {
    event.preventDefault();
    showDetails(link.getAttribute('href'));
  }
});

document.addEventListener('submit', async (event) => {
  const form = event.target;
  const name = form.closest('figure, #picture').querySelector('b, h1').textContent;
  if (form.matches('.remove') && !confirm(`Remove ${name} and all its files?`)) {
    event.preventDefault();
    return;
  }
  // A live page updates itself, so it need not be reloaded.
  if (!('live' in document.body.dataset)) return;
  event.preventDefault();
  const response = await request(form.getAttribute('action'), { method: 'POST' });
  if (response?.ok) details.close();
  else showNotice(await errorText(response), 5_000);
});

if (list) {
  const older = document.querySelector(OLDER_LINK);
  if (older) nearEnd.observe(older);
  follow(applyChanges);

  document.addEventListener('change', (event) => {
    if (event.target.type !== 'file') return;
    upload(event.target.files);
    event.target.value = '';
  });
  document.addEventListener('dragover', (event) => {
    event.preventDefault();
    document.body.classList.add('over');
  });
  document.addEventListener('dragleave', (event) => {
    if (!event.relatedTarget) document.body.classList.remove('over');
  });
  document.addEventListener('drop', (event) => {
    event.preventDefault();
    document.body.classList.remove('over');
    uploadDropped(event.dataTransfer);
  });
}
