// The view of all machines with their units. It redraws only what has changed, as there may be thousands.
import { cluster, isGone, machineName, named } from "./cluster.js";
import { $, byName, h } from "./dom.js";
import { second, short } from "./format.js";
import { toMachine, toUnit } from "./places.js";

// What stands beside the machines, with units that are on none.
const NOWHERE = "no machine", INACTIVE = "inactive";
const LOST = "machine gone";
// Names are drawn for up to so many units, as nobody could read more.
const NAMED = 120;
const STANDINGS = {
  up: ["up", "running"], starting: ["busy", "starting"], ended: ["off", "ended"],
  failed: ["bad", "failed"], looping: ["bad", "keeps restarting"], refused: ["bad", "cannot start"],
};

const tiles = new Map(), marks = new Map(), drawn = new Map();
const isMachine = (id) => id !== NOWHERE && id !== INACTIVE;
export const tileName = (id) => (isMachine(id) ? machineName(id) : id);
export const findPlace = (key) => marks.get(key)?.place;
export const listPlaces = (id) => [...(tiles.get(id)?.units.children ?? [])].map((mark) => mark.place);

/** Return fleetd's word for a machine. The records tell of a death and of a drain's beginning a moment before it does. */
export function machineState(id) {
  if (isGone(id)) return "gone";
  const state = cluster.machines.find((one) => one.id === id)?.state;
  if (cluster.records.drain.has(id)) return state === "drained" || state === "faulty" ? state : "draining";
  return state === "faulty" ? state : "ready";
}

/** Return where a unit is, and how it does there: one place, one for each machine of a global unit, none for a template. */
function placesOf(name) {
  const { records } = cluster, unit = records.unit.get(name), states = records.state.get(name) ?? new Map();
  if (!unit || /@\.[a-z]+$/.test(name)) return [];
  if (unit.global) return [...states].map(([machine, state]) => ({ key: `${name} ${machine}`, name, machine, ...describe(unit, {}, machine, state) }));
  const target = records.target.get(name) ?? {}, machine = unit.desired === "inactive" ? INACTIVE : target.machine ?? NOWHERE;
  return [{ key: name, name, machine, ...describe(unit, target, machine, states.get(machine)) }];
}

function describe(unit, target, machine, state) {
  const is = ([look, word], reason = target.reason) => ({ look, word, reason });
  if (machine === INACTIVE) return is(["off", "inactive"], "");
  if (machine === NOWHERE) return is(target.stuck ? ["bad", "no machine"] : /^has run/.test(target.reason) ? ["off", "ended"] : ["busy", "waiting"]);
  if (isGone(machine)) return is(["bad", LOST]);
  if (!state) return is(["busy", "starting"]);
  if (unit.desired === "loaded" && state.standing !== "up" && !state.error) return is(["off", "stopped"]);
  if (state.active === "deactivating") return is(["busy", "stopping"]);
  return is(STANDINGS[state.standing], state.error || target.reason);
}

function tileOf(id) {
  if (tiles.has(id)) return tiles.get(id);
  const name = tileName(id), title = h("a", { href: toMachine(id) }, name), note = h("em"), units = h("div", { className: "units" });
  const li = h("li", { className: "machine" }, h("h3", {}, title, note), units);
  li.tile = { id, li, title, note, units, name };
  // Those that are no machines come last.
  const follows = (other) => (isMachine(id) - isMachine(other.id) || byName(other.name, name)) > 0;
  let next = null;
  for (let other = $("machines").lastChild; other && follows(other.tile); other = other.previousSibling) next = other;
  $("machines").insertBefore(li, next);
  tiles.set(id, li.tile);
  return li.tile;
}

function label(mark) {
  if (!mark.firstChild) mark.append(h("span", {}, short(mark.place.name)), " ", h("em"));
  mark.lastChild.textContent = mark.place.word;
}

function put(place) {
  if (!marks.has(place.key)) marks.set(place.key, h("a", { id: `unit:${place.key}`, href: toUnit(place.key) }));
  const mark = marks.get(place.key), { units } = tileOf(place.machine);
  if (mark.parentNode !== units) {
    const hasFocus = mark === document.activeElement;
    let next = null;
    for (let other = units.lastChild; other && byName(other.place.name, place.name) > 0; other = other.previousSibling) next = other;
    units.insertBefore(mark, next);
    if (hasFocus) mark.focus({ preventScroll: true });
  }
  mark.place = place;
  mark.className = `unit ${place.look}`;
  if (mark.firstChild) label(mark);
  mark.title = `${short(place.name)}: ${place.word}${place.reason ? `, ${named(place.reason)}` : ""}`;
}

/** Draw units anew, each at its place; marks that move are seen to move. */
function drawUnits(names, isNews) {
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
      if (isNews) noteChange(before.find(({ key }) => key === place.key), place);
    }
    if (now.length) drawn.set(name, now); else drawn.delete(name);
  }
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  for (const [mark, from] of moved) {
    const to = mark.getBoundingClientRect();
    mark.animate([{ transform: `translate(${from.x - to.x}px, ${from.y - to.y}px)` }, { transform: "none" }], { duration: 600, easing: "ease-in-out" });
  }
}

function noteChange(old, { name, machine, look, word }) {
  const where = tileName(machine);
  if (old && old.machine !== machine) note(`${short(name)} moved from ${tileName(old.machine)} to ${where}`);
  else if (look !== "busy" && word !== LOST && old?.word !== word) note(machine === word ? `${short(name)}: ${word}` : `${short(name)}: ${word} on ${where}`);
}

function note(text) {
  const log = $("log");
  if (!log.querySelector("time")) log.replaceChildren();
  log.prepend(h("li", {}, h("time", {}, second(Date.now() / 1000)), text));
  while (log.children.length > 100) log.lastChild.remove();
}

function drawMachine(id) {
  const machine = cluster.records.presence.get(id), isKnown = machine || isGone(id);
  if (!isKnown && !tiles.get(id)?.units.firstChild) {
    tiles.get(id)?.li.remove();
    tiles.delete(id);
    return;
  }
  const tile = tileOf(id), state = isKnown ? machineState(id) : "none", { childElementCount: units } = tile.units;
  if (tile.state && isKnown && tile.state !== state && cluster.connection) note(`${tileName(id)} is ${state}`);
  tile.state = state;
  tile.li.className = `machine ${state}`;
  tile.title.textContent = tileName(id);
  const faults = Object.keys(machine?.faults ?? {}).join(", "), usual = machine?.warnings ? "warning" : units;
  tile.note.textContent = faults ? `${faults} fault` : ["ready", "none"].includes(state) ? usual : state;
}

/** Draw the units with these names and the machines with these ids; all for null. */
export function drawRecords(changedUnits, changedMachines) {
  const { unit, presence, notices } = cluster.records;
  const units = changedUnits ?? new Set([...unit.keys(), ...drawn.keys()]);
  const machines = changedMachines ?? new Set([...presence.keys(), ...Object.keys(notices.machines), ...tiles.keys()]);
  // What a machine's coming or going makes of the units that were there.
  for (const id of machines) for (const { name } of listPlaces(id)) units.add(name);
  for (const name of units) for (const place of drawn.get(name) ?? []) machines.add(place.machine);
  // In their order, in which each finds its place at once.
  for (const id of [...machines].sort((one, other) => byName(tileName(one), tileName(other)))) tileOf(id);
  drawUnits(units, Boolean(changedUnits));
  for (const name of units) for (const place of drawn.get(name) ?? []) machines.add(place.machine);
  for (const id of machines) drawMachine(id);
}

/** Draw the machines whose state fleetd has changed. */
export function drawStates() {
  for (const { id, state } of cluster.machines) if (tiles.has(id) && tiles.get(id).state !== state) drawMachine(id);
}

/** Show only what has all of these words, and names as long as there is room for them. */
export function filterMachines(words) {
  let shown = 0, some = false;
  for (const { id, li, units } of tiles.values()) {
    const machine = cluster.records.presence.get(id), metadata = Object.entries({ ...machine?.metadata, ...Object.fromEntries(cluster.records.metadata.get(id) ?? []) });
    const about = `${tileName(id)} ${id} ${machine?.primaryIP} ${li.className} ${metadata.map((pair) => pair.join("=")).join(" ")}`.toLowerCase();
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
  $("nothing").hidden = some || !words.length;
  if (document.body.classList.toggle("named", shown <= NAMED)) for (const mark of marks.values()) if (!mark.hidden && !mark.firstChild) label(mark);
}

// Left and right go from one unit or machine to the next, up and down from machine to machine.
$("machines").onkeydown = (event) => {
  const { key, target } = event, isSideways = /Left|Right/.test(key), step = /Left|Up/.test(key) ? -1 : 1;
  if (!key.startsWith("Arrow") || event.altKey || event.metaKey) return; // with those it is Back or Forward
  const links = [...$("machines").querySelectorAll(isSideways ? "a" : "h3 a")].filter((link) => link.checkVisibility());
  event.preventDefault();
  links[links.indexOf(isSideways ? target : target.closest(".machine").querySelector("h3 a")) + step]?.focus();
};
