// Limits, rules and their changes.
export default {
  "proposal.banner.wallet": "A new wallet is proposed",
  "proposal.banner.wallet.text": "Review “{wallet}”, and approve or refuse it.",
  "proposal.banner.copy": "Save the wallet's backup",
  "proposal.banner.copy.text": "“{wallet}” is ready once every device has a copy.",
  "proposal.banner.own": "Your looser rules are waiting",
  "proposal.banner.other": "{name} wants looser rules",
  "proposal.banner.asked": "Review the change, and approve or stop it.",
  "proposal.banner.stop": "You can still stop the change.",
};
