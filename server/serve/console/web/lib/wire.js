// The JSON of the gateway: bytes are in Base64, large numbers are strings, and defaults are left out.
// Readers turn it into complete values, and give them their types.

/**
 * @template T
 * @typedef {(json: unknown) => T} Reader
 */

/** @type {Reader<number>} */
export const number = (json) => Number(json ?? 0);

/** @type {Reader<string>} */
export const text = (json) => String(json ?? "");

/** @type {Reader<boolean>} */
export const flag = (json) => json === true;

/** @type {Reader<import("./bytes.js").Bytes>} */
export const bytes = (json) => atob(text(json));

/**
 * IDs do not fit into numbers, so they stay decimal strings. Empty means none.
 * @type {Reader<string>}
 */
export const id = (json) => (json === "0" ? "" : text(json));

/**
 * @template T
 * @param {Reader<T>} item
 * @returns {Reader<T[]>}
 */
export const list = (item) => (json) => (Array.isArray(json) ? json.map((it) => item(it)) : []);

/**
 * @template T
 * @param {Reader<T>} value
 * @returns {Reader<T | null>}
 */
export const optional = (value) => (json) => (json === undefined || json === null ? null : value(json));

/**
 * @template {Record<string, Reader<unknown>>} Fields
 * @param {Fields} fields
 * @returns {Reader<{[Name in keyof Fields]: ReturnType<Fields[Name]>}>}
 */
export const message = (fields) => (json) => {
  const read = Object.entries(fields).map(([name, field]) => [name, field(Object(json)[name])]);
  return Object.fromEntries(read);
};

/** gRPC's codes. */
export const CODE = { deadline: 4, denied: 7, outOfRange: 11, unimplemented: 12, unavailable: 14 };

/** Time limit of a call, in milliseconds. Hashes may take a minute. */
const TIMEOUT_MS = 15_000;
const LONG_TIMEOUT_MS = 90_000;

export class CallError extends Error {
  /**
   * @param {number} code
   * @param {string} reason
   */
  constructor(code, reason) {
    super(reason.replace(/^etcdserver: (mvcc: )?/, ""));
    this.code = code;
  }

  get needsLogin() {
    return /^(user name is empty|invalid auth token|revision of auth store is old)/.test(this.message);
  }
}

/**
 * @param {unknown} error
 * @param {number} code
 */
export const hasCode = (error, code) => error instanceof CallError && error.code === code;

/**
 * @param {string} path Relative to the root of the port.
 * @param {object} [body] Without one, the request is a GET.
 * @param {boolean} [isLong]
 * @returns {Promise<unknown>}
 */
export async function send(path, body, isLong) {
  const headers = new Headers({ "content-type": "application/json" });
  const login = sessionStorage.getItem("login");
  const access = localStorage.getItem("access");
  if (login) headers.set("authorization", login);
  if (access) headers.set("x-console-token", access);
  const signal = AbortSignal.timeout(isLong ? LONG_TIMEOUT_MS : TIMEOUT_MS);
  const silent = () => Promise.reject(new CallError(CODE.unavailable, "the server does not answer"));
  const options = { method: body ? "POST" : "GET", headers, body: JSON.stringify(body), signal };
  const response = await fetch(`../${path}`, options).catch(silent);
  const content = await response.text().catch(silent);
  if (!response.headers.get("content-type")?.includes("json")) {
    const isStarting = response.status === 404 || response.status >= 500;
    throw new CallError(isStarting ? CODE.unavailable : 0, content.trim() || response.statusText);
  }
  const json = JSON.parse(content);
  if (!response.ok) throw new CallError(number(json.code), text(json.message));
  return json;
}
