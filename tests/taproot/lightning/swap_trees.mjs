// Writes swap_trees.json anew: what npm's boltz-core 4.0.5 makes of the keys and the hash in it.
//   npm install --prefix DIR boltz-core@4.0.5 && node swap_trees.mjs DIR
import fs from "node:fs";
import { createRequire } from "node:module";

const { Musig, TaprootUtils, reverseSwapTree, swapTree } = createRequire(`${process.argv[2]}/package.json`)("boltz-core");
const file = new URL("swap_trees.json", import.meta.url);
const { given } = JSON.parse(fs.readFileSync(file));
const [secret, provider, ours, hash] = ["secret", "provider", "ours", "hash"].map((name) => Buffer.from(given[name], "hex"));
const hex = (data) => Buffer.from(data).toString("hex");

const trees = [17, 127, 128, 800_000, 900_001].flatMap((height) => [false, true].map((sized) => {
  const made = (sized ? reverseSwapTree : swapTree)(false, hash, provider, ours, height);
  const joint = Musig.create(secret, [provider, ours]);
  const output = TaprootUtils.tweakMusig(joint, made.tree).aggPubkey;
  return { height, sized, claim: hex(made.claimLeaf.output), refund: hex(made.refundLeaf.output), internal: hex(joint.aggPubkey), output: hex(output) };
}));
fs.writeFileSync(file, `${JSON.stringify({ given, trees }, null, 1)}\n`);
