// The Secrets of Kubernetes are shown only after a click.

import { fill, h } from "../lib/dom.js";
import { button, empty } from "../lib/ui.js";

/** @typedef {import("../lib/bytes.js").Bytes} Bytes */

/**
 * The same rule as in the server's `browse/secret.rs`.
 * @param {Bytes} key
 * @param {Bytes} value
 */
export const isSecret = (key, value) =>
  key.startsWith("/registry/secrets/") ||
  value.startsWith("k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret") ||
  /kind[\\"': \t\r\n]*Secret(?![a-zA-Z\d])/.test(value);

/**
 * @param {Bytes} key
 * @param {(Bytes | null)[]} values
 * @param {() => import("../lib/dom.js").Leaf[]} render Shows these values.
 */
export function masked(key, values, render) {
  if (!values.some((it) => it !== null && isSecret(key, it))) return render();
  const place = h("div");
  fill(
    place,
    empty(
      "A Secret of Kubernetes",
      button("Show the Secret", () => fill(place, render())),
    ),
  );
  return [place];
}
