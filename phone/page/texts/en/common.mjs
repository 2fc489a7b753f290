// Texts that many views use: buttons, units, times and the header.
export default {
  "app.name": "Assent",
  "app.title": "{title} · Assent",
  "app.starting": "Starting…",
  "app.stopped": "The app cannot start",
  "app.stopped.lead": "Nothing was signed, and no money was lost.",
  "app.failed": "This cannot be shown now",
  "app.step": "Step {step} of {steps}",
  "app.on-computer": "On the computer",
  "app.first-device": "your first device",

  "line.up": "Connected",
  "line.down": "Offline",
  "line.partly": "Limited",
  "line.connecting": "Connecting",
  "line.locked": "Locked",
  "line.not-joined": "Not set up",
  "line.answer-kept": "This device is offline. Your answer is kept, and takes effect once it is connected again. Keep this app open; until then the others may sign.",

  "do.back": "Back",
  "do.cancel": "Cancel",
  "do.continue": "Continue",
  "do.details": "Details",
  "do.done": "Done",
  "do.retry": "Try again",
  "do.approve": "Approve",
  "do.refuse": "Refuse",

  "network.mainnet": "real bitcoin",
  "network.test": "test coins without value ({network})",
  "network.badge": "Test coins",

  "amount.sat": "{number}\u00a0sat",
  "amount.btc": "{number}\u00a0BTC",
  "amount.hidden": "•••••",
  "amount.fiat": "About {value}, at the price of {ago}",
  "unit.sat": "sat",
  "unit.btc": "BTC",

  "time.minutes": { one: "{count} minute", other: "{count} minutes" },
  "time.hours": { one: "{count} hour", other: "{count} hours" },
  "time.days": { one: "{count} day", other: "{count} days" },
  "time.two": "{larger} {smaller}",
  "time.now": "just now",
  "time.ago": "{length} ago",

  "clock.says": "Its clock says {time}.",
  "clock.budgets": "This device is new or restored, so its limits count as used up. They start to refill when you confirm the time.",
  "clock.confirm": "That is the right time",
  "clock.also": "You also confirm that it is {time}.",

  "text.quoted": "“{text}”",
};
