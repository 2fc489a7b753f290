// Writes reverse_swaps.json: the lockups and claims that npm's boltz-core 4.0.5 makes for reverse swaps.
//   npm install --prefix DIR boltz-core@4.0.5 && node reverse_swaps.mjs DIR
import { createECDH, createHash } from "node:crypto";
import fs from "node:fs";
import { createRequire } from "node:module";

const require = createRequire(`${process.argv[2]}/package.json`);
const { Musig, Networks, OutputType, Scripts, TaprootUtils, constructClaimTransaction, reverseSwapTree } = require("boltz-core");
const { Address } = require("@scure/btc-signer");
const hex = (data) => Buffer.from(data).toString("hex");
const sha256 = (data) => createHash("sha256").update(data).digest();
const publicKey = (secret) => createECDH("secp256k1").setPrivateKey(secret).getPublicKey(null, "compressed");

const swaps = [127, 128, 604, 32_768, 800_000, 900_001].map((timeout) => {
  const [secret, theirs, preimage, txid] = ["ours", "theirs", "preimage", "txid"].map((name) => sha256(`${name} ${timeout}`));
  const [ours, provider] = [secret, theirs].map(publicKey);
  const swapTree = reverseSwapTree(false, sha256(preimage), ours, provider, timeout);
  const joint = Musig.create(theirs, [provider, ours]);
  const pubkey = TaprootUtils.tweakMusig(joint, swapTree.tree).aggPubkey;
  const coin = { transactionId: hex(txid), vout: 1, amount: 100_000n, script: Scripts.p2trOutput(pubkey), type: OutputType.Taproot };
  const spent = { ...coin, swapTree, preimage, privateKey: secret, internalKey: joint.aggPubkey, cooperative: false };
  return {
    timeout,
    secret: hex(secret),
    provider: hex(provider),
    preimage: hex(preimage),
    claim_leaf: hex(swapTree.claimLeaf.output),
    refund_leaf: hex(swapTree.refundLeaf.output),
    address: Address(Networks.regtest).encode({ type: "tr", pubkey }),
    claim: constructClaimTransaction([spent], Scripts.p2trOutput(ours.subarray(1)), 300n).hex,
  };
});
fs.writeFileSync(new URL("reverse_swaps.json", import.meta.url), `${JSON.stringify(swaps, null, 1)}\n`);
