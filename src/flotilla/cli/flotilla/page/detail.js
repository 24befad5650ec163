// The panel about one machine or unit.
import { drain, restartUnit, undrain } from "./actions.js";
import { API, read, readTexts, sleep } from "./api.js";
import { cluster, isGone, listVolumes, named } from "./cluster.js";
import { $, action, fill, h, sentence, small, wrong } from "./dom.js";
import { day, short } from "./format.js";
import { findPlace, listPlaces, machineState, tileName } from "./machines.js";
import { volumeTable } from "./parts.js";
import { toUnit } from "./places.js";

// systemd's unit that stands for the whole machine.
const MACHINE = "-.slice";

// What is being read for the panel: its `subject`, over which `connection`, and the `load` of each unit of a machine.
let shown = {};

/** Read what a machine and its units take. */
async function followLoad(id, signal) {
  const own = shown;
  for (let before; !signal.aborted; await sleep(own.load ? 5 : 1)) {
    const now = await read(`${API}/machines/${id}/usage`, signal).catch(() => null);
    own.load = before && now && Object.fromEntries(Object.entries(now.units).map(([name, { cpu = 0, memory = 0 }]) => {
      const part = Math.max(cpu - (before.units[name]?.cpu ?? cpu), 0) / (now.at - before.at);
      return [name, `${(100 * part).toFixed(1)} % of a processor, ${Math.round(memory / 2 ** 20).toLocaleString("en")} MiB`];
    }));
    before = now;
    if (!signal.aborted) drawMachine(id);
  }
}

function formatUnitFile({ options }) {
  const sections = Map.groupBy(options, ({ section }) => section);
  return [...sections].map(([section, members]) => `[${section}]\n${members.map(({ name, value }) => `${name}=${value ?? ""}\n`).join("")}`).join("\n");
}

async function followUnit({ name, machine }, signal) {
  const path = `${API}/units/${encodeURIComponent(name)}`, journal = $("journal");
  read(path, signal).then(formatUnitFile, ({ message }) => message).then((text) => signal.aborted || fill($("unit-file"), text));
  journal.replaceChildren();
  if (!cluster.records.presence.has(machine)) return;
  try {
    for await (const text of readTexts(`${path}/journal?machineID=${machine}&lines=200&follow=1`, signal)) {
      const isAtEnd = journal.scrollHeight - journal.scrollTop - journal.clientHeight < 40;
      journal.append(text);
      while (journal.childNodes.length > 1000) journal.firstChild.remove();
      if (isAtEnd) journal.scrollTop = journal.scrollHeight;
    }
  } catch (error) {
    if (!signal.aborted) journal.append(`\n${error.message}`);
  }
}

function drawParts(title, facts, problems, button, ...more) {
  fill($("detail-title"), title);
  fill($("detail-facts"), ...Object.entries(facts).flatMap(([key, value]) => (value ? [h("dt", { key }, key), h("dd", { key }, value)] : [])));
  fill($("detail-trouble"), ...problems.map(({ text }) => sentence(text)));
  fill($("actions"), cluster.session.write && button);
  fill($("detail-more"), ...more);
}

function drawUnit({ name, machine, word, reason }) {
  const { state: states, target, presence } = cluster.records, state = states.get(name)?.get(machine);
  const facts = { State: state && state.sub !== word ? `${word} (${state.sub})` : word, Machine: tileName(machine), Why: named(reason), "Moved, as": named(target.get(name)?.moved) };
  drawParts(short(name), facts, cluster.problems.filter(({ unit }) => unit === name), presence.has(machine) && action("Restart", () => restartUnit(name, machine)));
}

function drawMachine(id) {
  const { presence, metadata, drain: drains, state: states, notices } = cluster.records, machine = presence.get(id) ?? {};
  const state = presence.has(id) || isGone(id) ? machineState(id) : "";
  const pairs = Object.entries({ ...machine.metadata, ...Object.fromEntries(metadata.get(id) ?? []) }).filter(([, value]) => value);
  const volumes = listVolumes().filter(({ volume }) => volume.machine === id);
  const copies = (cluster.data?.volumes ?? []).filter(({ kind, volume }) => kind === "standby" && volume.machine === id).map(({ volume }) => volume.name);
  const left = [...[...states].filter(([, places]) => places.has(id)).map(([name]) => short(name)), ...copies];
  const facts = {
    State: state && wrong(state, state === "gone" || state === "faulty"), Left: drains.has(id) && state !== "drained" && left.join(", "),
    Address: machine.primaryIP ?? notices.machines[id]?.split("/").pop(), Load: shown.load?.[MACHINE], Id: state && id,
    Metadata: pairs.map((pair) => pair.join("=")).join(", "), Certificates: machine.certificatesEnd && `until ${day(machine.certificatesEnd)}`,
    Warnings: machine.warnings?.join("; "),
  };
  const units = listPlaces(id).map(({ key, name, look, word }) => h("a", { key, className: `unit ${look}`, href: toUnit(key) }, h("span", {}, short(name)), " ", h("em", {}, word), small(shown.load?.[name])));
  const button = state && (drains.has(id) ? action("Undrain", () => undrain(id)) : action("Drain", () => drain(id)));
  const problems = cluster.problems.filter((one) => one.machine === id);
  drawParts(tileName(id), facts, problems, button, h("div", { className: "units" }, ...units), volumes.length > 0 && volumeTable(volumes));
}

/** Show the unit with this key, or the machine with this id, or neither. What is read for it resumes with the connection. */
export function drawDetail(unit, id) {
  const place = findPlace(unit), machine = place?.machine ?? id, isPresent = cluster.records.presence.has(machine);
  const subject = `${unit} ${machine} ${isPresent}`, connection = document.hidden ? null : cluster.connection;
  if (subject !== shown.subject || connection !== shown.connection) {
    if (subject !== shown.subject) for (const part of ["journal", "unit-file"]) $(part).replaceChildren();
    shown.stop?.abort();
    shown = { subject, connection, stop: new AbortController() };
    const signal = connection && AbortSignal.any([connection, shown.stop.signal]);
    if (signal && place) followUnit(place, signal); else if (signal && isPresent) followLoad(id, signal);
  }
  $("detail").hidden = !unit && !id;
  $("unit-file").parentNode.hidden = !place;
  $("journal").hidden = !place || !isPresent;
  if (place) drawUnit(place);
  else if (unit) drawParts(short(unit), { State: cluster.heard && "the cluster has no such unit" }, [], null);
  else if (id) drawMachine(id);
}
