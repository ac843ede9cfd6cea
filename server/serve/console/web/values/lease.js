// Says what a change does to the lease of a key.

import { hexId } from "../lib/format.js";

/**
 * Returns an empty text if the key keeps its lease, or has none.
 * @param {{lease: string} | null} before `null` if the key does not exist.
 * @param {{lease: string} | null} after
 */
export function leaseChange(before, after) {
  const [old, now] = [before?.lease ?? "", after?.lease ?? ""];
  if (old === now) return "";
  if (!after) return `The key has the lease ${hexId(old)}, so it may be a lock or a registration.`;
  if (!now) return `The key loses the lease ${hexId(old)}, and will not expire.`;
  const instead = old ? ` instead of ${hexId(old)}` : "";
  const lock = before ? "" : " If it is the key of a lock, it blocks others until then.";
  return `The key gets the lease ${hexId(now)}${instead}, and expires with it.${lock}`;
}
