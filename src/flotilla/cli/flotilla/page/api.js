// Requests to `flotilla web`, which passes them on to fleetd.
export const API = "/fleet/v1";
export const sleep = (seconds) => new Promise((resolve) => { setTimeout(resolve, 1000 * seconds); });

/** Return a response that is no error. Throws an Error for people, with the `status` if there was an answer. */
export async function ask(method, path, signal) {
  let response;
  try {
    response = await fetch(path, { method, signal, headers: { Authorization: `Bearer ${sessionStorage.secret}` } });
  } catch (error) {
    throw signal?.aborted ? error : new Error("flotilla web does not answer: start it again, and open its new address");
  }
  if (response.ok) return response;
  let message = await response.text();
  try { message = JSON.parse(message).error.message; } catch { /* not in fleetd's words */ }
  throw Object.assign(new Error(message || `the answer is ${response.status}`), { status: response.status });
}

/** Return the JSON at a path, within so many seconds. */
export async function read(path, signal, seconds = 30) {
  try {
    return await (await ask("GET", path, AbortSignal.any([AbortSignal.timeout(1000 * seconds), ...(signal ? [signal] : [])]))).json();
  } catch (error) {
    throw error.name === "TimeoutError" ? new Error(`no answer within ${seconds} s`) : error;
  }
}

/** Yield the text at a path as it comes. */
export async function* readTexts(path, signal) {
  const reader = (await ask("GET", path, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  for (let part; !(part = await reader.read()).done;) yield part.value;
}

/** Yield the value of each line of JSON at a path, and null for an empty line. */
export async function* readLines(path, signal) {
  let rest = "";
  for await (const text of readTexts(path, signal)) {
    const lines = (rest + text).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      signal.throwIfAborted();
      yield line ? JSON.parse(line) : null;
    }
  }
}
