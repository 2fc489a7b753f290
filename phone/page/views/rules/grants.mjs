// This device's grants: their list, and on a phone the form and the review of a new one. Python reads the terms.
import { hideable, money } from "../../amounts.mjs";
import { address, button, card, choice, el, facts, field, notice, typed } from "../../dom.mjs";
import { scan } from "../../scan.mjs";
import { locale, t } from "../../text.mjs";
import { grouped, moment, quoted, sentence, short } from "../../words.mjs";
import { clock } from "../settings/clock.mjs";
import { awaitedRoles } from "../requests/reasons.mjs";
import { typedAmount, unitChoice } from "../wallet/send.mjs";

const lastDay = (untilMs) => t("grant.utc", { day: new Date(untilMs - 1).toLocaleDateString(locale, { dateStyle: "long", timeZone: "UTC" }) });

// A grant that limits only the sum has 2^31 - 1 payments, of which a device may have a part.
const hasCount = (count) => count < 10_000_000;

const allowed = (sats, count, shown = money) => (hasCount(count) ? t("grant.allowed", { amount: shown(sats), count }) : shown(sats));

function endRow({ expired, until_ms: untilMs }) {
  const isDay = untilMs % 86_400_000 === 0;
  return [t(isDay ? "grant.until" : "grant.ends"), expired ? t("grant.over") : (isDay ? lastDay : moment)(untilMs)];
}

const terms = (grant, shown, ...more) => [
  address(grant.to ?? `script:${grant.script}`),
  facts([
    [t("grant.wallet"), grant.wallet],
    [t("grant.sum"), shown(grant.sum_sats)],
    [t("grant.fees"), grant.fees_sats ? t("grant.fees.added", { amount: shown(grant.fees_sats) }) : t("grant.fees.included")],
    [t("grant.payments"), hasCount(grant.payments) ? grouped(grant.payments) : t("grant.payments.any")],
    endRow(grant),
    [t("grant.signer"), grant.must_sign ? quoted(grant.must_sign) : t("grant.signer.any")],
    grant.here?.sum_sats < grant.sum_sats && [t("limits.part"), allowed(grant.here.sum_sats, grant.here.payments, shown)],
    ...more,
  ]),
];

const grantCard = (app, grant) => card(
  el("p", {}, el("b", {}, t("grant.name", { id: short(grant.id) }))),
  terms(grant, hideable, grant.here && !grant.expired && [t("grant.left"), allowed(grant.here.left_sats, grant.here.left_payments, hideable)]),
  button(t("grant.end"), async () => { await app.ask({ do: "end-grant", id: grant.id }); await app.again(); }, "no"));

export const grantList = (app, wallet, grants) => (grants.length > 0 || app.has("new-grant")) && [
  el("h2", {}, t("grant.list")),
  grants.length > 0 && el("p", { class: "soft" }, t("grant.list.text")),
  grants.map((grant) => grantCard(app, grant)),
  app.has("new-grant") && button(t("grant.add"), () => app.go("new-grant", { wallet }), "no"),
];

// What is left of the grant that a request fits. An approval counts against it only with a confirmed clock.
export async function grantNote(app, request) {
  const cause = request.asked_because?.find(({ grant }) => grant);
  if (!cause) return undefined;
  const lacksTime = cause.why === "grant-clock" && !(await app.ask({ do: "status" })).date_to_confirm_ms;
  return [
    el("p", { class: "lead" }, t("grant.left.before", { left: allowed(cause.left_sats, cause.left_payments) }), " ", awaitedRoles(request)),
    lacksTime && await clock(app, t("grant.clock")),
  ];
}

export async function newGrant(app, form) {
  const { wallet } = form, { roles } = await app.ask({ do: "grant-roles", wallet });
  const review = async () => {
    const texts = { wallet, ...Object.fromEntries(["to", "amount", "unit", "payments", "until", "must_sign"].map((id) => [id, typed(id)])) };
    const draft = await app.ask({ do: "draft-grant", ...texts, amount: typedAmount() });
    await app.go("review-grant", { draft, texts }, { replace: true });
  };
  const scanned = async () => { document.getElementById("to").value = (await scan()) || typed("to"); };
  const signers = [["", t("grant.signer.any")], ...roles.map((role) => [role, role])];
  return {
    title: t("grant.add"),
    lead: t("grant.add.lead"),
    back: app.back,
    body: [
      card(field("to", t("grant.to"), t("grant.to.hint"), { value: form.to }, button(t("send.scan"), scanned, "quiet small"))),
      card(
        field("amount", t("grant.sum"), t("grant.sum.hint"), { inputmode: "decimal", value: form.amount }, unitChoice(form.unit)),
        field("payments", t("grant.payments"), "", { inputmode: "numeric", value: form.payments }),
        field("until", t("grant.until"), "", { type: "date", value: form.until }),
        choice("must_sign", t("grant.signer"), signers, form.must_sign ?? app.state.first_device)),
    ],
    acts: [button(t("do.continue"), review)],
  };
}

export function reviewGrant(app, { draft, texts }) {
  const confirm = async () => { await app.proven({ do: "confirm-grant", id: draft.id }); app.back(); };
  return {
    title: t("grant.review"),
    back: () => app.go("new-grant", texts, { replace: true }),
    body: [
      card(terms(draft, money)),
      draft.is_additional && notice("warn", t("grant.additional")),
      draft.demands.length > 0 && notice("wait", draft.demands.map((line) => el("p", {}, sentence(`${line}.`)))),
      notice("info", t("grant.review.text")),
    ],
    acts: [button(t("grant.confirm"), confirm, "yes key")],
  };
}
