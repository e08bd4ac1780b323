import { follow } from './live.js';

// A changed part replaces the old one.
follow((parts) => {
  for (const part of parts) document.getElementById(part.id)?.replaceWith(part);
});
