// What several views show of fleetd's answers. Its words and verdicts are passed on; none is made here.
import { cluster, machineName } from "./cluster.js";
import { h, sentence, small, table, wrong } from "./dom.js";
import { bytes, short } from "./format.js";
import { toApplication, toMachine, toUnit } from "./places.js";

export const hasFailedRelease = ({ verdict, needs_attention: needsAttention }) => verdict === "failed" || Boolean(needsAttention);
export const hasFailedRun = ({ last_run: run }) => Boolean(run) && !["running", "succeeded"].includes(run.result);
export const isWrongUnit = (name) => cluster.problems.some(({ unit, is_wrong: isWrong }) => isWrong && unit === name);

export function releaseState(release) {
  const { state, verdict = "open" } = release;
  return wrong(state === "deployed" && verdict !== "proved" ? `${state}, verdict ${verdict}` : state, hasFailedRelease(release));
}

export const releaseEvidence = ({ evidence, verdict }) => evidence && verdict !== "proved" && sentence(evidence);

/** Return how many replicas run. One that is outdated answers until a release replaces it. */
export function running(replicas) {
  const lasting = replicas.filter(({ schedule, state }) => !schedule && state !== "completed");
  const up = lasting.filter(({ state }) => state === "running" || state === "outdated");
  return lasting.length > 0 && wrong(`${up.length} of ${lasting.length}`, lasting.some(({ unit }) => isWrongUnit(unit)));
}

export function address({ url }) {
  return /^https?:\/\/[^*]+$/.test(url) ? h("a", { href: url, target: "_blank", rel: "noreferrer" }, url.replace(/^https:\/\//, "")) : h("span", {}, url);
}

function problemSubject({ application, unit, machine, state }) {
  if (application) return h("a", { href: toApplication(application) }, application);
  if (unit) return h("a", { href: toUnit([unit, machine].filter(Boolean).join(" ")) }, short(unit));
  return machine ? h("a", { href: toMachine(machine) }, machineName(machine)) : h("span", {}, state ? "etcd" : "cluster");
}

/** Return a line of `flotilla status`, after a link to what it is about. */
export const problemItem = (problem) => h("li", { key: problem.text, className: problem.is_wrong ? "bad" : "off" }, problemSubject(problem), sentence(problem.text));

/** Return what would be lost with a volume's machine, as `flotilla volume ls` says it. */
export const atRisk = ({ at_risk: text, problems }) => wrong(text, text === "everything" || Boolean(problems));

export function volumeTable(statuses) {
  return table(["Volume", "Machine", "Size", "Lost with its machine"], statuses.map((status) => {
    const { volume: { name, machine, size = 0, move }, host, present = true, problems = [] } = status;
    const place = h("span", {}, h("a", { href: toMachine(machine) }, host), !present && small(wrong("away")), move && small(`moving to ${machineName(move.target)}`));
    return [`${name} ${machine}`, h("b", {}, name), place, bytes(size), h("div", {}, atRisk(status), ...problems.map(sentence))];
  }));
}
