// Draws the figures of a service: each as it is now, above its last day.
import { h } from "./dom.js";
import { bytes } from "./format.js";

const SLOT = 300, SLOTS = 288;
const percent = (part) => `${(100 * part).toFixed(part < 0.1 ? 1 : 0)} %`;
// Each with what it takes of [cpu, memory, restarts, requests, errors, latency] over so many minutes, and its words.
export const GRAPHS = [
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

/** Return the points of a Day of messages/overview.py, each as its slot and its six figures. */
function unpackDay([first, packed]) {
  const data = new DataView(Uint8Array.from(atob(packed), (one) => one.charCodeAt(0)).buffer);
  const read = (point) => Array.from({ length: 6 }, (_, field) => data.getFloat32(24 * point + 4 * field, true));
  return Array.from({ length: data.byteLength / 24 }, (_, point) => [first + point, read(point)]);
}

/** Return the graph of one figure. A time without a measurement has no bar. */
export function graph({ now = [0, 0, 0, 0, 0, 0], day = [0, ""] }, [title, take, words]) {
  const newest = Math.floor(Date.now() / 1000 / SLOT), height = 28;
  const points = unpackDay(day).map(([slot, usage]) => [slot - newest + SLOTS - 1, take(usage, SLOT / 60)]).filter(([x, value]) => x >= 0 && value);
  const most = Math.max(...points.map(([, value]) => value), 0), value = take(now, 1);
  const bars = points.map(([x, one]) => `M${x + 0.5} ${height}v${-Math.max(height * one / most, 1).toFixed(1)}`).join("");
  const label = most ? `${title} in the last day: at most ${words(most)}` : `${title}: nothing in the last day`;
  const picture = svg("svg", { viewBox: `0 0 ${SLOTS} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": label }, svg("title", {}, label), svg("path", { d: bars }));
  return h("div", { className: `graph${title === "5xx" && most ? " errors" : ""}` }, h("span", { textContent: value === null ? "–" : words(value) }), h("small", { textContent: most ? `max ${words(most)}` : "" }), picture);
}
