// Addresses. All that a view shows follows from the fragment, such as #/key?key=/a&revision=7, so each can
// be shared. Browsers do not send the fragment, so keys appear in no log of a proxy.

import { encode, hex } from "./bytes.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */

/**
 * @param {string} view
 * @param {Record<string, Bytes | number | undefined>} parameters Empty ones and 0 are left out.
 */
export function address(view, parameters = {}) {
  const given = Object.entries(parameters).filter(([, value]) => value);
  const query = given.map(([name, value]) => `${name}=${String(value).replace(/[^\w/.:~-]/g, (it) => hex(it, "%"))}`);
  return `#/${view}${query.length ? "?" : ""}${query.join("&")}`;
}

/** The view and the parameters in an address. */
export class Route {
  /** @param {string} fragment */
  constructor(fragment) {
    const [, view = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(fragment) ?? [];
    this.view = view || "overview";
    /** @type {Map<string, Bytes>} */
    this.parameters = new Map();
    for (const [, name = "", value = ""] of query.matchAll(/([^&=]+)=([^&]*)/g)) {
      this.parameters.set(
        name,
        encode(value).replace(/%([0-9a-f]{2})/gi, (_, it) => String.fromCharCode(Number.parseInt(it, 16))),
      );
    }
  }

  /** @param {string} name */
  bytes(name) {
    return this.parameters.get(name) ?? "";
  }

  /**
   * Returns 0 if the parameter is absent.
   * @param {string} name
   */
  number(name) {
    const value = Number(this.bytes(name));
    if (!Number.isSafeInteger(value) || value < 0) throw new Error(`"${name}" in the address is not a revision.`);
    return value;
  }

  /**
   * Returns this address with other parameters.
   * @param {Record<string, Bytes | number | undefined>} changes
   */
  with(changes) {
    return address(this.view, { ...Object.fromEntries(this.parameters), ...changes });
  }
}

/**
 * Shows a view. If it is the current one, it is loaded again.
 * @param {string} fragment
 */
export function go(fragment) {
  if (location.hash === fragment) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = fragment;
}
