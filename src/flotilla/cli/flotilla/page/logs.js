// An application's log: its last lines, or those that match a pattern, and then what is added.
import { API, readLines, sleep } from "./api.js";
import { cluster } from "./cluster.js";
import { $, action, count, fill, h, wrong } from "./dom.js";
import { second } from "./format.js";

// How many lines are shown at first, and after each click for more. One more is asked for, and TAIL_MAX is 10,000.
const LIMITS = [200, 1000, 9999];

// `seen` is the time of the newest line in microseconds; `problems` are sentences about lines that are missing.
let log = { application: "" };

function begin(application, grep, limit) {
  log.stop?.abort();
  log = { application, grep, limit, seen: 0, isRead: false, hasMore: false, problems: new Set() };
  $("lines").replaceChildren();
  drawStatus();
}

function describe() {
  const { grep, isRead, hasMore, problems } = log, shown = $("lines").childElementCount;
  if (!isRead) return problems.size ? "" : grep ? "Searching…" : "Reading…";
  if (!shown) return grep && !problems.size ? "No line matches." : "No lines.";
  const lines = count(shown, grep ? "matching line" : "line");
  return hasMore ? `The last ${lines}; there are more.` : `${lines}.`;
}

function drawStatus() {
  const { application, grep, limit, hasMore, problems } = log, next = LIMITS.find((one) => one > limit);
  const showMore = () => {
    begin(application, grep, next);
    showLogs(application, grep);
    $("lines").focus();
  };
  const more = hasMore && (next ? action("Show earlier lines", showMore) : "'flotilla logs --tail=all' prints all.");
  fill($("log-status"), h("p", {}, describe(), " ", more), ...[...problems].map((text) => h("p", {}, wrong(text))));
}

function add(lines) {
  const box = $("lines"), isAtEnd = box.scrollHeight - box.scrollTop - box.clientHeight < 20;
  log.hasMore ||= box.childElementCount + lines.length > log.limit;
  for (const [time, service, replica, text] of lines.slice(-log.limit)) {
    box.append(h("div", {}, h("time", {}, second(time / 1e6)), h("b", {}, [service, replica].filter(Boolean).join("-")), text.replace(/\x1b\[[0-9;]*m/g, "")));
    log.seen = Math.max(log.seen, time);
  }
  for (let extra = box.childElementCount - log.limit; extra > 0; extra--) box.firstChild.remove();
  if (isAtEnd) box.scrollTop = box.scrollHeight;
}

/** Pass on each batch of lines of an answer, and return whether it has come to its end. */
async function readAnswer(query, signal, take) {
  for await (const record of readLines(`${API}/applications/${log.application}/logs?${new URLSearchParams({ ...query, grep: log.grep })}`, signal)) {
    if (record?.end) return true;
    if (record?.problem) log.problems.add(record.problem);
    if (record?.lines) take(record.lines);
    drawStatus();
  }
  return false;
}

/** Read the last lines, and then follow; after a break, from the last line that has come. */
async function follow(signal) {
  while (!signal.aborted) {
    log.problems.clear();
    try {
      if (!log.seen) {
        const batches = [];
        if (!await readAnswer({ tail: log.limit + 1 }, signal, (lines) => batches.push(lines))) throw new Error("the answer has broken off");
        add(batches.flat());
        log.isRead = true;
      }
      drawStatus();
      // A search that has found nothing may have taken long, and is not made again.
      const start = log.seen ? { since: log.seen + 1 } : { tail: log.grep ? 0 : log.limit };
      if (await readAnswer({ ...start, follow: 1 }, signal, add)) return; // all machines refuse
      throw new Error("the answer has broken off");
    } catch (error) {
      if (signal.aborted) return;
      const isRefused = error.status < 500;
      log.problems.add(isRefused ? error.message : `${error.message} (trying again)`);
      drawStatus();
      if (isRefused) return;
    }
    await sleep(2);
  }
}

/** Show the log of an application, or of none for "". A tab that nobody sees follows none: a browser has six connections. */
export function showLogs(application, grep) {
  if (application !== log.application || grep !== log.grep) begin(application, grep, LIMITS[0]);
  const connection = application && !document.hidden ? cluster.connection : null;
  if (connection === log.connection) return;
  log.stop?.abort();
  Object.assign(log, { connection, stop: new AbortController() });
  if (connection) follow(AbortSignal.any([connection, log.stop.signal]));
}
