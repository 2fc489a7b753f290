// Answers for the native half of the app's plugin. `keystore.fault` is the code with which biometry fails.
window.keystore = { strong: true, fault: "" };
{
  const read = (name) => {
    if (!(name in localStorage)) throw Object.assign(new Error("not found"), { code: "21" });
    return { value: localStorage[name] };
  };
  window.Capacitor = { Plugins: { NativeBiometric: {
    isAvailable: async () => ({ isAvailable: true, strongBiometryIsAvailable: keystore.strong }),
    setData: async ({ key, value, accessControl = 0 }) => { localStorage[`${accessControl} ${key}`] = value; },
    isDataSaved: async ({ key }) => ({ isSaved: `0 ${key}` in localStorage }),
    getData: async ({ key }) => read(`0 ${key}`),
    async getSecureData({ key }) {
      if (keystore.fault) throw Object.assign(new Error("refused"), { code: keystore.fault });
      return read(`1 ${key}`);
    },
  } } };
  Object.defineProperty(Navigator.prototype, "standalone", { get: () => false });
  delete Navigator.prototype.credentials;
  delete Navigator.prototype.serviceWorker;
}
