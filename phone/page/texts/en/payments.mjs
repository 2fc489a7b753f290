// Approving and following a payment.
export default {
};
