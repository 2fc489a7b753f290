// The everyday views, by name. The phone and the dashboard share them.
import { alarm } from "./alarm.mjs";
import { approval, number, overrule } from "./approval.mjs";
import { channels } from "./channels.mjs";
import { history } from "./history.mjs";
import { home } from "./home.mjs";
import { channelPayment, invoice, newInvoice, noChannel, paidSource, payInvoice } from "./invoices.mjs";
import { payment } from "./payment.mjs";
import { proof } from "./proof.mjs";
import { receive, request } from "./receive.mjs";
import { bump, cancel } from "./replace.mjs";
import { overruleDraft, review } from "./review.mjs";
import { send } from "./send.mjs";
import { settings, update } from "./settings.mjs";

export const WALLET_VIEWS = {
  alarm, approval, bump, cancel, channels, history, home, invoice, number, overrule, payment, proof, receive, request, review, send, settings, update,
  "channel-payment": channelPayment, "new-invoice": newInvoice, "no-channel": noChannel, "overrule-draft": overruleDraft,
  "paid-source": paidSource, "pay-invoice": payInvoice,
};
