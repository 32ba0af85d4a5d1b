// A client for the system example. It reads and writes one JSON object per line (docs/clients.md).
// Change call() to fit your system. Log only to standard error, and never retry a write.
import { createInterface } from "node:readline";

// Answers "fail" only if the operation certainly has no effect, now or later.
async function call({ f, key, value }) {
  if (f !== "read" && f !== "write") return { fail: `no ${f}` }; // such as cas, leader and settings
  const headers = { "Content-Type": "application/json" }, signal = AbortSignal.timeout(4000);
  const post = f === "write" && { method: "POST", body: JSON.stringify({ value }) };
  const response = await fetch(`http://${process.argv[2]}/${key}`, { headers, signal, ...post });
  if (!response.ok) throw new Error(`status ${response.status}`);
  return { ok: (await response.json()).value ?? null }; // null if the key has no value
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const request = JSON.parse(line); // With --client-processes, requests overlap and have ids.
  const answer = await call(request).catch(({ cause, message }) =>
    ({ [cause?.code === "ECONNREFUSED" ? "fail" : "unknown"]: cause?.message ?? message }));
  console.log(JSON.stringify({ ...answer, id: request.id }));
});
