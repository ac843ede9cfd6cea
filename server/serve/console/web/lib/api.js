// The calls of the console. Those below quorate/ are described in insight.proto.

import { bytes, CODE, flag, hasCode, id, list, message, number, optional, send, text } from "./wire.js";

/** @typedef {import("./bytes.js").Bytes} Bytes */
/** @typedef {import("./bytes.js").Range} Range */
/** @typedef {{prefix: Bytes, ranges: Range[]}} Scope */

/**
 * @template T
 * @param {string} path
 * @param {object} request
 * @param {import("./wire.js").Reader<T>} read
 */
const call = async (path, request, read) => read(await send(`v3/${path}`, request));

/**
 * For calls that etcd allows only to root.
 * @template T
 * @param {T} substitute
 * @returns {(error: unknown) => T | Promise<T>}
 */
const ifDenied = (substitute) => (error) => (hasCode(error, CODE.denied) ? substitute : Promise.reject(error));

/** @param {Range} range */
export const wireRange = (range) => ({ key: btoa(range.key), range_end: btoa(range.end) });

/** @param {Scope} scope */
const wireScope = (scope) => ({ prefix: btoa(scope.prefix), ranges: scope.ranges.map(wireRange) });

/** @type {import("./wire.js").Reader<Range>} */
const range = (json) => ({ key: bytes(Object(json).key), end: bytes(Object(json).range_end) });

const header = message({ member_id: id, revision: number, raft_term: number });
const stamp = message({ time_ms: number, user: text, is_expiry: flag });
const preview = message({ text: bytes, is_cut: flag, is_secret: flag });
const version = message({
  key: bytes,
  revision: number,
  version: number,
  value_bytes: optional(number),
  lease: id,
  stamp: optional(stamp),
  preview: optional(preview),
});
const revision = message({ revision: number, stamp: optional(stamp), changes: list(version), count: number });
const pair = message({
  key: bytes,
  value: bytes,
  create_revision: number,
  mod_revision: number,
  version: number,
  lease: id,
});
const pairs = message({ header, kvs: list(pair), more: flag, count: number });
/** @typedef {ReturnType<typeof version>} Version */
/** @typedef {ReturnType<typeof pair>} Pair */
/** @typedef {ReturnType<typeof stamp>} Stamp */
/** @typedef {ReturnType<typeof preview>} Preview */
/** @typedef {ReturnType<typeof revision>} Revision */

// Reads are serializable, so that the console shows what a member has even without a leader.

/**
 * @param {Range} keys
 * @param {{revision?: number, limit?: number, count_only?: boolean, keys_only?: boolean}} options
 */
export const read = (keys, options) => call("kv/range", { ...wireRange(keys), ...options, serializable: true }, pairs);

/**
 * @param {Bytes} key
 * @param {number} revision 0 means the current one.
 */
export const get = async (key, revision) => (await read({ key, end: "" }, { revision })).kvs[0] ?? null;

/** @param {object} request */
export const txn = (request) =>
  call(
    "kv/txn",
    request,
    message({
      header,
      succeeded: flag,
      responses: list(
        message({
          response_range: pairs,
          response_delete_range: message({ deleted: number }),
        }),
      ),
    }),
  );

/**
 * @param {Scope} scope
 * @param {{from: Bytes, revision: number, limit: number}} page
 */
export const listKeys = (scope, page) =>
  call(
    "quorate/list",
    { ...wireScope(scope), ...page, from: btoa(page.from), previews: true },
    message({
      header,
      entries: list(message({ key: optional(version), folder: bytes, count: number })),
      next: bytes,
      count: number,
    }),
  );

/**
 * @param {Bytes} key
 * @param {number} before
 * @param {number} limit
 */
export const history = (key, before, limit) =>
  call(
    "quorate/history",
    { key: btoa(key), before, limit },
    message({ header, versions: list(version), more: flag, compact_revision: number }),
  );

/**
 * @param {Scope} scope
 * @param {number} after
 * @param {number} limit
 */
export const changes = (scope, after, limit) =>
  call(
    "quorate/changes",
    { ...wireScope(scope), after, limit },
    message({ header, changes: list(version), count: number, is_partial: flag }),
  );

/**
 * @param {Scope} scope
 * @param {{before: number, limit: number, changes_limit: number}} page
 */
export const log = (scope, page) =>
  call(
    "quorate/log",
    { ...wireScope(scope), ...page },
    message({ header, revisions: list(revision), next: number, compact_revision: number }),
  );

/**
 * @param {Scope} scope
 * @param {Bytes} wanted
 * @param {{from: Bytes, revision: number, limit: number}} page
 */
export const find = (scope, wanted, page) =>
  call(
    "quorate/find",
    { ...wireScope(scope), ...page, from: btoa(page.from), text: btoa(wanted), ignore_case: true },
    message({ matches: list(version), next: bytes, examined: number }),
  );

/**
 * @param {Scope} scope
 * @param {number} time_ms
 */
export const revisionAt = async (scope, time_ms) =>
  (await call("quorate/revision", { ...wireScope(scope), time_ms }, message({ revision: number }))).revision;

/**
 * @param {Scope} scope
 * @param {number} limit
 */
export const queues = (scope, limit) =>
  call(
    "quorate/queues",
    { ...wireScope(scope), limit },
    message({
      queues: list(message({ name: bytes, places: list(version), count: number, TTL: optional(number) })),
      count: number,
      is_partial: flag,
    }),
  );

const lease = message({ ID: id, TTL: number, grantedTTL: number, keys: list(bytes), count: number });
/** @typedef {ReturnType<typeof lease>} Lease */

/** @param {{ID?: string, after?: string, limit?: number, keys_limit: number}} request */
export const leases = (request) =>
  call("quorate/leases", request, message({ leases: list(lease), more: flag, count: number }));

/**
 * Returns the remaining seconds, or -1 if the lease has ended.
 * @param {string} ID
 */
export const timeToLive = async (ID) => (await call("lease/timetolive", { ID }, message({ TTL: number }))).TTL;

/** @param {string} ID */
export const revoke = (ID) => call("lease/revoke", { ID }, message({}));

const size = message({ prefix: bytes, keys: number, bytes: number, history_bytes: number });
const quota = message({ prefix: bytes, limit_bytes: number, used_bytes: number, is_full: flag });

/**
 * @param {Bytes} prefix
 * @param {number} limit
 */
export const sizes = (prefix, limit) =>
  call(
    "quorate/sizes",
    { prefix: btoa(prefix), limit },
    message({ header, folders: list(size), total: size, other_bytes: number, quotas: list(quota) }),
  );

/**
 * @param {Bytes} prefix
 * @param {number} limit
 */
export const activity = (prefix, limit) =>
  call(
    "quorate/activity",
    { prefix: btoa(prefix), limit },
    message({
      busiest: list(message({ prefix: bytes, changes: number })),
      changes: number,
      lagging: list(message({ range, revisions_behind: number, queued_bytes: number })),
      lagging_count: number,
      watchers: number,
      flows: list(message({ user: text, host: text, port: number, connections: number, waiting: number })),
      slow: list(
        message({
          ended_at_ms: number,
          method: text,
          key: bytes,
          took_s: number,
          stages: text,
          code: text,
          remote: text,
        }),
      ),
    }),
  );

const details = message({
  version: text,
  commit: text,
  now_s: number,
  uptime_s: number,
  keys: number,
  compact_revision: number,
  sync_s: number,
  certificates: list(message({ port: text, file: text, expires_at_s: number, has_successor: flag })),
  backups: optional(message({ interval_s: number, age_s: optional(number) })),
  bounds_s: list(number),
  reads: list(number),
  writes: list(number),
});
const report = message({
  header,
  leader: id,
  size_bytes: number,
  quota_bytes: number,
  alarms: list(text),
  version: text,
  details: optional(details),
});
const member = message({
  ID: id,
  name: text,
  client_urls: list(text),
  is_learner: flag,
  report: optional(report),
  error: text,
  lag: number,
});
const finding = message({
  check: text,
  severity: text,
  summary: text,
  cause: text,
  evidence: text,
  next_step: text,
  caused_by: text,
});
const overviewOf = message({ members: list(member), findings: list(finding), verdict: text });
/** @typedef {ReturnType<typeof member>} Member */
/** @typedef {ReturnType<typeof finding>} Finding */

/** @param {boolean} compare_hashes */
export const overview = async (compare_hashes) =>
  overviewOf(await send("v3/quorate/overview", { compare_hashes }, compare_hashes));

/**
 * Returns what every user may know: the members, and the status of the one that answers.
 * @returns {Promise<Member[]>}
 */
export async function members() {
  const readStatus = message({
    header,
    leader: id,
    dbSize: number,
    dbSizeQuota: number,
    errors: list(text),
    version: text,
  });
  const [status, listed] = await Promise.all([
    call("maintenance/status", {}, readStatus).catch(ifDenied(readStatus({}))),
    call(
      "cluster/member/list",
      {},
      message({ members: list(message({ ID: id, name: text, clientURLs: list(text), isLearner: flag })) }),
    ),
  ]);
  const alarms = ["NOSPACE", "CORRUPT"].filter((alarm) => status.errors.some((it) => it.includes(alarm)));
  const own = {
    ...status,
    size_bytes: status.dbSize,
    quota_bytes: Math.max(status.dbSizeQuota, 0),
    alarms,
    details: null,
  };
  const sorted = listed.members.sort((one, other) => one.name.localeCompare(other.name));
  return sorted.map((it) => {
    const report = it.ID === status.header.member_id ? own : null;
    return {
      ID: it.ID,
      name: it.name,
      client_urls: it.clientURLs,
      is_learner: it.isLearner,
      report,
      error: "",
      lag: 0,
    };
  });
}

/** @param {unknown} json */
const permission = (json) => {
  const kind = text(Object(json).permType);
  return { range: range(json), reads: kind !== "WRITE", writes: kind.endsWith("WRITE") };
};

/**
 * Unlike the calls below auth/, this needs no leader.
 * @param {{user?: string, role?: string, lists_names?: boolean}} request
 */
export const access = (request) =>
  call(
    "quorate/access",
    request,
    message({
      has_authentication: flag,
      is_outdated: flag,
      roles_of_user: list(text),
      permissions: list(permission),
      users: list(text),
      roles: list(text),
    }),
  );

/**
 * @param {string} name
 * @param {string} password
 */
export const authenticate = async (name, password) =>
  (await call("auth/authenticate", { name, password }, message({ token: text }))).token;

/** @param {string} user */
export const rolesOf = async (user) => (await access({ user })).roles_of_user;

/** @typedef {{role: string, range: Range, reads: boolean, writes: boolean}} Permission */

/**
 * @param {string} role
 * @returns {Promise<Permission[]>}
 */
export async function permissionsOf(role) {
  // This role needs no permissions, and need not exist.
  if (role === "root") return [{ role, range: { key: "\0", end: "\0" }, reads: true, writes: true }];
  return (await access({ role })).permissions.map((it) => ({ role, ...it }));
}
