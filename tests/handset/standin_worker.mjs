// Hands each act to the test, and the test's events to the page.
const say = async (path, what) => (await fetch(path, { method: "POST", body: JSON.stringify(what) })).json();

onmessage = async ({ data: { serial, secret, ...said } }) => {
  const answer = await say("act", { ...said, ...(secret && { secret: secret.length }), ...(said.passkey && { passkey: [...said.passkey] }) });
  if (answer.reply?.passkey) answer.reply.passkey = new Uint8Array(answer.reply.passkey);
  postMessage({ serial, ...answer });
};
postMessage({ event: "line", up: true });
for (;;) {
  const event = await say("events", {});
  if (event.event) postMessage(event);
  else await new Promise((later) => setTimeout(later, 200));
}
