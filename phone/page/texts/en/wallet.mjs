// Home, history, sending and receiving.
export default {
};
