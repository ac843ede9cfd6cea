// The login. Afterwards the view in the address is shown.

import { fill, h } from "../lib/dom.js";
import { logIn } from "../lib/session.js";
import { explain, field, form, nameText } from "../lib/ui.js";

/**
 * @param {boolean} hasEnded Whether there was a login before.
 * @param {() => unknown} done
 */
export function login(hasEnded, done) {
  const user = h("input", { autocomplete: "username", required: true, autofocus: true });
  const password = h("input", { type: "password", autocomplete: "current-password" });
  const notice = h("div", { role: "alert" });
  /** @param {unknown} error */
  const refuse = (error) => {
    const isWrong = String(error).includes("authentication failed");
    fill(
      notice,
      h(
        "div",
        { class: "notice warning" },
        isWrong ? "The name or the password is wrong." : nameText(explain(error).join(": ")),
      ),
    );
    password.select();
  };
  const submit = () => logIn(user.value, password.value).then(done, refuse);
  const isPlain =
    !isSecureContext &&
    h("div", { class: "notice warning" }, "This page has no TLS, so others in the network can read the password.");
  return h(
    "div",
    { class: "card login" },
    h("h1", {}, "Log in"),
    h(
      "p",
      { class: "quiet" },
      hasEnded
        ? "Your login has expired, or users or roles have changed."
        : "The console has the permissions of your user.",
    ),
    isPlain,
    form(
      submit,
      field("User", user),
      field("Password", password),
      notice,
      h("button", { class: "button primary" }, "Log in"),
    ),
  );
}
