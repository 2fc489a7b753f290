// For each case on standard input: what npm's libraries read in our frames, and their own frames for the same bytes.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

const { UR, UREncoder, URDecoder } = createRequire(`${process.argv[2]}/package.json`)("@ngraveio/bc-ur");
const { joinQRs, splitQRs } = await import(pathToFileURL(`${process.argv[2]}/node_modules/bbqr/dist/bbqr.js`));

console.log(JSON.stringify(JSON.parse(readFileSync(0)).map(({ hex, bbqr, ur, skipped, fragment }) => {
  const data = Buffer.from(hex, "hex");
  const decoder = new URDecoder(), encoder = new UREncoder(UR.fromBuffer(data), fragment, skipped);
  for (const frame of ur) if (!decoder.isComplete()) decoder.receivePart(frame);
  return {
    read: [Buffer.from(joinQRs(bbqr).raw).toString("hex"), decoder.resultUR().decodeCBOR().toString("hex")],
    bbqr: ["H", "2", "Z"].map((encoding) => splitQRs(data, "B", { encoding, maxVersion: 27 }).parts),
    ur: ur.map(() => encoder.nextPart()),
  };
})));
