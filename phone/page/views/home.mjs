// The home view: pending requests first, then the wallets, then everything else.
import { button, card, el, icon, notice } from "../dom.mjs";
import { canRing, subscribe } from "../ringing.mjs";
import { MONEY, asker, length, names, plain, sats } from "../words.mjs";
import { resume, stands } from "./carry.mjs";
import { memberNews } from "./members.mjs";
import { balance, heard } from "./money.mjs";
import { keepCopy, needsUnlock } from "./shares.mjs";

const row = (label, value, act) =>
  el("button", { type: "button", class: "row", onclick: act }, el("span", {}, label), value && el("span", { class: "soft" }, value), icon("next"));

const ASKS = {
  request: (one) => [`${asker(one.client)} asks to pay`, sats(one.sent_sats)],
  wallet: (one) => ["A new wallet is proposed", one.wallet],
  copy: (one) => ["Keep a copy of the backup", one.wallet],
  "policy-change": (one) => [`${one.node} wants another policy`, one.wallet ?? ""],
};

export const viewOf = (one) => (one.kind === "request" ? "payment" : "proposal");

function waiting(app, one) {
  const [what, about] = ASKS[one.kind](one);
  return el("button", { type: "button", class: "ask", onclick: () => app.go(viewOf(one), { id: one.id }) },
    el("b", {}, what), el("span", { class: "much" }, about),
    one.expires_at_ms && el("span", { class: "soft" }, `${length(one.expires_at_ms - Date.now())} left`), icon("next"));
}

async function trip(app, request) {
  const one = await stands(app, request);
  return row(`Round trip to ${one.to}`, one.title ?? one.match_words, () => resume(app, request));
}

async function wallet(app, one) {
  const ready = one.stage === "complete";
  const held = ready && balance(await heard(app, one.name, 60_000));
  const to = (view) => () => app.go(view, { wallet: one.name });
  if (app.state.role === "person") {
    return card(el("h2", {}, one.name), held, el("p", { class: "soft" }, "You are asked about its payments. This phone holds no share of it."),
      el("div", { class: "rows" }, row("History", "", to("money"))));
  }
  return card(
    el("h2", {}, one.name, el("small", {}, `${one.t} of ${one.n} must approve`), one.frozen && el("span", { class: "badge bad" }, icon("snow"), "frozen")),
    held,
    !ready && notice("wait", "It is being made: not every device has a copy of its backup yet."),
    ready && el("div", { class: "pair even" }, button("Pay", to("pay")), button("Receive", to("receive"), "no")),
    ready && el("div", { class: "rows" },
      row("History", "", to("money")),
      row("Signed with this device", "", () => app.go("signed", { wallet: one.name })),
      row("Limits and grants", "", () => app.go("limits", { wallet: one.name })),
      row("What this device agrees to", "", () => app.go("policy", { wallet: one.name }))),
  );
}

// Warnings about this node's state, worded for its owner.
function troubles(app, status) {
  const { heads, policies, clocks_say: clocks } = status;
  const said = (label, request) => button(label, async () => { await app.proven(request); await app.again(); }, "no");
  const goOn = [
    el("p", {}, "If no other phone has this share, it can resume signing. Its limits then count as used up for a while."),
    said("Continue with face or finger", { do: "end-quarantine", peer: "" }),
  ];
  return [
    heads.quarantine && notice("bad", `This device's records are older than what ${heads.quarantine.seen_by} has seen, so it signs nothing.`, goOn),
    !heads.quarantine && !heads.settled && heads.waits_for > 0 && notice("wait", `This device signs once ${names(heads.waits_of)} can say that its records are the newest.`, goOn),
    clocks && notice("bad", plain(clocks)),
    policies.length === 0 && notice("bad", "No policy is active here, so this device refuses everything.", button("Give it one", () => app.go("change"), "no")),
  ];
}

// Tasks that run after every start, and the warnings to show if they fail.
function upkeep(app, members) {
  const unkept = keepCopy(app, members);
  // A gateway that refuses this phone may belong to a coordinator that joined while the phone was away.
  if (unkept) app.chores.every(60_000, "follow", () => app.phone.act("follow"));
  const unrung = app.chores.every(3_600_000, "ring", () => subscribe(app.phone));
  return document.querySelector("#line.up") && [
    unkept && notice("wait", `The sealed copy of this phone may be old: ${plain(unkept)}`),
    unrung && notice("wait", `This phone is not told when something waits: ${plain(unrung)}`),
  ];
}

export async function home(app) {
  const [status, { pending }, members] = await Promise.all(["status", "pending", "members"].map((verb) => app.ask({ do: verb })));
  const count = pending.length + members.changes.filter((one) => one.needs_answer).length + Number(needsUnlock(members));
  const open = status.policy_changes?.filter((one) => one.can?.length && !pending.some((known) => known.id === one.id)) ?? [];
  const hidden = status.heads?.peers.filter((one) => one.hidden || one.heard_s === null) ?? [];
  const underWay = (await app.ask({ do: "open" })).open.filter((one) => !pending.some((known) => known.id === one.id));
  const ring = async () => { await Notification.requestPermission(); app.chores.reset(); await app.again(); };
  return {
    title: count ? (count > 1 ? `${count} things wait for you` : "This waits for you") : "Nothing waits for you",
    body: [
      pending.length > 0 && el("div", { class: "asks" }, pending.map((one) => waiting(app, one))),
      memberNews(app, members),
      underWay.length > 0 && el("div", { class: "rows card" }, underWay.map((one) => row("Under way", sats(one.sent_sats), () => app.go("payment", { id: one.id })))),
      app.state.trips?.length > 0 && el("div", { class: "rows card" }, await Promise.all(app.state.trips.map((id) => trip(app, id)))),
      status.heads && troubles(app, status),
      upkeep(app, members),
      Object.keys(status.unread ?? {}).length > 0 && notice("bad", "A request cannot be read here. Approve nothing that this phone does not show."),
      status.trouble && notice("wait", status.trouble),
      app.newer && card(el("h2", {}, "A new release of this app"), el("code", { class: "hash" }, app.newer.hash.match(/.{8}/g).join(" ")),
        el("p", { class: "soft" }, "Compare it with what the makers publish. Nothing changes before you take it."),
        button("Take it", () => app.newer.take(), "quiet")),
      await Promise.all(status.wallets.map((one) => wallet(app, one))),
      open.length > 0 && el("div", { class: "asks" }, open.map((one) => waiting(app, one))),
      el("div", { class: "rows card" },
        canRing() && row("Tell me when something waits", "", ring),
        row("Devices", status.heads && (hidden.length ? `${hidden.length} not heard` : "all heard"), () => app.go("devices")),
        row("Members", "", () => app.go("members")),
        status.heads && row("Freeze and recover", status.wallets.some((one) => one.drill_due) && "a drill is due", () => app.go("safety")),
        row("Lock now", "", () => app.lock())),
      el("p", { class: "foot" }, `${status.name} on ${status.network}: ${MONEY[status.network]}`),
    ],
  };
}
home.live = true;
