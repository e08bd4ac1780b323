import { follow } from './live.js';

follow((parts) => {
  for (const part of parts) {
    const old = document.getElementById(part.id);
    if (part.id === 'layout' && part.content !== old.content) return location.reload();
    old?.replaceWith(part);
  }
});
