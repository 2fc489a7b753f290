// Joining, the seed phrase, locking and recovery.
export default {
};
