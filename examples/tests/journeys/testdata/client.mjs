// Does what "calls http URL" does, with fetch.
import { setTimeout } from "node:timers/promises";

process.stdin.on("end", () => process.exit()).resume();
const url = process.argv[2];
for (;;) {
  const result = { URL: url, Start: new Date() };
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(2000) });
    const body = await response.text();
    if (!response.ok) throw new Error(`status ${response.status}`);
    result.Server = body;
  } catch (error) {
    result.Error = `${error} ${error.cause ?? ""}`;
  }
  result.End = new Date();
  console.log(JSON.stringify(result));
  await setTimeout(500);
}
