// The dashboard.
export default {
};
