// The views behind Settings, by name.
import { backup } from "./backup.mjs";
import { bring, carried, codes, whither } from "./carry.mjs";
import { devices } from "./devices.mjs";
import { limits } from "./limits.mjs";
import { members, membership, suspend } from "./members.mjs";
import { change, policy } from "./policy.mjs";
import { proposal } from "./proposal.mjs";
import { frozen, safety } from "./safety.mjs";
import { shares } from "./shares.mjs";
import { signed } from "./signed.mjs";

export const SETTINGS_VIEWS = {
  backup, bring, carried, change, codes, devices, frozen, limits, members, membership, policy, proposal, safety, shares, signed, suspend, whither,
};
