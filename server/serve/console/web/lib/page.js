// What a view gets: its address, the user, a place for its content, and a way to stay up to date.

import { CallError } from "./wire.js";

/** The share of the time in which a view may wait for the server, so that a slow one is asked less often. */
const BUSY_SHARE_MAX = 0.25;
const PAUSE_MAX_MS = 5000;

/**
 * @typedef {object} Frame
 * @property {(error: unknown) => void} warn Shows that the content is out of date, or hides that for `null`.
 * @property {(error: unknown) => void} fail Replaces the content by an error.
 */

export class Page {
  #failing = new Map();

  /**
   * @param {import("./route.js").Route} route
   * @param {import("./session.js").Session} session
   * @param {HTMLElement} root
   * @param {AbortSignal} signal Says that the user has left the view.
   * @param {Frame} frame
   */
  constructor(route, session, root, signal, frame) {
    this.route = route;
    this.session = session;
    this.root = root;
    this.signal = signal;
    this.frame = frame;
  }

  /**
   * Calls `refresh` now, and then regularly while the view is visible. Only the first call can fail; after
   * later failures the content stays, with a warning.
   * @param {number} intervalMs
   * @param {() => Promise<unknown>} refresh
   */
  async live(intervalMs, refresh) {
    await refresh();
    void this.#repeat(intervalMs, refresh);
  }

  /**
   * @param {number} intervalMs
   * @param {() => Promise<unknown>} refresh
   */
  async #repeat(intervalMs, refresh) {
    for (let tookMs = 0; ; ) {
      const pauseMs = Math.max(intervalMs, Math.min(tookMs / BUSY_SHARE_MAX - tookMs, PAUSE_MAX_MS));
      await new Promise((wake) => setTimeout(wake, pauseMs));
      if (this.signal.aborted) return;
      if (document.hidden) continue;
      const begun = performance.now();
      try {
        await refresh();
        this.#failing.delete(refresh);
      } catch (error) {
        this.#failing.set(refresh, error);
        if (error instanceof CallError && error.needsLogin) return this.frame.fail(error);
      }
      this.frame.warn([...this.#failing.values()][0] ?? null);
      tookMs = performance.now() - begun;
    }
  }
}
