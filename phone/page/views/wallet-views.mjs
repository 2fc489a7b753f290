// The everyday views, by name. The phone and the dashboard share them.
import { alarm } from "./requests/alarm.mjs";
import { approval, number, overrule } from "./requests/approval.mjs";
import { channels } from "./wallet/channels.mjs";
import { history } from "./wallet/history.mjs";
import { home } from "./wallet/home.mjs";
import { channelPayment, invoice, newInvoice, noChannel, paidSource, payInvoice } from "./wallet/invoices.mjs";
import { payment } from "./wallet/payment.mjs";
import { proof } from "./requests/proof.mjs";
import { receive, request } from "./wallet/receive.mjs";
import { bump, cancel } from "./wallet/replace.mjs";
import { overruleDraft, review } from "./wallet/review.mjs";
import { send } from "./wallet/send.mjs";
import { settings, update } from "./settings/settings.mjs";

export const WALLET_VIEWS = {
  alarm, approval, bump, cancel, channels, history, home, invoice, number, overrule, payment, proof, receive, request, review, send, settings, update,
  "channel-payment": channelPayment, "new-invoice": newInvoice, "no-channel": noChannel, "overrule-draft": overruleDraft,
  "paid-source": paidSource, "pay-invoice": payInvoice,
};
