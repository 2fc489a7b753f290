// Links that another app opens in the Android app. Any app can send one at any moment, so a link only fills a field,
// and never replaces a view in which the owner is doing something.
import { banner, isActing, showFailure } from "../../dom.mjs";
import { t } from "../../text.mjs";

const LONGEST_LINK = 8_192, OFFERED_MS = 600_000;
// A line about a link fits on these without disturbing the owner.
const TELLING_VIEWS = ["join", "locked", "moved", "recover"];

const isIdleAt = (app, name) => app.isAt(name) && !isActing() && !document.querySelector("dialog[open]");

function kindOf(text) {
  if (text.length > LONGEST_LINK) return "unknown";
  if (/^(bitcoin|lightning):/i.test(text)) return "payment";
  if (/^assent:#j=/i.test(text)) return "invitation";
  return /^assent:#[rd]=/i.test(text) ? "inside" : "unknown";
}

// Return the key of the reason why this phone has no use for a link of that kind, or "".
function refusal({ stage, role, may }, kind) {
  if (kind === "payment") return stage === "member" && (may?.send ?? role === "node") ? "" : "link.unused.no-send";
  if (kind === "invitation") return stage === "new" ? "" : "link.unused.joined";
  return `link.unused.${kind}`;
}

export async function takeLink(app, text) {
  const kind = kindOf(text), refused = refusal(app.state, kind);
  if (refused && TELLING_VIEWS.some((name) => isIdleAt(app, name))) return showFailure({ message: t(refused) });
  if (kind === "invitation" && !refused) return fillInvitation(app, text);
  if (app.state.stage !== "member") return undefined;
  const isAtHome = isIdleAt(app, "home");
  app.incoming = { text, refused, at: Date.now(), opens: isAtHome || ["locked", "opening"].includes(document.body.dataset.view) };
  return isAtHome ? app.again() : undefined;
}

async function fillInvitation(app, text) {
  const isUntouched = isIdleAt(app, "join") && document.getElementById("link")?.value === "";
  if (isUntouched) await app.go("join", { incoming: text }, { replace: true });
}

const waitingLink = (app) => (Date.now() - app.incoming?.at < OFFERED_MS ? app.incoming : undefined);

// Return true if a payment link has arrived while the owner was doing nothing else, so that it needs no offer.
export const isPaymentDue = (app) => Boolean(waitingLink(app)?.opens && !app.incoming.refused);

export function openPayment(app, wallet, link = app.incoming) {
  app.incoming = undefined;
  return app.go("send", { wallet, to: link.text, isIncoming: true });
}

// The home view's offer of a link. `wallet` is the one that could pay, if any.
export function linkBanner(app, wallet) {
  const link = waitingLink(app);
  if (!link) return false;
  if (!link.refused && wallet) return banner("info", t("link.payment"), t("link.payment.lead"), () => openPayment(app, wallet, link));
  const dismiss = () => {
    app.incoming = undefined;
    app.again();
  };
  return banner("warn", t("link.unused"), t(link.refused || "link.unused.no-send"), dismiss);
}
