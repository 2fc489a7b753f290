// A refusal on another device, and refusing together with cancelling.
export default {
  "spend.precedent.elsewhere": "Refused on another device",
  "overrule.title": "Send it despite the refusal?",
  "overrule.lead": "Go on only if you know why it was refused, and that this was a mistake. A sent payment cannot be taken back.",
  "overrule.sure": "The refusal was a mistake",
  "overrule.unsure": "Tick the box first, or go back.",
  "overrule.send": "Send anyway",
  "overrule.back": "Do not send",
  "refusing.not-here": "It is refused, but cannot be cancelled from here. Cancel it on {first} to free its coins.",
};
