// Shows the view that the address names, under a header that says whether it is live.
import { rebalance } from "./actions.js";
import { drawApplication } from "./application.js";
import { cluster, isGone, listeners, stayConnected } from "./cluster.js";
import { drawDetail } from "./detail.js";
import { $, count, fill, h, wrong } from "./dom.js";
import { ago, second } from "./format.js";
import { showLogs } from "./logs.js";
import { drawRecords, drawStates, filterMachines } from "./machines.js";
import { describeProblems, drawOverview } from "./overview.js";
import { MACHINES, OVERVIEW, readPlace, takeSecret, toApplication } from "./places.js";

const readFilter = () => $("filter").value.toLowerCase().split(/\s+/).filter(Boolean);

function listFacts(isOverview) {
  const { records: { presence, notices }, problems } = cluster, members = Object.values(notices.etcd);
  const gone = Object.keys(notices.machines).filter(isGone).length;
  return [
    !isOverview && problems.length > 0 && h("a", { href: OVERVIEW }, wrong(describeProblems(problems), problems.some((one) => one.is_wrong))),
    h("span", {}, count(presence.size, "machine"), gone > 0 && ", ", gone > 0 && wrong(`${gone} gone`)),
    members.length > 0 && wrong(`${members.filter(Boolean).length} of ${members.length} members of etcd`, members.includes(false)),
  ];
}

function drawHeader(isOverview, isMachines) {
  const { session: { name, write }, connection, lost, heard, problems } = cluster;
  document.title = [lost ? "Not connected" : problems.length && describeProblems(problems), name || "flotilla"].filter(Boolean).join(" · ");
  fill($("name"), name || "flotilla");
  // Without a connection these would be claims about now.
  fill($("facts"), ...(connection ? listFacts(isOverview) : [!lost && "Connecting…"]));
  $("to-overview").ariaCurrent = isOverview ? "page" : null;
  $("to-machines").ariaCurrent = isMachines ? "page" : null;
  $("filter").hidden = !isOverview && !isMachines;
  $("rebalance").hidden = !write || !isMachines;
  $("lost").hidden = !lost;
  fill($("lost-why"), lost && `Not connected: ${lost}.`);
  fill($("lost-since"), heard > 0 && `What you see is from ${second(heard)}, ${ago(heard)}.`);
  document.body.toggleAttribute("data-live", Boolean(connection));
}

function draw() {
  const { view, name, grep } = readPlace(), isMachines = view === "machines" || view === "units";
  const isApplication = view === "applications" && Boolean(name), isOverview = !isMachines && !isApplication;
  drawHeader(isOverview, isMachines);
  $("overview").hidden = !isOverview || !(cluster.applications || cluster.lost);
  $("application").hidden = !isApplication;
  // In a cluster of plain units they take the place of the applications.
  $("fleet").hidden = !isMachines && !(isOverview && cluster.applications?.length === 0);
  if (isOverview) drawOverview(readFilter());
  showLogs(isApplication && drawApplication(name) ? name : "", grep);
  drawStates();
  drawDetail(view === "units" ? name : "", view === "machines" ? name : "");
}

let place = {}, opener = null;

/** Draw the view at a new address, and take the focus there. */
function navigate() {
  const before = place, wasOpen = !$("detail").hidden, focused = document.activeElement;
  place = readPlace();
  $("grep").value = place.grep;
  draw();
  if (before.view === place.view && before.name === place.name) return;
  if (!$("detail").hidden) {
    if (focused.closest("#machines")) opener = focused;
    $("detail-title").focus();
  } else if (wasOpen && opener?.checkVisibility()) opener.focus();
  else if (before.view !== undefined) {
    $($("application").hidden ? "main" : "application-title").focus({ preventScroll: true });
    scrollTo(0, 0);
  }
}

listeners.change = draw;
listeners.records = (units, machines) => {
  drawRecords(units, machines);
  filterMachines(readFilter());
  if (!$("fleet").hidden) draw();
};
onhashchange = ({ oldURL }) => {
  takeSecret(new URL(oldURL).hash);
  navigate();
};
document.onvisibilitychange = draw;
document.onkeydown = (event) => {
  if (event.key === "Escape" && !$("detail").hidden) location.hash = MACHINES;
  else if (event.key === "/" && event.target.tagName !== "INPUT") {
    event.preventDefault();
    $($("filter").hidden ? "grep" : "filter").focus();
  }
};
$("filter").oninput = () => {
  filterMachines(readFilter());
  draw();
};
$("grep").onsearch = $("grep").onkeydown = ({ type, key }) => {
  if (type === "search" || key === "Enter") location.hash = toApplication(place.name, $("grep").value);
};
$("rebalance").onclick = rebalance;
setInterval(() => document.hidden || draw(), 2000); // ages grow

takeSecret();
navigate();
stayConnected();
