// Dialogs, and short messages about what an action has done.

import { fill, h } from "./dom.js";
import { go } from "./route.js";
import { button, explain, nameText } from "./ui.js";
import { CallError, CODE, hasCode } from "./wire.js";

/** @typedef {import("./dom.js").Child} Child */

const TOAST_MS = 15_000;
const DOUBLE_CLICK_MS = 500;

/** A modal form. It stays open after an error, so that no input is lost. */
export class Dialog {
  /**
   * @param {string} title
   * @param {string} action The label of the button.
   * @param {"primary" | "danger"} kind
   * @param {Child[]} content
   */
  constructor(title, action, kind, ...content) {
    this.origin = location.hash;
    this.notice = h("div", { role: "alert" });
    this.submit = h("button", { class: `button ${kind}` }, action);
    const cancel = button("Cancel", () => this.close());
    // A second press of Enter must not destroy anything.
    cancel.autofocus = kind === "danger";
    this.form = h(
      "form",
      {},
      h("h2", {}, title),
      ...content,
      this.notice,
      h("div", { class: "actions" }, cancel, this.submit),
    );
    this.element = h("dialog", { "aria-label": title }, this.form);
    this.element.addEventListener("close", () => this.element.remove());
  }

  /** @param {() => Promise<unknown>} act Closes the dialog when it is done. */
  open(act) {
    this.form.addEventListener("submit", async (event) => {
      event.preventDefault();
      const label = this.submit.textContent;
      this.submit.disabled = true;
      await act().catch((error) => this.#fail(error));
      // The second half of a double click must not answer a new question.
      if (this.submit.textContent !== label) await new Promise((wake) => setTimeout(wake, DOUBLE_CLICK_MS));
      this.submit.disabled = false;
    });
    this.form.addEventListener("keydown", (event) => {
      const confirms = event.ctrlKey || event.metaKey;
      if (event.key !== "Enter" || (event.target instanceof HTMLTextAreaElement && !confirms)) return;
      // A key that is held must not answer the question that its first press has caused.
      if (event.repeat || confirms) event.preventDefault();
      if (confirms && !event.repeat) this.submit.click();
    });
    document.body.append(this.element);
    this.element.showModal();
  }

  /**
   * Makes the first Escape ask, while there is a draft.
   * @param {() => boolean} hasDraft
   */
  protect(hasDraft) {
    let hasAsked = false;
    this.form.addEventListener("input", () => {
      hasAsked = false;
    });
    /** @param {Event} event */
    const ask = (event) => {
      const isHeld = event instanceof KeyboardEvent && event.repeat;
      if (!hasDraft() || (hasAsked && !isHeld)) return;
      event.preventDefault();
      hasAsked = true;
      this.say("Discard your changes?", "Press Escape again to discard them, or go on editing.");
    };
    this.element.addEventListener("keydown", (event) => event.key === "Escape" && ask(event));
    this.element.addEventListener("cancel", ask);
  }

  /** @param {unknown} error */
  #fail(error) {
    if (error instanceof CallError && error.needsLogin) dispatchEvent(new CustomEvent("login", { detail: error }));
    const [title, advice] = explain(error);
    const isUnknown = hasCode(error, CODE.unavailable) || hasCode(error, CODE.deadline);
    this.say(
      title,
      nameText(advice),
      isUnknown && " The change may still take effect; trying again shows a conflict then.",
    );
  }

  /**
   * @param {string} title
   * @param {Child[]} content
   */
  say(title, ...content) {
    fill(this.notice, h("div", { class: "notice warning" }, h("strong", {}, title), h("div", {}, ...content)));
  }

  close() {
    this.element.close();
  }

  /**
   * Closes it, and shows the result, unless the user has gone elsewhere while the answer was on its way.
   * @param {string} fragment
   */
  finish(fragment) {
    this.close();
    if (location.hash === this.origin) go(fragment);
  }
}

/** The place of the messages, which screen readers announce. */
export const toasts = h("div", { class: "toasts", role: "status" });

/**
 * @param {Child} text
 * @param {() => unknown} [undo]
 */
export function toast(text, undo) {
  const act = () => {
    element.remove();
    undo?.();
  };
  const element = h("div", { class: "toast" }, h("span", {}, text), undo && button("Undo", act));
  fill(toasts, element);
  setTimeout(() => element.remove(), TOAST_MS);
}

/**
 * Returns a listener that reports its failure.
 * @param {() => Promise<unknown>} act
 */
export const reporting = (act) => () => act().catch((error) => toast(nameText(explain(error).join(": "))));
