// Who uses the console. The server decides what is allowed; the rights here only choose what to ask for.

import * as api from "./api.js";
import { contains } from "./bytes.js";
import { connectWith } from "./command.js";
import { CallError, message, send, text } from "./wire.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */

export class Session {
  /**
   * @param {string} user Empty without authentication, or if the name is not known.
   * @param {api.Permission[] | null} permissions `null` means all.
   */
  constructor(user, permissions) {
    this.user = user;
    this.permissions = permissions;
  }

  get isRoot() {
    return this.permissions === null;
  }

  /**
   * Returns the keys with a prefix that this user may read.
   * @param {Bytes} prefix
   * @returns {api.Scope}
   */
  scope(prefix) {
    if (this.permissions === null) return { prefix, ranges: [] };
    const ranges = this.permissions.filter((it) => it.reads).map((it) => it.range);
    // No ranges would mean all keys, so this is one that is empty.
    return { prefix, ranges: ranges.length ? ranges : [{ key: "b", end: "a" }] };
  }

  /** @param {Bytes} key */
  mayWrite(key) {
    return this.permissions?.some((it) => it.writes && contains(it.range, key)) ?? true;
  }

  /** @param {Bytes} key */
  mayRead(key) {
    return this.permissions?.some((it) => it.reads && contains(it.range, key)) ?? true;
  }

  get mayWriteAny() {
    return this.permissions?.some((it) => it.writes) ?? true;
  }
}

/** Takes the token of `quorate console` out of the address, so that the address can be shared. */
export function takeAccessToken() {
  const [, token] = /^#token=([\w-]+)$/.exec(location.hash) ?? [];
  if (!token) return;
  localStorage.setItem("access", token);
  history.replaceState(null, "", "#/overview");
}

/**
 * Fails with an error that needs a login if there is no user.
 * @param {{has_authentication: boolean, is_outdated: boolean}} access
 */
export async function openSession(access) {
  const flags = await flagsOfConsole();
  connectWith(flags?.variables ?? "");
  if (!access.has_authentication) return new Session("", null);
  const user = sessionStorage.getItem("user") ?? flags?.user;
  if (!user) {
    // Without a leader, the member could not confirm its refusal.
    if (access.is_outdated && !localStorage.getItem("access")) throw new CallError(0, "user name is empty");
    // This succeeds if `quorate console` has a token without a name.
    await api.members();
    return new Session("", null);
  }
  const roles = await api.rolesOf(user).catch((error) => {
    // The name in a certificate need not be that of a user.
    throw String(error).includes("user name not found") ? new CallError(0, "user name is empty") : error;
  });
  if (roles.includes("root")) return new Session(user, null);
  return new Session(user, (await Promise.all(roles.map(api.permissionsOf))).flat());
}

async function flagsOfConsole() {
  if (!localStorage.getItem("access")) return null;
  try {
    return message({ user: text, variables: text })(await send("session"));
  } catch (error) {
    // Now a member has this port.
    if (error instanceof CallError) return null;
    throw error;
  }
}

/**
 * The token lasts as long as the tab. The password is not kept.
 * @param {string} user
 * @param {string} password
 */
export async function logIn(user, password) {
  sessionStorage.removeItem("login");
  sessionStorage.setItem("login", await api.authenticate(user, password));
  sessionStorage.setItem("user", user);
}

export function logOut() {
  sessionStorage.removeItem("login");
  sessionStorage.removeItem("user");
}

export const isLoggedIn = () => sessionStorage.getItem("login") !== null;
