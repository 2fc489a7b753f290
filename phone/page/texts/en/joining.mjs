// Joining, the seed phrase, locking and recovery.
import paper from "./paper.mjs";

export default {
  ...paper,
  "join.replace.how": "Run this on your first device, and open its link in another browser or on another phone.",
  "join.replace.limit": "Replacing does not cancel anything: old seed phrases and an old backup give the old key shares for ever.",
};
