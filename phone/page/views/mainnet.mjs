// The warning that the owner acknowledges before this phone joins a wallet on mainnet.
import { button, card, field, notice } from "../dom.mjs";

export function mainnet(app, { warning, sentence }, then) {
  const form = field("acknowledgement", `To go on, type “${sentence}”`, "This phone asks only once.");
  const acknowledge = async () => {
    await app.phone.act("acknowledge", { typed: form.querySelector("input").value });
    await then();
  };
  return {
    name: "mainnet",
    title: "This wallet is for real money",
    body: [notice("bad", warning), card(form)],
    acts: [button("Continue", acknowledge)],
  };
}
