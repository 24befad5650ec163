"use strict";
// The first view: all applications, or one with its services, jobs, releases and logs. page.js has the helpers.
const SLOT = 300, SLOTS = 288;
// Seconds between two readings of what no record tells of, such as the runs of jobs and the figures.
const REFRESH = 15;
const LOG_LINES = 1000;
const WELL = ["running", "completed", "scheduled", "exited"];

const view = { applications: null, problems: [], name: "", chosen: "", stop: null, figures: null, timer: 0, nextRead: 0, nextWhatIf: 0 };

const minute = (seconds) => new Date(seconds * 1000).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
const ago = (seconds) => {
  const age = Math.max(Date.now() / 1000 - seconds, 0);
  const [size, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([least]) => age >= 2 * least) ?? [1, "s"];
  return `${Math.floor(age / size)} ${unit} ago`;
};
const wrong = (text, isWrong = true) => h("span", { className: isWrong ? "wrong" : "", textContent: text });

/** A table whose rows are lists of cells, each a text or an element. */
function table(headings, rows) {
  const head = h("tr", {}, ...headings.map((text) => h("th", { scope: "col", textContent: text })));
  return h("table", {}, h("thead", {}, head), h("tbody", {}, ...rows.map((cells) => h("tr", {}, ...cells.map((cell) => h("td", {}, cell))))));
}

/** Replace what an element holds only when it differs, so that focus and selection stay. */
function fill(element, ...children) {
  const fresh = h("div", {}, ...children);
  if (fresh.innerHTML !== element.innerHTML) element.replaceChildren(...fresh.childNodes);
}

// -- what is said of an application -------------------------------------------------

const jobsOf = ({ replicas = [] }) => replicas.filter((one) => one.schedule);
const servedBy = ({ replicas = [] }) => replicas.filter((one) => !one.schedule && one.state !== "completed");
const hasFailed = ({ last_run: run }) => Boolean(run) && !["running", "succeeded"].includes(run.result);
const hasFailedRelease = ({ releases: [latest] }) => latest.verdict === "failed" || Boolean(latest.needs_attention);
const stateOf = ({ state, verdict = "open" }) => (state === "deployed" && verdict !== "proved" ? `${state}, verdict ${verdict}` : state);
const isWrong = (one) => hasFailedRelease(one) || view.problems.some(({ application, is_wrong: is }) => is && application === one.name);

function link({ url }) {
  return /^https?:\/\/[^*]+$/.test(url) ? h("a", { href: url, target: "_blank", rel: "noreferrer", textContent: url.replace(/^https:\/\//, "") }) : url;
}

function running(replicas) {
  const up = replicas.filter(({ state }) => state === "running").length;
  return replicas.length ? wrong(`${up} of ${replicas.length}`, replicas.some(({ state }) => !WELL.includes(state))) : "";
}

function release(application) {
  const [latest] = application.releases;
  return h("span", {}, `${latest.number} `, wrong(stateOf(latest), hasFailedRelease(application)), h("small", { textContent: ago(latest.created ?? 0) }));
}

const copyAge = (application, time) => (time ? ago(time) : application.has_data ? "none" : "");

/** What verifications have shown of each copy; nothing if none was tried. */
function verified({ verified: verdicts = {} }) {
  const lines = Object.entries(verdicts).map(([copy, { finding = "unknown", evidence = "", time }]) => {
    const word = finding === "unknown" && time ? "starts, data not checked" : finding;
    return h("div", { title: evidence }, wrong(`${copy} ${word}`, finding === "failed"), h("small", { textContent: time ? ago(time) : "" }));
  });
  return lines.length ? h("div", {}, ...lines) : "";
}

/** The age of the standby copy, and fleetd's verdict unless that is "proved". */
function standby(application) {
  const age = copyAge(application, application.standby), { standby_verdict: verdict } = application;
  if (!verdict || verdict.finding === "proved") return age;
  const hasFailed = verdict.finding === "failed";
  return h("span", { title: verdict.evidence ?? "" }, wrong(hasFailed ? "no failover" : "not proved", hasFailed), h("small", { textContent: age }));
}

function listRow(application) {
  const { name, addresses = [], clone_of: source } = application, jobs = jobsOf(application), failed = jobs.filter(hasFailed).length;
  const first = addresses.find(({ url }) => url.startsWith("http")) ?? addresses[0];
  return [
    h("span", {}, h("button", { className: "name", textContent: name, onclick: () => choose(name) }), source ? h("small", { textContent: `clone of ${source}` }) : ""),
    first ? h("span", {}, link(first), addresses[1] ? h("small", { textContent: `+${addresses.length - 1}` }) : "") : "",
    release(application),
    running(servedBy(application)),
    jobs.length ? wrong(failed ? `${failed} of ${jobs.length} failed` : String(jobs.length), failed > 0) : "",
    copyAge(application, application.backup),
    standby(application),
  ];
}

function drawList() {
  const words = $("filter").value.toLowerCase().split(/\s+/).filter(Boolean);
  const ordered = view.applications.toSorted((one, other) => isWrong(other) - isWrong(one) || byName(one.name, other.name));
  const rows = ordered.map(listRow).filter((cells) => words.every((word) => cells.map((cell) => cell.textContent ?? cell).join(" ").toLowerCase().includes(word)));
  const none = view.applications.length ? "Nothing has these words." : "The cluster has no application yet: deploy one with flotilla up.";
  fill($("list"), rows.length ? table(["Application", "Address", "Release", "Running", "Jobs", "Backup", "Standby"], rows) : h("p", { textContent: none }));
}

// -- one application ----------------------------------------------------------------

const bytes = (count) => (count >= 2 ** 30 ? `${(count / 2 ** 30).toFixed(1)} GiB` : `${Math.round(count / 2 ** 20)} MiB`);
const percent = (part) => `${(100 * part).toFixed(part < 0.1 ? 1 : 0)} %`;
// Each with what it takes of [cpu, memory, restarts, requests, errors, latency] over so many minutes, and its words.
const GRAPHS = [
  ["Processor", ([cpu]) => cpu, percent],
  ["Memory", ([, memory]) => memory || null, bytes],
  ["Requests", ([, , , requests], minutes) => requests / minutes, (count) => `${count.toFixed(count < 10 && count % 1 ? 1 : 0)} / min`],
  ["5xx", ([, , , requests, errors]) => (requests ? errors / requests : null), percent],
  ["Latency", ([, , , requests, , latency]) => (requests ? latency / requests : null), (seconds) => `${Math.round(1000 * seconds)} ms`],
];

function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

/** The points of a Day of messages/overview.py, each as its slot and its six figures. */
function unpackDay([first, packed]) {
  const data = new DataView(Uint8Array.from(atob(packed), (one) => one.charCodeAt(0)).buffer);
  const read = (point) => Array.from({ length: 6 }, (_, field) => data.getFloat32(24 * point + 4 * field, true));
  return Array.from({ length: data.byteLength / 24 }, (_, point) => [first + point, read(point)]);
}

/** A figure as it is now, above its last day. A time without a measurement has no bar. */
function graph({ now = [0, 0, 0, 0, 0, 0], day = [0, ""] }, [title, take, words]) {
  const newest = Math.floor(Date.now() / 1000 / SLOT), height = 28;
  const points = unpackDay(day).map(([slot, usage]) => [slot - newest + SLOTS - 1, take(usage, SLOT / 60)]).filter(([x, value]) => x >= 0 && value);
  const most = Math.max(...points.map(([, value]) => value), 0), value = take(now, 1);
  const bars = points.map(([x, one]) => `M${x + 0.5} ${height}v${-Math.max(height * one / most, 1).toFixed(1)}`).join("");
  const label = most ? `${title} in the last day: at most ${words(most)}` : `${title}: nothing in the last day`;
  const picture = svg("svg", { viewBox: `0 0 ${SLOTS} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": label }, svg("title", {}, label), svg("path", { d: bars }));
  return h("div", { className: `graph${title === "5xx" && most ? " errors" : ""}` }, h("span", { textContent: value === null ? "–" : words(value) }), h("small", { textContent: most ? `max ${words(most)}` : "" }), picture);
}

function serviceRows(application) {
  return [...Map.groupBy((application.replicas ?? []).filter((one) => !one.schedule), ({ service }) => service)].map(([name, replicas]) => {
    const figures = view.figures?.services?.[name], serving = replicas.filter(({ state }) => state !== "completed");
    const troubles = replicas.filter(({ state }) => state !== "running").slice(0, 5).map(({ name: own, state, reason }) => h("p", {}, wrong(`${own} ${state}`, !WELL.includes(state)), reason ? `: ${reason}` : ""));
    const machines = [...new Set(replicas.map(({ machine }) => machine).filter(Boolean))].sort(byName), restarts = figures?.now?.[2];
    const about = [machines.length > 4 ? `${machines.length} machines` : machines.join(", "), restarts && `${restarts} restart${restarts > 1 ? "s" : ""} in a day`];
    return [
      h("div", {}, h("b", { textContent: name }), h("p", { textContent: replicas[0].image ?? "" })),
      h("div", {}, running(serving), h("p", { textContent: about.filter(Boolean).join(" · ") }), ...troubles),
      ...GRAPHS.map((kind) => (figures && serving.length ? graph(figures, kind) : "")),
    ];
  });
}

function jobRow(job) {
  const run = job.last_run, result = run && `${run.result}${run.result === "failed" ? ` (${run.status})` : ""}`;
  const last = run ? h("span", {}, wrong(result, hasFailed(job)), h("small", { textContent: `${minute(run.began)} on ${run.machine}` })) : "none yet";
  const due = job.state === "running" ? "after this run" : "due";
  const next = job.next_run > Date.now() / 1000 ? minute(job.next_run) : due;
  return [h("b", { textContent: job.name }), job.schedule, last, job.next_run ? next : job.state];
}

function releaseRow(name, { number, state, created, author, commit = "", summary, verdict, evidence, needs_attention: needsAttention, is_current: isCurrent }) {
  const can = session.write && !isCurrent && ["deployed", "monitoring"].includes(state);
  return [
    `${number}${isCurrent ? ", current" : ""}`,
    wrong(stateOf({ state, verdict }), verdict === "failed" || Boolean(needsAttention)),
    h("div", {}, summary ?? "", evidence && verdict !== "proved" ? h("p", { textContent: evidence }) : ""),
    [minute(created ?? 0), author, commit.slice(0, 8) + commit.slice(40)].filter(Boolean).join(" · "),
    can ? h("button", { className: "action", textContent: `Roll back to ${number}`, onclick: () => rollBack(name, number) }) : "",
  ];
}

async function rollBack(application, number) {
  const send = async (more) => (await ask("POST", `/rollback?${new URLSearchParams({ application, number, ...more })}`)).json();
  try {
    const { sentences, base } = await send({});
    if (!confirm([`Roll ${application} back to release ${number}?`, ...sentences].join("\n\n"))) return;
    $("outcome").textContent = `Release ${(await send({ base })).release} rolls it back to ${number}.`;
  } catch (error) {
    $("outcome").textContent = error.message;
  }
}

function drawApplication(application) {
  const { name, addresses = [], releases } = application, jobs = jobsOf(application);
  const facts = [["Address", addresses.length && h("span", {}, ...addresses.flatMap((one) => [link(one), " "]))], ["Release", release(application)], ["Backup", copyAge(application, application.backup)], ["Standby", standby(application)], ["Verified", verified(application)], ["Clone of", application.clone_of]];
  $("application-title").textContent = name;
  fill($("about"), ...facts.filter(([, value]) => value).map(([key, value]) => h("div", {}, h("dt", { textContent: key }), h("dd", {}, value))));
  fill($("services"), table(["Service", "Running", ...GRAPHS.map(([title]) => title)], serviceRows(application)), ...(view.figures?.silent ?? []).map((text) => h("p", {}, wrong(text))));
  $("jobs").parentNode.hidden = !jobs.length;
  fill($("jobs"), table(["Job", "Schedule", "Last run", "Next run"], jobs.map(jobRow)));
  fill($("releases"), table(["Release", "State", "Changes", "Made", ""], releases.map((one) => releaseRow(name, one))));
}

/** Show the last lines, and those that are added, until another application or pattern is chosen. */
async function followLogs() {
  view.stop?.abort();
  const { signal } = view.stop = new AbortController(), box = $("lines");
  const query = new URLSearchParams({ tail: 50, follow: 1, grep: $("grep").value });
  box.replaceChildren();
  if (!view.name) return;
  let rest = "";
  try {
    for await (const text of texts(await ask("GET", `${API}/applications/${view.name}/logs?${query}`, { signal }))) {
      const records = (rest + text).split("\n"), isAtEnd = box.scrollHeight - box.scrollTop - box.clientHeight < 20;
      rest = records.pop();
      for (const { lines = [], problem } of records.filter(Boolean).map((one) => JSON.parse(one))) {
        box.append(...lines.slice(-LOG_LINES).map(([time, service, replica, line]) => h("div", {}, h("time", { textContent: new Date(time / 1000).toLocaleTimeString() }), h("b", { textContent: [service, replica].filter(Boolean).join("-") }), line.replace(/\x1b\[[0-9;]*m/g, ""))));
        if (problem) box.append(h("div", {}, wrong(problem)));
      }
      while (box.childElementCount > LOG_LINES) box.firstChild.remove();
      if (isAtEnd) box.scrollTop = box.scrollHeight;
    }
    throw new Error("it has ended");
  } catch (error) {
    if (!signal.aborted) box.append(h("div", {}, wrong(`The log is not followed any more (${error.message}): press Enter in its search field.`)));
  }
}

// -- reading and choosing -----------------------------------------------------------

function drawApplications() {
  const all = view.applications ?? [], one = all.find(({ name }) => name === view.name);
  // A cluster of plain units has nothing to show in the first view.
  const isMachines = view.chosen ? view.chosen === "machines" : !all.length;
  if (view.name && !one) choose("");
  for (const name of ["applications", "machines"]) $(`to-${name}`).ariaPressed = String(isMachines === (name === "machines"));
  document.body.classList.toggle("of-machines", isMachines);
  $("list").hidden = Boolean(one);
  $("what-if").hidden = Boolean(one) || !$("what-if").firstChild;
  $("application").hidden = !one;
  if (one) drawApplication(one); else if (view.applications) drawList();
}

async function readFigures() {
  const { name } = view;
  if (!name) return;
  let figures;
  try { figures = await (await ask("GET", `${API}/applications/${name}/figures?day=1`)).json(); } catch (error) { figures = { silent: [`There are no figures: ${error.message}`] }; }
  if (name !== view.name) return;
  view.figures = figures;
  drawApplications();
}

function choose(name) {
  Object.assign(view, { name, figures: null, chosen: "applications" });
  $("outcome").textContent = $("grep").value = "";
  drawApplications();
  followLogs();
  readFigures();
  if (name) $("application-title").focus();
}

/** Read the overview anew: soon after a change of the records, but at most once a second, and less often if it is slow. */
function readSoon() {
  view.timer ||= setTimeout(async () => {
    const begun = Date.now();
    Object.assign(view, { timer: 0, nextRead: begun + 1000 });
    try {
      const { applications = [], problems = [] } = await (await ask("GET", `${API}/overview?addresses=1`)).json();
      Object.assign(view, { applications, problems, nextRead: begun + Math.max(1000, 5 * (Date.now() - begun)) });
    } catch { return; } // that the connection is lost is told above
    drawTroubles();
    drawApplications();
    if (Date.now() > view.nextWhatIf) readWhatIf();
    document.body.dataset.read = "";
  }, Math.max(view.nextRead - Date.now(), 0));
}

/** Read what the death of each machine would cost. That takes fleetd longer, so nothing else waits for it. */
async function readWhatIf() {
  const begun = Date.now();
  view.nextWhatIf = Infinity;
  try {
    const { what_if: { summary, may_die: mayDie, machines = [] } } = await (await ask("GET", `${API}/overview?what_if=1`)).json();
    const lines = machines.flatMap(({ machine, no_quorum: noQuorum, costs = [] }) => {
      const texts = [noQuorum, ...costs.map(({ text, reason }) => (reason ? `${text} (${reason})` : text))].filter(Boolean);
      return (texts.length ? texts : ["nothing is lost"]).map((text) => h("p", { textContent: `If ${machine} dies: ${text}` }));
    });
    fill($("what-if"), h("summary", { textContent: summary, className: mayDie ? "" : "wrong" }), ...lines);
  } catch { fill($("what-if")); } // an old answer would promise too much
  drawApplications();
  view.nextWhatIf = Date.now() + Math.max(5000, 30 * (Date.now() - begun));
}

setInterval(() => {
  if (document.hidden) return;
  readSoon();
  readFigures();
}, REFRESH * 1000);
$("to-applications").onclick = () => { close(); choose(""); };
$("to-machines").onclick = () => { choose(""); view.chosen = "machines"; drawApplications(); };
$("filter").addEventListener("input", drawApplications);
$("grep").onkeydown = ({ key }) => key === "Enter" && followLogs();
main();
