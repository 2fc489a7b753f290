// The wallet's backup: public data, the same on every device, that restores a share together with a seed.
import { button, el, notice } from "../dom.mjs";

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

export async function backup(app, { wallet }) {
  return {
    title: `The backup of “${wallet}”`,
    lead: "With the seed phrase it brings the share back, even if the first device is gone too.",
    back: app.back,
    body: [notice("wait", "Keep it outside of all devices. It is not secret, but anyone who has it sees every payment.")],
    acts: [button("Save a copy", async () => { await keep(app, wallet); })],
  };
}
