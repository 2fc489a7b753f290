// The views behind Settings, by name.
import { backup } from "./settings/backup.mjs";
import { bring, carried, codes, whither } from "./requests/carry.mjs";
import { devices } from "./settings/devices.mjs";
import { newGrant, reviewGrant } from "./rules/grants.mjs";
import { editLimits, limits, reviewAmounts } from "./rules/limits.mjs";
import { members, suspend } from "./settings/members.mjs";
import { membership } from "./settings/membership.mjs";
import { checkPayee, newPayee } from "./rules/new-payee.mjs";
import { rulesAndPayees } from "./rules/node-rules.mjs";
import { change, policy, reviewRules } from "./rules/policy.mjs";
import { proposal } from "./rules/proposal.mjs";
import { checkRemoval, removePayee } from "./rules/remove-payee.mjs";
import { restored } from "./joining/restored.mjs";
import { frozen, safety } from "./settings/safety.mjs";
import { shares } from "./settings/shares.mjs";
import { signed } from "./wallet/signed.mjs";

export const SETTINGS_VIEWS = {
  backup, bring, carried, change, codes, devices, frozen, limits, members, membership, policy, proposal, restored, safety, shares, signed, suspend, whither,
  "edit-limits": editLimits, "new-grant": newGrant, "review-grant": reviewGrant, "review-rules": reviewRules, "rules-and-payees": rulesAndPayees,
  "check-payee": checkPayee, "new-payee": newPayee, "check-removal": checkRemoval, "remove-payee": removePayee, "review-amounts": reviewAmounts,
};
