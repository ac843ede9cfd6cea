// Users and roles, and whether a user may read or write a key.

import * as api from "../lib/api.js";
import { contains, decode, encode, typed } from "../lib/bytes.js";
import { command } from "../lib/command.js";
import { fill, h } from "../lib/dom.js";
import { counted } from "../lib/format.js";
import { go } from "../lib/route.js";
import {
  badge,
  card,
  empty,
  field,
  footer,
  form,
  heading,
  keyInput,
  keyText,
  linkButton,
  nameText,
  quiet,
  rangeText,
  table,
} from "../lib/ui.js";

/** @typedef {import("../lib/route.js").Route} Route */

/** Each user and each role needs a call. */
const PAGE_NAMES = 25;

/** @param {import("../lib/page.js").Page} page */
export async function access({ route, session, root }) {
  const found = await api.access(session.isRoot ? { lists_names: true } : { user: session.user });
  const [users, roles] = session.isRoot ? [found.users, found.roles] : [[session.user], found.roles_of_user];
  const isEnabled = found.has_authentication;
  const [userTable, roleTable, answer] = await Promise.all([
    paged(route, "users", users, ["User", "Roles"], async (name) => {
      const granted = await api.rolesOf(name);
      return granted.length ? granted.map((it) => h("span", { class: "badge plain" }, nameText(it))) : [quiet("none")];
    }),
    paged(route, "roles", roles, ["Role", "Permissions"], async (name) => {
      const permissions = await api.permissionsOf(name);
      return permissions.length
        ? permissions.map((it) =>
            h("div", { class: "permission" }, badge(kind(it), it.writes ? "accent" : "plain"), rangeText(it.range)),
          )
        : [quiet("none")];
    }),
    check(route, users, isEnabled),
  ]);
  fill(
    root,
    heading(
      "Users and roles",
      session.isRoot ? `${counted(users.length, "user")}, ${counted(roles.length, "role")}` : "You see only your own.",
    ),
    !isEnabled &&
      h(
        "div",
        { class: "notice warning" },
        "Authentication is off, so everybody may do everything. Add the user root, then run ",
        command("etcdctl auth enable"),
        ".",
      ),
    users.length > 0 &&
      card("May this user read this key?", null, h("div", { class: "body" }, question(route, users), answer)),
    h(
      "div",
      { class: "columns" },
      card("Users", null, userTable ?? empty("No users", "Add one with ", command("etcdctl user add NAME"), ".")),
      card("Roles", null, roleTable ?? empty("No roles", "Add one with ", command("etcdctl role add NAME"), ".")),
    ),
  );
}

/** @param {api.Permission} permission */
const kind = ({ reads, writes }) => (reads && writes ? "Read, write" : reads ? "Read" : "Write");

/**
 * @param {Route} route
 * @param {string} parameter The one with the position of the first row.
 * @param {string[]} names
 * @param {string[]} columns
 * @param {(name: string) => Promise<HTMLElement[]>} describe
 */
async function paged(route, parameter, names, columns, describe) {
  if (names.length === 0) return null;
  const first = route.number(parameter);
  const rows = await Promise.all(
    names.slice(first, first + PAGE_NAMES).map(async (it) => [h("strong", {}, nameText(it)), await describe(it)]),
  );
  const pages = [
    first > 0 && linkButton("Previous", route.with({ [parameter]: Math.max(0, first - PAGE_NAMES) })),
    first + PAGE_NAMES < names.length && linkButton("Next", route.with({ [parameter]: first + PAGE_NAMES })),
  ];
  return [table(columns, rows), pages.some(Boolean) && footer(pages)];
}

/**
 * @param {Route} route
 * @param {string[]} users
 */
function question(route, users) {
  const user = h(
    "select",
    {},
    users.map((it) => h("option", { value: it, selected: encode(it) === route.bytes("user") }, it)),
  );
  const key = keyInput(route.bytes("key"), { id: "search", required: true, placeholder: "/config/database" });
  return form(
    () => go(route.with({ user: encode(user.value), key: typed(key.value) })),
    field("User", user),
    field("Key", key),
    h("button", { class: "button primary" }, "Check"),
  );
}

/**
 * @param {Route} route
 * @param {string[]} users
 * @param {boolean} isEnabled
 */
async function check(route, users, isEnabled) {
  const [user, key] = [decode(route.bytes("user")), route.bytes("key")];
  if (user === "" || key === "") return null;
  if (user === null || !users.includes(user))
    return h("p", { role: "status" }, "There is no user ", keyText(route.bytes("user")), " that you may see.");
  const permissions = (await Promise.all((await api.rolesOf(user)).map(api.permissionsOf))).flat();
  /** @param {"read" | "write"} verb */
  const verdict = (verb) => {
    const reason = permissions.find((it) => it[`${verb}s`] && contains(it.range, key));
    const because = reason
      ? [", because the role ", nameText(reason.role), " covers ", ...rangeText(reason.range)]
      : [", because no role of this user covers it"];
    return h(
      "p",
      {},
      reason ? badge("Yes", "good") : badge("No", "bad"),
      " ",
      nameText(user),
      ` may ${reason ? "" : "not "}${verb} `,
      keyText(key),
      because,
    );
  };
  return h(
    "div",
    { role: "status" },
    verdict("read"),
    verdict("write"),
    !isEnabled && h("p", { class: "quiet" }, "This applies once authentication is on."),
  );
}
