// Limits, members, devices, freezing and the air-gapped signer.
export default {
};
