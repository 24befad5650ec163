// The first view: is anything wrong, what would the loss of a machine cost, what was deployed last; and all applications.
import { listCosts } from "./actions.js";
import { cluster, listVolumes } from "./cluster.js";
import { $, byName, count, fill, folded, h, sentence, small, table, wrong } from "./dom.js";
import { ago, minute } from "./format.js";
import { address, atRisk, hasFailedRelease, hasFailedRun, problemItem, releaseEvidence, releaseState, running } from "./parts.js";
import { toApplication } from "./places.js";

// So many lines of each answer leave room for the other two.
const PROBLEMS = 6, LOSSES = 5, RELEASES = 3;

export const describeProblems = ({ length }) => (length ? `${count(length, "thing")} need${length === 1 ? "s" : ""} attention` : "Nothing needs attention");

function drawTrouble() {
  const { lost, notices, lacksAlarms, session } = cluster, problems = (lost && notices) || cluster.problems;
  const title = lost ? "The cluster does not answer" : describeProblems(problems);
  fill(
    $("trouble"),
    h("h2", {}, wrong(title, Boolean(lost) || problems.some((one) => one.is_wrong))),
    ...folded(problems.map(problemItem), PROBLEMS),
    lacksAlarms && h("p", { className: "note" }, `${session.no_alarms}.`),
  );
}

function drawForecast() {
  const { what_if: whatIf, error } = cluster.forecast ?? {};
  if (!whatIf) return fill($("what-if"), h("p", { className: "note" }, error ? `Not known: ${error}` : cluster.forecast ? "No machine is present." : "Asking…"));
  const { summary, may_die: mayDie, machines = [] } = whatIf, free = machines.filter((loss) => !listCosts(loss).length);
  const item = (key, ...lines) => h("li", { key }, h("b", {}, key), h("div", {}, ...lines));
  const items = machines.filter((loss) => !free.includes(loss)).map((loss) => item(loss.machine, ...listCosts(loss).map(sentence)));
  if (items.length && free.length) items.push(item(free.length > 1 ? "any other" : free[0].machine, sentence("nothing is lost")));
  return fill($("what-if"), h("p", { className: "answer" }, wrong(summary, !mayDie)), ...folded(items, LOSSES));
}

function drawDeployed() {
  const releases = cluster.applications.flatMap(({ name, releases: own }) => own.slice(0, RELEASES).map((release) => ({ name, created: 0, ...release })));
  const items = releases.sort((one, other) => other.created - one.created).slice(0, RELEASES).map((release) => {
    const { name, number, created, author, summary } = release;
    const when = h("small", { title: minute(created) }, [ago(created), author].filter(Boolean).join(" · "));
    const title = h("div", {}, h("a", { href: toApplication(name) }, `${name} ${number}`), " ", releaseState(release), " ", when);
    return h("li", { key: `${name} ${number}` }, title, summary && h("p", {}, summary), releaseEvidence(release));
  });
  fill($("deployed"), items.length ? h("ul", {}, ...items) : h("p", { className: "note" }, "The cluster has no application yet: deploy one with flotilla up."));
}

function applicationRow({ name, addresses = [], releases: [latest], replicas = [], clone_of: source }, volumes = []) {
  const jobs = replicas.filter((one) => one.schedule), failed = jobs.filter(hasFailedRun).length;
  const first = addresses.find(({ url }) => url.startsWith("http")) ?? addresses[0];
  const risks = [...Map.groupBy(volumes.filter(({ volume }) => !volume.copy_of), (one) => one.at_risk).values()];
  return [
    name,
    h("span", {}, h("a", { className: "name", href: toApplication(name) }, name), small(source && `clone of ${source}`)),
    running(replicas),
    h("span", {}, `${latest.number} `, releaseState(latest)),
    first && h("span", {}, address(first), small(addresses[1] && `+${addresses.length - 1}`)),
    jobs.length > 0 && wrong(failed ? `${failed} of ${jobs.length} failed` : String(jobs.length), failed > 0),
    cluster.data?.error ? "not known" : risks.length > 0 && h("div", {}, ...risks.map((alike) => h("div", {}, atRisk(alike.find((one) => one.problems) ?? alike[0])))),
  ];
}

function drawList(words) {
  const troubled = new Set(cluster.problems.filter((one) => one.is_wrong).map((one) => one.application));
  const isWrong = ({ name, releases: [latest] }) => hasFailedRelease(latest) || troubled.has(name);
  const volumes = Map.groupBy(listVolumes(), ({ volume }) => volume.application);
  const ordered = cluster.applications.toSorted((one, other) => isWrong(other) - isWrong(one) || byName(one.name, other.name));
  const rows = ordered.map((one) => applicationRow(one, volumes.get(one.name))).filter((cells) => {
    const text = cells.map((cell) => cell?.textContent ?? "").join(" ").toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const headings = ["Application", "Running", "Release", "Address", "Jobs", "Lost with its machine"];
  $("list").hidden = !ordered.length;
  fill($("list"), rows.length ? table(headings, rows) : h("p", { className: "note" }, "No application has these words."));
}

/** Draw the view, with those applications whose rows have all of these words. */
export function drawOverview(words) {
  drawTrouble();
  $("answers").hidden = !cluster.applications;
  if (!cluster.applications) return;
  drawForecast();
  drawDeployed();
  drawList(words);
}
