// The status of the other devices, from their own signed messages.
import { button, card, el, facts, notice } from "../dom.mjs";
import { length, names } from "../words.mjs";

const heard = (one) => (one.heard_s === null ? "not heard since this start" : one.heard_s < 60 ? "heard just now" : `heard ${length(one.heard_s * 1000)} ago`);

const DOUBTS = {
  rollback: "its records are an older copy",
  "rollback-unproven": "not yet sure that its records are the newest",
  "peer-hidden": "off, cut off, or kept from this device",
};

function device(app, one) {
  return card(
    el("h2", {}, one.name),
    facts([
      ["", one.hidden ? "not heard: it is off, cut off, or kept from this device" : heard(one)],
      ["Frozen", one.frozen?.length > 0 && names(one.frozen)],
      ["Its clock", Math.abs(one.clock_off_ms ?? 0) > 60_000 && `${length(Math.abs(one.clock_off_ms))} ${one.clock_off_ms > 0 ? "ahead" : "behind"}`],
    ]),
    one.doubt && notice("bad", DOUBTS[one.doubt] ?? one.doubt),
    one.doubt && one.doubt !== "rollback-unproven" && one.doubt !== "peer-hidden" && button("Its owner has dealt with that", async () => {
      await app.proven({ do: "end-quarantine", peer: one.name });
      await app.again();
    }, "quiet"),
  );
}

export async function devices(app) {
  const status = await app.ask({ do: "status" });
  return {
    title: "Devices",
    lead: `This one is ${status.name}.`,
    back: app.back,
    body: [
      status.heads?.peers.map((one) => device(app, one)),
      card(facts([["First device", app.state.door], ["Release", el("code", {}, app.state.release.match(/.{8}/g).join(" "))]]),
        button("The first device has moved", () => app.go("moved"), "quiet")),
    ],
  };
}
devices.live = true;
