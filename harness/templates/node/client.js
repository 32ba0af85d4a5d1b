// A client for the system example. It reads and writes one JSON object per line
// (docs/client-programs.md).
// Change call() to fit your system. Log only to standard error, and never retry a write.
import { createInterface } from "node:readline";

// Answers "fail" only if the operation certainly has no effect, now or later.
async function call({ f, key, value }) {
  if (f !== "read" && f !== "write") return { fail: `no ${f}` }; // such as cas, leader and settings
  const headers = { "Content-Type": "application/json" }, signal = AbortSignal.timeout(4000);
  const post = f === "write" && { method: "POST", body: JSON.stringify({ value }) };
  const response = await send(`http://${process.argv[2]}/${key}`, { headers, signal, ...post });
  if (!response.ok) throw new Error(`status ${response.status}`);
  return { ok: (await response.json()).value ?? null }; // null if the key has no value
}

// Follows redirects, but never turns a write into a GET, as fetch would. Only 307 and 308 ask for
// the same write again. After another redirect, the write may have happened.
async function send(url, options, redirects = 5) {
  const response = await fetch(url, { ...options, redirect: "manual" });
  const followed = options.method ? [307, 308] : [301, 302, 303, 307, 308];
  const location = response.headers.get("Location");
  if (!followed.includes(response.status) || !location || !redirects) return response;
  await response.arrayBuffer(); // This frees the connection.
  return send(new URL(location, url), options, redirects - 1);
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const request = JSON.parse(line); // With --client-processes, requests overlap and have ids.
  const answer = await call(request).catch(({ cause, message }) =>
    ({ [cause?.code === "ECONNREFUSED" ? "fail" : "unknown"]: cause?.message ?? message }));
  console.log(JSON.stringify({ ...answer, id: request.id }));
});
