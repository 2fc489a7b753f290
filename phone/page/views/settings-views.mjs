// The views behind Settings, by name.
import { backup } from "./backup.mjs";
import { bring, carried, codes, whither } from "./carry.mjs";
import { devices } from "./devices.mjs";
import { newGrant, reviewGrant } from "./grants.mjs";
import { editLimits, limits, reviewAmounts } from "./limits.mjs";
import { members, suspend } from "./members.mjs";
import { membership } from "./membership.mjs";
import { checkPayee, newPayee } from "./new-payee.mjs";
import { rulesAndPayees } from "./node-rules.mjs";
import { change, policy, reviewRules } from "./policy.mjs";
import { proposal } from "./proposal.mjs";
import { checkRemoval, removePayee } from "./remove-payee.mjs";
import { restored } from "./restored.mjs";
import { frozen, safety } from "./safety.mjs";
import { shares } from "./shares.mjs";
import { signed } from "./signed.mjs";

export const SETTINGS_VIEWS = {
  backup, bring, carried, change, codes, devices, frozen, limits, members, membership, policy, proposal, restored, safety, shares, signed, suspend, whither,
  "edit-limits": editLimits, "new-grant": newGrant, "review-grant": reviewGrant, "review-rules": reviewRules, "rules-and-payees": rulesAndPayees,
  "check-payee": checkPayee, "new-payee": newPayee, "check-removal": checkRemoval, "remove-payee": removePayee, "review-amounts": reviewAmounts,
};
