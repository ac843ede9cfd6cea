// The frame of the console. It shows the view that the address names.

import * as api from "./lib/api.js";
import { toasts } from "./lib/dialog.js";
import { fill, h, update } from "./lib/dom.js";
import { Page } from "./lib/page.js";
import { address, Route } from "./lib/route.js";
import { isLoggedIn, logOut, openSession, takeAccessToken } from "./lib/session.js";
import { button, empty, explain, failure, icon, linkButton, nameText } from "./lib/ui.js";
import { CallError, CODE, hasCode } from "./lib/wire.js";
import { access } from "./views/access.js";
import { activity } from "./views/activity.js";
import { history } from "./views/history.js";
import { key } from "./views/key.js";
import { keys } from "./views/keys.js";
import { leases } from "./views/leases.js";
import { locks } from "./views/locks.js";
import { login } from "./views/login.js";
import { overview } from "./views/overview.js";
import { search } from "./views/search.js";
import { services } from "./views/services.js";

/** @type {[Parameters<typeof icon>[0], string][]} */
const MENU = [
  ["overview", "Overview"],
  ["keys", "Keys"],
  ["history", "History"],
  ["services", "Services"],
  ["leases", "Leases"],
  ["locks", "Locks and elections"],
  ["activity", "Activity"],
  ["access", "Users and roles"],
];

const VIEWS = new Map(
  Object.entries({ overview, keys, key, search, history, services, leases, locks, activity, access }),
);

/** Pause before a view is tried again whose server has not answered. */
const RETRY_MS = 1000;

/** A view that takes longer than this is shown as loading. */
const PATIENCE_MS = 300;

/** How often the member is asked whether it has a leader. */
const CONTACT_MS = 2000;

const menu = h("nav", { "aria-label": "Views" });
const account = h("div", { class: "account" });
const warning = h("div", { role: "status" });
const banner = h("div", { role: "status" });
const content = h("div");
const main = h("main", { tabindex: -1 }, banner, warning, content);

let current = new AbortController();

async function show() {
  current.abort();
  current = new AbortController();
  const { signal } = current;
  takeAccessToken();
  const route = new Route(location.hash);
  showMenu(["key", "search"].includes(route.view) ? "keys" : route.view);
  /** @type {import("./lib/page.js").Frame} */
  const frame = {
    warn: (error) => signal.aborted || warn(error),
    fail: (error) => signal.aborted || fail(error, signal),
  };
  const slow = setTimeout(() => signal.aborted || content.setAttribute("aria-busy", "true"), PATIENCE_MS);
  try {
    const session = await openSession(await checkContact());
    const root = h("div", { class: "view" });
    const view = VIEWS.get(route.view);
    if (view) await view(new Page(route, session, root, signal, frame));
    else fill(root, empty("There is no such page", "Choose one in the menu."));
    if (signal.aborted) return;
    showAccount(session.user);
    replace(root);
  } catch (error) {
    frame.fail(error);
  } finally {
    clearTimeout(slow);
  }
}

/** Shows a banner while the member has no leader. */
async function checkContact() {
  const found = await api.access({});
  const text =
    " It shows what it last knew: values and holders of locks may have changed. Logins, changes and leases need a leader.";
  const notice = h(
    "div",
    { class: "notice warning" },
    h("strong", {}, "This member has no contact with a leader."),
    text,
  );
  update(banner, found.is_outdated && notice);
  return found;
}

async function followContact() {
  // The views report errors.
  if (!document.hidden) await checkContact().catch(() => null);
  setTimeout(followContact, CONTACT_MS);
}

/** @param {HTMLElement} view */
function replace(view) {
  const focused = content.contains(document.activeElement) ? document.activeElement?.id : null;
  const title = content.querySelector("h1")?.textContent;
  warn(null);
  content.removeAttribute("aria-busy");
  fill(content, view);
  if (title !== view.querySelector("h1")?.textContent) scrollTo(0, 0);
  // The element with the focus is gone, so the keyboard would start at the top of the menu again.
  const next =
    view.querySelector("[autofocus]") ?? (focused === null ? null : (document.getElementById(focused ?? "") ?? main));
  if (next instanceof HTMLElement) next.focus({ preventScroll: true });
}

/** @param {unknown} error */
function warn(error) {
  const text = error ? `${explain(error).join(": ")} This page is out of date, and keeps trying.` : "";
  update(warning, text && h("div", { class: "notice warning" }, nameText(text)));
}

/**
 * @param {unknown} error
 * @param {AbortSignal} signal
 */
function fail(error, signal) {
  if (error instanceof CallError && error.needsLogin) {
    const hasEnded = isLoggedIn();
    current.abort();
    logOut();
    showAccount("");
    return document.querySelector("dialog") ? logInAboveDialog() : replace(login(hasEnded, show));
  }
  if (error instanceof TypeError) console.error(error);
  if (hasCode(error, CODE.unavailable)) setTimeout(() => signal.aborted || show(), RETRY_MS);
  const route = new Route(location.hash);
  const now = route.bytes("revision") && linkButton("Show the current revision", route.with({ revision: 0, base: 0 }));
  replace(failure(error, now || button("Try again", show)));
}

/** Keeps what the user has typed in the open dialog. */
function logInAboveDialog() {
  if (document.querySelector("dialog .login")) return;
  const dialog = h("dialog", { class: "bare", "aria-label": "Log in" });
  dialog.addEventListener("close", () => {
    dialog.remove();
    if (isLoggedIn()) void show();
    else replace(login(true, show));
  });
  fill(
    dialog,
    login(true, () => dialog.close()),
  );
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} view */
function showMenu(view) {
  update(
    menu,
    MENU.map(([name, label]) =>
      h("a", { href: address(name), "aria-current": name === view && "page" }, icon(name), label),
    ),
  );
  document.title = `${MENU.find(([name]) => name === view)?.[1] ?? "Console"} · Quorate`;
}

/** @param {string} user */
function showAccount(user) {
  const leave = () => {
    logOut();
    return show();
  };
  fill(account, user && h("span", {}, icon("access"), nameText(user)), isLoggedIn() && button("Log out", leave));
}

function themeChoice() {
  const choice = h(
    "select",
    { "aria-label": "Theme" },
    ["System", "Light", "Dark"].map((it) => h("option", { value: it.toLowerCase() }, `${it} theme`)),
  );
  const apply = () => document.documentElement.setAttribute("data-theme", choice.value);
  choice.value = localStorage.getItem("theme") ?? "system";
  choice.addEventListener("change", () => {
    localStorage.setItem("theme", choice.value);
    apply();
  });
  apply();
  return choice;
}

/**
 * / searches, and the arrows move between the field of the search and the rows of a table.
 * @param {KeyboardEvent} event
 */
function shortcut(event) {
  const { target } = event;
  if (!(target instanceof Element) || event.ctrlKey || event.metaKey || event.altKey) return;
  const [field, row] = [document.getElementById("search"), target.closest("tr")];
  if (target !== field && target.closest("input, textarea, select, dialog")) return;
  /** @type {Record<string, Element | null | undefined>} */
  const targets =
    target === field
      ? { ArrowDown: main.querySelector("tbody a") }
      : {
          "/": field,
          ArrowDown: row?.nextElementSibling?.querySelector("a"),
          ArrowUp: row && (row.previousElementSibling ? row.previousElementSibling.querySelector("a") : field),
        };
  const next = targets[event.key];
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.focus();
}

fill(
  document.body,
  h("button", { type: "button", class: "skip button", click: () => main.focus() }, "Skip to the content"),
  h(
    "aside",
    {},
    h("div", { class: "brand" }, h("img", { src: "logo.svg", alt: "" }), "Quorate"),
    menu,
    h("div", { class: "settings" }, account, themeChoice(), h("span", { class: "quiet" }, location.host)),
  ),
  main,
  toasts,
);
addEventListener("hashchange", () => {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  return show();
});
addEventListener("login", (event) => event instanceof CustomEvent && fail(event.detail, current.signal));
addEventListener("keydown", shortcut);
void show();
setTimeout(followContact, CONTACT_MS);
