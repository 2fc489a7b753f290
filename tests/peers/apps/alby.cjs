// Calls Alby's SDK with the link that is given. `worlds.lightning_apps` describes the lines.
const { Socket } = require("net");

// End the process before it dials anything else, since a library could swallow an exception.
const { connect } = Socket.prototype;
Socket.prototype.connect = function (...given) {
  const [{ host, port }] = given.flat();
  if (host !== "127.0.0.1" || !process.env.PORTS.split(" ").includes(`${port}`)) {
    console.error(`refused to dial ${host}:${port}`);
    process.exit(1);
  }
  return connect.apply(this, given);
};

console.log = console.info = console.error;
globalThis.WebSocket = require("ws");
const { NWCClient, Nip47ReplyTimeoutError, Nip47WalletError } = require("@getalby/sdk");

const wallet = new NWCClient({ nostrWalletConnectUrl: process.argv[2] });
const outcome = ({ state = "settled", preimage, fees_paid }) => (state === "settled" ? [state, preimage, fees_paid] : [state]);
const notified = [];
let subscription;

const methods = {
  async balance() {
    await wallet.getInfo();
    return (await wallet.getBalance()).balance;
  },
  async invoice(sats, description) {
    subscription ??= await wallet.subscribeNotifications(({ notification }) => notified.push(notification.payment_hash));
    return (await wallet.makeInvoice({ amount: 1000 * sats, description })).invoice;
  },
  async pay(invoice) {
    try {
      return outcome(await wallet.payInvoice({ invoice }));
    } catch (error) {
      if (error instanceof Nip47ReplyTimeoutError) return ["pending"];
      if (error instanceof Nip47WalletError) return ["failed"];
      throw error;
    }
  },
  lookup: async (payment_hash) => outcome(await wallet.lookupInvoice({ payment_hash })),
  list: async () => (await wallet.listTransactions({})).transactions.map((each) => each.payment_hash),
  notified: async () => notified,
};

require("readline")
  .createInterface({ input: process.stdin })
  .on("close", () => process.exit())
  .on("line", async (line) => {
    const [name, ...given] = JSON.parse(line);
    const reply = await methods[name](...given).then(
      (result) => ({ result }),
      (error) => ({ error: `${error.code}: ${error.stack}` }),
    );
    process.stdout.write(`${JSON.stringify(reply)}\n`);
  });
