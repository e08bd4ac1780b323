// Uploads the chosen pictures, and keeps the page up to date.

import { follow } from './live.js';

const notice = document.getElementById('notice');

// Returns why the upload has failed, or null.
async function upload(file) {
  // A relative URL would inherit the password in the page's address, and `fetch` rejects such URLs.
  const url = new URL(`upload/${encodeURIComponent(file.name)}`, location.origin + location.pathname);
  try {
    const response = await fetch(url, { method: 'PUT', body: file });
    return response.ok ? null : await response.text();
  } catch {
    return 'no connection';
  }
}

document.querySelector('input').addEventListener('change', async ({ target }) => {
  const files = [...target.files];
  target.value = '';
  const errors = [];
  for (const file of files) {
    notice.textContent = `Uploading ${file.name}`;
    const error = await upload(file);
    if (error) errors.push(`${file.name}: ${error}`);
  }
  notice.textContent = errors.join(' ');
});

follow((parts) => {
  for (const part of parts) document.getElementById(part.id).replaceWith(part);
});
