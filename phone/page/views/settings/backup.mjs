// The wallet's backup: public data, the same on every device, that restores a share together with a seed.
import { banner, button, notice } from "../../dom.mjs";
import { download, offer } from "../../system.mjs";
import { t } from "../../text.mjs";
import { onComputer } from "../technical.mjs";

export const save = (file, name) => offer(new File([file], `${name}.assent.json`, { type: "application/json" }));

export async function saveSheet(app, wallet) {
  const { sheet } = await app.phone.act("sheet", { wallet });
  const made = new File([sheet], `${wallet}.html`, { type: "text/html" });
  // Drawing the codes can take longer than a browser allows between a tap and sharing.
  await offer(made).catch((error) => (error.name === "NotAllowedError" ? download(made) : Promise.reject(error)));
  noteSaved(wallet);
}

// No earlier backup serves a newcomer's seed phrase, and its shares arrive without a screen of their own.
// Only such a phone has this list, of the wallets whose backup it has saved.
export const remindOfSheets = () => { localStorage.sheets = ""; };

function noteSaved(wallet) {
  if ("sheets" in localStorage) localStorage.sheets += ` ${wallet}`;
}

export const sheetBanner = (app, { name, stage }) => stage === "complete" && localStorage.sheets?.split(" ").includes(name) === false &&
  banner("warn", t("backup.due", { wallet: name }), t("backup.due.lead"), () => app.go("backup", { wallet: name }));

export async function keep(app, wallet) {
  const { file } = await app.ask({ do: "backup", wallet });
  await save(file, wallet);
  noteSaved(wallet);
}

export const backup = (app, { wallet }) => ({
  title: t("backup.title", { wallet }),
  lead: t("backup.lead"),
  back: app.back,
  body: [notice("info", t("backup.private")), app.state.desk && onComputer([t("backup.sheet.command", { wallet })])],
  acts: [
    !app.state.desk && button(t("backup.sheet"), () => saveSheet(app, wallet)),
    button(t("backup.save"), () => keep(app, wallet), app.state.desk ? undefined : "no"),
  ],
});
