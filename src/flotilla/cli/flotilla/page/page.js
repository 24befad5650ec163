"use strict";
// The secret comes behind # of the address, and goes to nobody but the server that gave it.
if (location.hash.length > 1) {
  sessionStorage.secret = location.hash.slice(1);
  history.replaceState(null, "", "/");
}
const API = "/fleet/v1";
const $ = (id) => document.getElementById(id);
const short = (name) => name.replace(/\.service$/, "");
// What stands beside the machines, with units that are on none.
const NOWHERE = "no machine", INACTIVE = "inactive";
const LOST = "machine gone";
// systemd's unit that stands for the whole machine.
const MACHINE = "-.slice";
const byName = new Intl.Collator("en", { numeric: true }).compare;

/** An element with properties and children; text is never taken for HTML. */
function h(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

async function ask(method, path, options) {
  const response = await fetch(path, { method, headers: { Authorization: `Bearer ${sessionStorage.secret}` }, ...options });
  if (response.ok) return response;
  const text = await response.text();
  let message = text;
  try { message = JSON.parse(text).error.message; } catch { /* not in fleet's words */ }
  throw new Error(message || `the answer is ${response.status}`);
}

async function* texts(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let part; !(part = await reader.read()).done;) yield part.value;
}

// -- what the cluster is: records by kind, as they come ---------------------------

let session = { name: "", write: false };
let records = empty();

function empty() {
  return { application: new Map(), presence: new Map(), drain: new Map(), metadata: new Map(), unit: new Map(), target: new Map(), state: new Map(), notices: { etcd: {}, machines: {}, notices: [] } };
}

/** Enter a change; the units and machines that it is about. */
function enter(into, { kind, machine, name, record }) {
  if (kind === "notices") {
    into.notices = record ?? empty().notices;
    return;
  }
  const map = into[kind];
  if (kind === "state" || kind === "metadata") {
    const outer = kind === "state" ? name : machine, inner = kind === "state" ? machine : name;
    if (!map.has(outer)) map.set(outer, new Map());
    if (record === undefined) map.get(outer).delete(inner); else map.get(outer).set(inner, record);
  } else if (record === undefined) map.delete(name ?? machine); else map.set(name ?? machine, record);
  // A machine that dies is missed until fleet says that it is not.
  if (kind === "presence" && record) into.notices.machines[machine] ??= [record.name, record.primaryIP].filter(Boolean).join("/");
}

const isGone = (id) => !records.presence.has(id) && id in records.notices.machines;

function machineName(id) {
  if (id === NOWHERE || id === INACTIVE) return id;
  const machine = records.presence.get(id);
  return machine?.name || machine?.primaryIP || records.notices.machines[id]?.split("/")[0] || id.slice(0, 8);
}

/** A sentence of fleet with names in place of machine ids. */
const named = (text) => text?.replace(/\b[0-9a-f]{32}\b/g, machineName);

const STANDINGS = {
  up: ["up", "running"], starting: ["busy", "starting"], ended: ["off", "ended"],
  failed: ["bad", "failed"], looping: ["bad", "keeps restarting"], refused: ["bad", "cannot start"],
};

/** Where a unit is, and how it does there: one place, or one for each machine of a global unit. */
function placesOf(name) {
  const unit = records.unit.get(name), states = records.state.get(name) ?? new Map();
  if (!unit) return [];
  if (unit.global) return [...states].map(([machine, state]) => ({ key: `${name} ${machine}`, name, machine, ...judge(unit, {}, machine, state) }));
  const target = records.target.get(name) ?? {}, machine = unit.desired === "inactive" ? INACTIVE : target.machine ?? NOWHERE;
  return [{ key: name, name, machine, ...judge(unit, target, machine, states.get(machine)) }];
}

function judge(unit, target, machine, state) {
  const is = ([look, word], reason = target.reason) => ({ look, word, reason });
  if (machine === INACTIVE) return is(["off", "inactive"], "");
  if (machine === NOWHERE) return is(target.stuck ? ["bad", "no machine"] : /^has run/.test(target.reason) ? ["off", "ended"] : ["busy", "waiting"]);
  if (isGone(machine)) return is(["bad", LOST]);
  if (!state) return is(["busy", "starting"]);
  if (unit.desired === "loaded" && state.standing !== "up" && !state.error) return is(["off", "stopped"]);
  if (state.active === "deactivating") return is(["busy", "stopping"]);
  return is(STANDINGS[state.standing], state.error || target.reason);
}

// -- what is drawn of it ----------------------------------------------------------

const tiles = new Map(), marks = new Map(), drawn = new Map();
let live = false;

function tileOf(id) {
  if (tiles.has(id)) return tiles.get(id);
  const title = h("button", { textContent: machineName(id) }), note = h("em"), units = h("div", { className: "units" });
  const li = h("li", { className: "machine" }, h("h3", {}, title, note), units);
  const tile = { id, li, title, note, units, name: machineName(id) };
  title.onclick = () => open(id);
  // Those that are no machines come last.
  const isPlace = (other) => +(other.id === NOWHERE || other.id === INACTIVE);
  const follows = (other) => (isPlace(other) - isPlace(tile) || byName(other.name, tile.name)) > 0;
  li.tile = tile;
  let next = null;
  for (let other = $("machines").lastChild; other && follows(other.tile); other = other.previousSibling) next = other;
  $("machines").insertBefore(li, next);
  tiles.set(id, tile);
  return tile;
}

/** The words of a mark. A large cluster is drawn without, as nobody could read them. */
function label(mark) {
  if (!mark.firstChild) mark.append(h("span", { textContent: short(mark.place.name) }), " ", h("em"));
  mark.lastChild.textContent = mark.place.word;
  return mark;
}

function put(place) {
  let mark = marks.get(place.key);
  if (!mark) marks.set(place.key, mark = h("button"));
  const { units } = tileOf(place.machine);
  if (mark.parentNode !== units) {
    let next = null;
    for (let other = units.lastChild; other && byName(other.place.name, place.name) > 0; other = other.previousSibling) next = other;
    units.insertBefore(mark, next);
  }
  mark.place = place;
  mark.className = `unit ${place.look}`;
  if (mark.firstChild) label(mark);
  mark.title = `${short(place.name)}: ${place.word}${place.reason ? `, ${named(place.reason)}` : ""}`;
}

/** Draw units anew, each at its place; marks that move are seen to move. */
function drawUnits(names) {
  const moved = [];
  for (const name of names) {
    const before = drawn.get(name) ?? [], now = placesOf(name);
    for (const old of before) {
      const place = now.find(({ key }) => key === old.key);
      if (!place) {
        marks.get(old.key).remove();
        marks.delete(old.key);
      } else if (place.machine !== old.machine && moved.length < 100) moved.push([marks.get(old.key), marks.get(old.key).getBoundingClientRect()]);
    }
    for (const place of now) {
      put(place);
      if (live) tell(before.find(({ key }) => key === place.key), place);
    }
    if (now.length) drawn.set(name, now); else drawn.delete(name);
  }
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const [mark, from] of moved) {
    const to = mark.getBoundingClientRect();
    mark.animate([{ transform: `translate(${from.x - to.x}px, ${from.y - to.y}px)` }, { transform: "none" }], { duration: 600, easing: "ease-in-out" });
  }
}

function tell(old, { name, machine, look, word }) {
  const where = machineName(machine);
  if (old && old.machine !== machine) happened(`${short(name)} moved from ${machineName(old.machine)} to ${where}`);
  else if (look !== "busy" && word !== LOST && old?.word !== word) happened(machine === word ? `${short(name)}: ${word}` : `${short(name)}: ${word} on ${where}`);
}

function happened(text) {
  const log = $("log");
  if (!log.querySelector("time")) log.replaceChildren();
  log.prepend(h("li", {}, h("time", { textContent: new Date().toLocaleTimeString() }), text));
  while (log.children.length > 100) log.lastChild.remove();
}

function drawMachine(id) {
  const isMachine = records.presence.has(id) || isGone(id), tile = tiles.get(id);
  if (!isMachine && !tile?.units.firstChild) {
    tile?.li.remove();
    tiles.delete(id);
    return;
  }
  const { li, title, note, units } = tileOf(id), machine = records.presence.get(id);
  const state = isGone(id) ? "gone" : records.drain.has(id) ? "draining" : "";
  if (live && li.state !== undefined && li.state !== state) happened(`${machineName(id)} ${state ? `is ${state}` : li.state === "gone" ? "is back" : "is used again"}`);
  li.state = state;
  li.className = `machine ${isMachine ? state : "none"}`;
  title.textContent = machineName(id);
  note.textContent = state || (machine?.faults ? `${Object.keys(machine.faults).join(", ")} fault` : machine?.warnings ? "warning" : units.childElementCount);
}

function facts() {
  const { etcd, machines } = records.notices, members = Object.values(etcd);
  const ends = [...records.presence.values()].map((machine) => machine.certificatesEnd).filter(Boolean);
  const gone = Object.keys(machines).filter(isGone).length;
  const parts = [[records.presence.size, "machines", gone && `${gone} gone`], records.application.size ? [records.application.size, "applications", ""] : [records.unit.size, "units", ""]];
  if (members.length) parts.push([`${members.filter(Boolean).length} of ${members.length}`, "members of etcd", members.includes(false) && "one is silent"]);
  $("facts").replaceChildren(...parts.flatMap(([number, what, wrong]) => [h("b", { textContent: number.toLocaleString("en") }), ` ${what}`, ...(wrong ? [", ", h("span", { className: "bad", textContent: wrong })] : []), " · "]));
  if (ends.length) $("facts").append("certificates until ", h("b", { textContent: day(Math.min(...ends)) }));
  else $("facts").lastChild.remove();
}

const day = (seconds) => new Date(seconds * 1000).toLocaleDateString(undefined, { dateStyle: "medium" });

/** What fleetd has found wrong, each with what it is about and what a click on that opens. */
function troubles() {
  return view.problems.map(({ text, state = "", application, unit, machine }) => {
    const target = unit ? [unit, machine].filter(Boolean).join(" ") : machine;
    const subject = unit ? short(unit) : machine ? machineName(machine) : application ?? (state ? "etcd" : "notice");
    return { subject, word: state, text, target: marks.has(target) || tiles.has(target) ? target : "" };
  });
}

function drawTroubles() {
  const problems = troubles(), text = JSON.stringify(problems), section = $("trouble");
  document.title = `${problems.length ? `${problems.length} wrong · ` : ""}${session.name}`;
  if (section.shown === text) return;
  section.shown = text;
  section.hidden = !problems.length;
  const rows = problems.slice(0, 30).map(({ subject, word, text, target }) => h("li", {}, target ? h("button", { textContent: subject, onclick: () => open(target) }) : h("span", { textContent: subject }), h("em", { textContent: word }), h("p", { textContent: text })));
  if (problems.length > rows.length) rows.push(h("li", {}, `and ${problems.length - rows.length} more`));
  section.querySelector("ul").replaceChildren(...rows);
}

/** Show only what has all the words of the filter, and names as long as there is room for them. */
function filter() {
  const words = $("filter").value.toLowerCase().split(/\s+/).filter(Boolean);
  let shown = 0, some = false;
  for (const { id, li, units } of tiles.values()) {
    const machine = records.presence.get(id), metadata = Object.entries({ ...machine?.metadata, ...Object.fromEntries(records.metadata.get(id) ?? []) });
    const about = `${machineName(id)} ${id} ${machine?.primaryIP} ${li.className} ${metadata.map((pair) => pair.join("=")).join(" ")}`.toLowerCase();
    let here = 0;
    for (const mark of units.children) {
      const text = words.length ? `${mark.place.name} ${mark.place.word} ${about}`.toLowerCase() : "";
      mark.hidden = !words.every((word) => text.includes(word));
      here += !mark.hidden;
    }
    li.hidden = !here && !words.every((word) => about.includes(word));
    some ||= !li.hidden;
    shown += here;
  }
  $("nothing").hidden = some;
  if (document.body.classList.toggle("named", shown <= 120)) for (const mark of marks.values()) if (!mark.hidden && !mark.firstChild) label(mark);
}

// -- one unit or machine ----------------------------------------------------------

let detail = null;

function open(target) {
  close();
  const mark = marks.get(target), title = h("h2", { id: "detail-title", tabIndex: -1, textContent: mark ? short(mark.place.name) : machineName(target) });
  detail = { target, opener: document.activeElement, stop: new AbortController() };
  const leave = h("button", { className: "action", textContent: "Close", onclick: close });
  $("detail").replaceChildren(h("header", {}, title, leave), h("dl"), h("p", { id: "actions" }), h("p", { id: "result", role: "status" }));
  $("detail").hidden = false;
  if (!mark) $("detail").append(h("div", { className: "units" }));
  drawDetail();
  if (mark) showUnit(mark.place, detail.stop.signal); else if (records.presence.has(target)) showLoad(detail);
  title.focus();
}

function close() {
  detail?.stop.abort();
  detail?.opener?.focus();
  detail = null;
  $("detail").hidden = true;
}

function drawDetail() {
  if (!detail) return;
  const place = marks.get(detail.target)?.place, machine = records.presence.get(detail.target);
  const rows = place ? aboutUnit(place) : machine ? aboutMachine(machine) : [];
  const text = JSON.stringify([rows, place?.machine]);
  if (detail.drawn !== text) {
    detail.drawn = text;
    $("detail").querySelector("dl").replaceChildren(...rows.filter(([, value]) => value).flatMap(([name, value]) => [h("dt", { textContent: name }), h("dd", { textContent: value })]));
    $("actions").replaceChildren(...(session.write ? actions(place, machine) : []));
  }
  const list = $("detail").querySelector(".units"), units = [...(tiles.get(detail.target)?.units.children ?? [])];
  list?.replaceChildren(...units.map((mark) => {
    const button = label(Object.assign(mark.cloneNode(true), { place: mark.place, hidden: false, onclick: () => open(mark.place.key) }));
    button.append(h("small", { textContent: detail.load?.[mark.place.name] ?? "" }));
    return button;
  }));
}

/** What a machine and its units take, asked for only while somebody looks. */
async function showLoad(shown) {
  const path = `${API}/machines/${shown.target}/usage`, { signal } = shown.stop;
  let before;
  while (!signal.aborted) {
    try {
      const now = document.hidden ? before : await (await ask("GET", path, { signal })).json();
      if (before && now !== before) {
        shown.load = Object.fromEntries(Object.entries(now.units).map(([name, { cpu = 0, memory = 0 }]) => {
          const part = Math.max(cpu - (before.units[name]?.cpu ?? cpu), 0) / (now.at - before.at);
          return [name, `${(100 * part).toFixed(1)} % of a processor, ${Math.round(memory / 2 ** 20).toLocaleString("en")} MiB`];
        }));
        drawDetail();
      }
      await new Promise((resolve) => { setTimeout(resolve, before ? 5000 : 1000); });
      before = now;
    } catch {
      return; // the machine has gone, or nobody looks any more
    }
  }
}

function aboutUnit({ name, machine, word, reason }) {
  const state = records.state.get(name)?.get(machine);
  return [["State", state && state.sub !== word ? `${word} (${state.sub})` : word], ["Machine", machineName(machine)], ["Why", named(reason)], ["Moved, as", named(records.target.get(name)?.moved)]];
}

function aboutMachine({ id, primaryIP, metadata, certificatesEnd, faults, warnings }) {
  const all = Object.entries({ ...metadata, ...Object.fromEntries(records.metadata.get(id) ?? []) }).filter(([, value]) => value);
  return [
    ["Address", primaryIP], ["Load", detail.load?.[MACHINE]], ["Id", id], ["Metadata", all.map((pair) => pair.join("=")).join(", ")],
    ["State", records.drain.has(id) ? "draining: its units go to other machines, and none come" : "takes units"],
    ["Certificates", certificatesEnd && `until ${day(certificatesEnd)}`], ["Faults", Object.values(faults ?? {}).join("; ")], ["Warnings", warnings?.join("; ")],
  ];
}

function actions(place, machine) {
  const button = (textContent, question, method, path) => h("button", { className: "action", textContent, onclick: () => act(textContent, question, method, path) });
  if (machine) {
    const drains = records.drain.has(machine.id), path = `${API}/machines/${machine.id}/drain`;
    return [drains ? button("Undrain", "", "DELETE", path) : button("Drain", () => drainQuestion(machine.id), "POST", path)];
  }
  if (!records.presence.has(place?.machine)) return [];
  return [button("Restart", `Restart ${short(place.name)} on ${machineName(place.machine)}?`, "POST", `${API}/units/${encodeURIComponent(place.name)}/restart?machineID=${place.machine}`)];
}

async function drainQuestion(id) {
  const question = `Move all units of ${machineName(id)} to other machines?`;
  try {
    const { unsaved } = await (await ask("GET", `${API}/machines/${id}/volumes`)).json();
    return unsaved.length ? `${question}\nIt has these volumes without a backup: ${unsaved.join(", ")}` : question;
  } catch (error) {
    return `${question}\nVolumes without a backup may stay behind: ${error.message}`;
  }
}

async function act(what, question, method, path) {
  if (typeof question === "function") question = await question();
  if (question && !confirm(question)) return;
  const result = $("result");
  result.textContent = `${what}…`;
  try {
    const response = await ask(method, path), text = await response.text();
    result.textContent = +response.headers.get("X-Exit-Status") ? `${what} failed: ${text}` : `${what}: done`;
  } catch (error) {
    result.textContent = `${what} failed: ${error.message}`;
  }
}

async function showUnit({ name, machine }, signal) {
  const path = `${API}/units/${encodeURIComponent(name)}`, file = h("pre"), journal = h("pre", { className: "journal", tabIndex: 0, ariaLabel: "Journal" });
  $("detail").append(h("details", {}, h("summary", { textContent: "Unit file" }), file), journal);
  ask("GET", path, { signal }).then((response) => response.json()).then(({ options }) => { file.textContent = unitFile(options); }, (error) => { file.textContent = error.message; });
  if (!records.presence.has(machine)) return journal.remove();
  try {
    for await (const text of texts(await ask("GET", `${path}/journal?machineID=${machine}&lines=200&follow=1`, { signal }))) {
      const atEnd = journal.scrollHeight - journal.scrollTop - journal.clientHeight < 40;
      journal.append(text);
      while (journal.childNodes.length > 1000) journal.firstChild.remove();
      if (atEnd) journal.scrollTop = journal.scrollHeight;
    }
  } catch (error) {
    if (!signal.aborted) journal.append(`\n${error.message}`);
  }
}

function unitFile(options) {
  const sections = Map.groupBy(options, ({ section }) => section);
  return [...sections].map(([section, members]) => `[${section}]\n${members.map(({ name, value }) => `${name}=${value ?? ""}\n`).join("")}`).join("\n");
}

async function rebalance() {
  try {
    const { moves } = await (await ask("GET", `${API}/rebalance`)).json();
    const list = moves.map(({ name, source, target }) => `${short(name)}: ${machineName(source)} to ${machineName(target)}`).join("\n");
    if (!moves.length) alert("The machines are even: no move would help.");
    else if (confirm(`Make these moves? Each stops its unit and starts it on the other machine.\n\n${list}`)) await ask("POST", `${API}/rebalance`);
  } catch (error) {
    alert(error.message);
  }
}

// -- following the cluster --------------------------------------------------------

const changed = { units: new Set(), machines: new Set(), timer: 0 };

function draw() {
  changed.timer = 0;
  const { units, machines } = changed;
  changed.units = new Set();
  changed.machines = new Set();
  // What a machine's coming or going makes of the units that were there.
  for (const id of machines) for (const mark of tiles.get(id)?.units.children ?? []) units.add(mark.place.name);
  for (const name of units) for (const place of drawn.get(name) ?? []) machines.add(place.machine);
  // In their order, in which each finds its place at once.
  for (const id of [...machines].sort((one, other) => byName(machineName(one), machineName(other)))) tileOf(id);
  drawUnits(units);
  for (const name of units) for (const place of drawn.get(name) ?? []) machines.add(place.machine);
  for (const id of machines) drawMachine(id);
  facts();
  readSoon();
  filter();
  drawDetail();
}

function take(changes) {
  for (const change of changes) {
    for (const id of change.kind === "notices" ? [...Object.keys(records.notices.machines), ...Object.keys(change.record?.machines ?? {})] : [change.machine]) if (id) changed.machines.add(id);
    if (change.name && change.kind !== "metadata" && change.kind !== "application") changed.units.add(change.name);
    enter(records, change);
  }
  // Changes that come together are drawn together.
  if (live) changed.timer ||= setTimeout(draw, 30);
}

async function follow() {
  const response = await ask("GET", `${API}/records`);
  live = false;
  records = empty();
  let rest = "";
  for await (const text of texts(response)) {
    const lines = (rest + text).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      if (line) take(JSON.parse(line));
      else if (!live) {
        // All that there is has come; what is gone since an earlier stream is drawn, too.
        for (const name of drawn.keys()) changed.units.add(name);
        for (const id of tiles.keys()) changed.machines.add(id);
        draw();
        live = true;
        $("lost").hidden = true;
        document.body.dataset.live = "";
      }
    }
  }
  throw new Error("fleetd has ended the connection");
}

async function main() {
  let since = "";
  for (;;) {
    try {
      session = await (await ask("GET", "/session")).json();
      $("name").textContent = session.name;
      if (session.write && !$("rebalance")) $("tools").append(h("button", { id: "rebalance", className: "action second", textContent: "Rebalance", onclick: rebalance }));
      await follow();
    } catch (error) {
      if (live || !since) since = new Date().toLocaleTimeString();
      delete document.body.dataset.live;
      $("lost").textContent = `Not connected since ${since}, and what you see is from before that: ${error.message}`;
      $("lost").hidden = false;
    }
    await new Promise((resolve) => { setTimeout(resolve, 1000); });
  }
}

$("machines").onclick = ({ target }) => {
  const mark = target.closest(".unit");
  if (mark) open(mark.place.key);
};
$("filter").oninput = filter;
document.onkeydown = (event) => {
  const { key, target } = event;
  if (key === "Escape" && detail) close();
  else if (key === "/" && target.tagName !== "INPUT") {
    event.preventDefault();
    $("filter").focus();
  } else if (/^Arrow/.test(key) && target.closest("#machines")) {
    // Left and right go from one unit or machine to the next, up and down from machine to machine.
    const sideways = /Left|Right/.test(key), step = /Left|Up/.test(key) ? -1 : 1;
    const buttons = [...$("machines").querySelectorAll(sideways ? "button" : "h3 button")].filter((button) => button.checkVisibility());
    const from = buttons.indexOf(sideways ? target : target.closest(".machine").querySelector("h3 button"));
    event.preventDefault();
    buttons[from + step]?.focus();
  }
};
