// The sections for the views behind Settings.
import carrying from "./carrying.mjs";
import devices from "./devices.mjs";
import grants from "./grants.mjs";
import inbox from "./inbox.mjs";
import members from "./members.mjs";
import rules from "./rules.mjs";

export default { ...carrying, ...devices, ...grants, ...inbox, ...members, ...rules };
