// The limits that a restored phone got from its backup, which may be older than those that its owner last set.
import { banner, button, el, notice, row, rows } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment, quoted } from "../../words.mjs";
import { isSet, tierCard } from "../rules/limits.mjs";

// The policies that the owner set and this phone lacks, which its own signed holds prove.
const missedPolicies = (status) => status.heads?.restored?.filter(({ kind }) => kind === "policy") ?? [];

export function restoredBanner(app, status) {
  const open = () => app.go("restored");
  if (missedPolicies(status).length > 0) return banner("bad", t("restored.outdated"), t("restored.title"), open);
  return Boolean(app.state.restored_policy) && banner("warn", t("restored.title"), t("restored.banner"), open);
}

// Every budget of a restored phone counts as used up, which says nothing about its limits.
const withoutUsage = (tier) => ({ ...tier, limits: tier.limits.map((limit) => ({ ...limit, usage: [] })) });

async function walletLimits(app, wallet, isOnly) {
  const found = await app.ask({ do: "limits", wallet });
  const isEditable = !found.receive_only && found.tiers.some((tier) => tier.limits.some((limit) => limit.field));
  return [
    !isOnly && el("h2", {}, t("restored.wallet", { wallet: quoted(wallet) })),
    found.receive_only ? notice("info", t("limits.receive-only", { wallet })) : found.tiers.filter(isSet).map((tier) => tierCard(app, found, withoutUsage(tier))),
    isEditable && button(t("limits.edit"), () => app.go("edit-limits", { wallet }), "no"),
    rows(row(t("limits.advanced"), t("limits.advanced.value"), () => app.go("policy", { wallet }))),
  ];
}

export async function restored(app) {
  const status = await app.ask({ do: "status" }), changed = app.state.restored_policy?.changed_ms;
  const wallets = status.wallets.map(({ name }) => name).filter((name) => status.policies.some((one) => [name, null].includes(one.wallet)));
  const missed = Math.max(...missedPolicies(status).map((one) => one.signed_ms));
  const confirm = async () => {
    await app.phone.act("confirm-policy", { secret: await app.passkey() });
    await app.known();
    await app.home();
  };
  return {
    title: t("restored.title"),
    lead: changed ? t("restored.lead", { date: moment(changed) }) : t("restored.lead.undated"),
    body: [
      missed >= 0 && notice("bad", el("b", {}, t("restored.outdated")), el("p", {}, missed > 0 && [t("restored.outdated.date", { date: moment(missed) }), " "], t("restored.outdated.text"))),
      await Promise.all(wallets.map((wallet) => walletLimits(app, wallet, wallets.length === 1))),
    ],
    acts: [button(t("restored.confirm"), confirm, "yes key"), button(t("restored.later"), app.home, "quiet")],
  };
}
restored.live = true;
