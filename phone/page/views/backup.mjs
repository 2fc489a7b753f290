// The wallet's backup: public data, the same on every device, that restores a share together with a seed.
import { button, el, notice } from "../dom.mjs";
import { t } from "../text.mjs";

export function save(file, name) {
  const made = new File([file], `${name}.assent.json`, { type: "application/json" });
  return navigator.canShare?.({ files: [made] }) ? navigator.share({ files: [made], title: made.name }) : download(made);
}

export function download(made) {
  const link = el("a", { href: URL.createObjectURL(made), download: made.name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  return Promise.resolve();
}

export async function keep(app, wallet) {
  const { file } = await app.ask({ do: "backup", wallet });
  await save(file, wallet);
}

export const backup = (app, { wallet }) => ({
  title: t("backup.title", { wallet }),
  lead: t("backup.lead"),
  back: app.back,
  body: [notice("info", t("backup.private"))],
  acts: [button(t("backup.save"), () => keep(app, wallet))],
});
