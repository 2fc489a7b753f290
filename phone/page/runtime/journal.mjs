// The phone's storage: an ordered record log and a few named values. Each step is one transaction, whose promise
// resolves only once it is durable.
const opened = () =>
  new Promise((resolve, reject) => {
    const opening = indexedDB.open("assent", 1);
    opening.onupgradeneeded = () => {
      opening.result.createObjectStore("records", { autoIncrement: true });
      opening.result.createObjectStore("things");
    };
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = () => reject(opening.error);
    opening.onblocked = () => reject(new Error("another window holds this phone's storage"));
  });

export class Journal {
  #database = opened();

  async #transaction(mode, act) {
    const database = await this.#database;
    return new Promise((resolve, reject) => {
      const transaction = database.transaction(["records", "things"], mode, { durability: "strict" });
      const asked = act(transaction.objectStore("records"), transaction.objectStore("things"));
      transaction.oncomplete = () => resolve(asked?.map((one) => one.result));
      transaction.onabort = () => reject(transaction.error ?? new Error("the storage refused"));
    });
  }

  // Load the records as [kind, wallet, body] and the named values as [name, value].
  async all() {
    const [records, names, values] = await this.#transaction("readonly", (records, things) => [records.getAll(), things.getAllKeys(), things.getAll()]);
    return { records, things: names.map((name, at) => [name, values[at]]) };
  }

  commit(added, changed) {
    return this.#transaction("readwrite", (records, things) => {
      for (const record of added) records.add(record);
      for (const [name, value] of changed) things.put(value, name);
    });
  }
}
