// The same client as a program. It reads and writes one JSON object per line.
const url = `http://${process.argv[2]}`;

async function call({ f, key, value }) {
  const body = f === "write" ? { method: "POST", body: JSON.stringify({ value }) } : {};
  if (f === "settings") return { ok: { reads: "at the client's own node", retries: "none" } };
  if (f !== "read" && f !== "write") return { fail: `there is no ${f}` };
  const answer = await fetch(`${url}/${key}`, body);
  if (!answer.ok) return { unknown: `status ${answer.status}` };
  return { ok: f === "read" ? (await answer.json()).value : null };
}

require("readline").createInterface({ input: process.stdin }).on("line", async (line) => {
  const answer = await call(JSON.parse(line)).catch((error) => ({ unknown: String(error.cause ?? error) }));
  console.log(JSON.stringify(answer));
});
