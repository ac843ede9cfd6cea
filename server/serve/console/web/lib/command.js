// Commands for a shell. Pasted, they reach this cluster, whichever one the variables of that shell name.

import { h } from "./dom.js";

const CONNECTING = /^(?:etcdctl|quorate (?:doctor|kv|quota|register|services))\b/;

/** Those of `quorate console`. Empty if a member serves the page. */
let variables = "";

/** @param {string} assignments */
export function connectWith(assignments) {
  variables = assignments;
}

/** @param {string} text */
const word = (text) => (/^[\w/.:@,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** @param {string} line */
export const command = (line) => h("code", {}, commandLine(line));

/** @param {string} line */
export function commandLine(line) {
  const user = sessionStorage.getItem("user");
  const cluster = variables || `ETCDCTL_ENDPOINTS=${word(location.origin)} `;
  return CONNECTING.test(line) ? `${cluster}${user ? `ETCDCTL_USER=${word(user)} ` : ""}${line}` : line;
}
