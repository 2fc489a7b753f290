// The node reads its journal again once its owner has shown a face or finger; its share comes out for a yes only.
import { button, el, show } from "../dom.mjs";
import { unlock } from "../passkey.mjs";

const opening = () => show({
  name: "opening", title: "Opening…", lead: "This phone reads what it remembers, and calls the others.",
  body: [el("progress", { "aria-label": "Opening" })],
});

// `opens` where the worker was just begun; after a lock it has ended, and begins anew.
export async function locked(app, { opens }) {
  const open = async () => {
    const secret = await unlock(app.state.passkey);
    opening();
    try {
      if (!opens) await app.begun();
      await app.phone.act("live", { secret });
    } catch (error) {
      await app.go("locked", { opens: true }, { replace: true });
      throw error;
    }
    await app.go(location.hash.startsWith("#d=") ? "moved" : "home", {}, { replace: true });
  };
  if (opens) {
    const { needs_secret: needs } = await app.phone.act("live");
    if (!needs) {
      await app.home();
      return undefined;
    }
  }
  return {
    title: `${app.state.name} is locked`,
    lead: "Its share is safe, and signs nothing meanwhile. What waits for you is shown once you have opened it.",
    acts: [button("Open with face or finger", open)],
  };
}
