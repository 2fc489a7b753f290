// Asks for the device's passphrase, for one action. Only the proof that it was right leaves the dialog.
import { button, el, field } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { t } from "../text.mjs";
import { length } from "../words.mjs";

function reworded({ code, facts, message }) {
  const wait = facts?.wait_s < 60 ? t("desk.seconds", { count: facts.wait_s }) : length((facts?.wait_s ?? 0) * 1000);
  return new Failure(code === "passphrase-paused" ? t("desk.passphrase.paused", { wait }) : message, { code, field: "passphrase" });
}

// `title` names the action, and `shownMs` is a date on the page that the passphrase also confirms.
export function askPassphrase(app, title, shownMs) {
  return new Promise((resolve, reject) => {
    const confirm = button(t("desk.passphrase.confirm"), async () => {
      const input = dialog.querySelector("input"), passphrase = input.value;
      input.value = "";
      if (!passphrase) throw new Failure(t("desk.passphrase.empty"), { field: "passphrase" });
      const { secret } = await app.phone.act("prove", { passphrase, shown_ms: shownMs }).catch((error) => { throw reworded(error); });
      if (dialog.open) resolve(secret);
      dialog.close();
    }, "key");
    const onkeydown = ({ key }) => key === "Enter" && confirm.click();
    const dialog = el("dialog", { "aria-labelledby": "passphrase-title" },
      el("h2", { id: "passphrase-title" }, title),
      field("passphrase", t("desk.passphrase.label", { name: app.state.name }), t(app.condition.line === "locked" ? "desk.passphrase.hint.unlock" : "desk.passphrase.hint"), { type: "password", onkeydown }),
      el("div", { class: "pair even" }, button(t("do.cancel"), () => dialog.close(), "no"), confirm));
    dialog.addEventListener("close", () => {
      dialog.remove();
      reject(new Failure(t("desk.passphrase.cancelled"), { code: "not-confirmed" }));
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}
