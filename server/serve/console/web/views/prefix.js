// Deletes all keys with a prefix.

import * as api from "../lib/api.js";
import { withPrefix } from "../lib/bytes.js";
import { Dialog, reporting, toast } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { counted } from "../lib/format.js";
import { address } from "../lib/route.js";
import { keyText } from "../lib/ui.js";
import { revertPrefix } from "./review.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */
/** @typedef {import("../lib/session.js").Session} Session */

/**
 * @param {Session} session
 * @param {Bytes} prefix
 */
export async function deletePrefix(session, prefix) {
  const keys = withPrefix(prefix);
  const question = h("p");
  const dialog = new Dialog(
    "Delete the prefix",
    "",
    "danger",
    question,
    h("p", { class: "quiet" }, "You can undo this until the history is compacted."),
  );
  const count = async () => {
    const { count, header } = await api.read(keys, { count_only: true });
    question.replaceChildren(
      h("strong", {}, counted(count, "key")),
      count === 1 ? " begins with " : " begin with ",
      keyText(prefix),
    );
    dialog.submit.textContent = `Delete ${counted(count, "key")}`;
    return header.revision;
  };
  /** @type {object[]} */
  let compare = [{ ...api.wireRange(keys), target: "MOD", result: "LESS", mod_revision: (await count()) + 1 }];
  /** @param {string} reason */
  const askAgain = async (reason) => {
    await count();
    compare = [];
    dialog.submit.textContent = "Delete anyway";
    dialog.say(
      reason,
      "Nothing was deleted. The count above is new. Deleting anyway includes keys that are written meanwhile.",
    );
  };
  dialog.open(async () => {
    const tooMany = (/** @type {unknown} */ error) =>
      String(error).includes("too many keys") ? null : Promise.reject(error);
    const result = await api.txn({ compare, success: [{ request_delete_range: api.wireRange(keys) }] }).catch(tooMany);
    if (!result?.succeeded)
      return askAgain(
        result
          ? "Conflict: keys were written since they were counted"
          : "These are too many keys to check for conflicts",
      );
    const deleted = result.responses[0]?.response_delete_range.deleted ?? 0;
    const undo = reporting(() => revertPrefix(session, prefix, result.header.revision - 1, true));
    dialog.finish(address("keys", { prefix }));
    toast(`Deleted ${counted(deleted, "key")} at revision ${result.header.revision}.`, deleted > 0 ? undo : undefined);
  });
}
