// The view of one application: its services, volumes, jobs and releases. logs.js has its log.
import { restartService, rollBack } from "./actions.js";
import { API, read } from "./api.js";
import { REFRESH, cluster, listVolumes } from "./cluster.js";
import { $, action, byName, count, fill, folded, h, sentence, small, table, wrong } from "./dom.js";
import { ago, minute } from "./format.js";
import { GRAPHS, graph } from "./graphs.js";
import { address, hasFailedRun, isWrongUnit, problemItem, releaseEvidence, releaseState, running, volumeTable } from "./parts.js";

let figures = { name: "" };

async function readFigures(name) {
  if (figures.name !== name) figures = { name, next: 0 };
  const own = figures, { connection } = cluster;
  if (!connection || document.hidden || Date.now() < own.next) return;
  own.next = Infinity;
  const answer = await read(`${API}/applications/${name}/figures?day=1`, connection).catch(({ message }) => ({ silent: [`There are no figures: ${message}`] }));
  Object.assign(own, connection.aborted ? { next: 0 } : { answer, next: Date.now() + 1000 * REFRESH });
  if (own === figures && !$("application").hidden) drawApplication(name);
}

/** Return what verifications have shown of each copy; nothing if none was tried. */
function verified({ verified: verdicts = {} }) {
  const lines = Object.entries(verdicts).map(([copy, { finding = "unknown", evidence = "", time }]) => {
    const word = finding === "unknown" && time ? "starts, data not checked" : finding;
    return h("div", { title: evidence }, wrong(`${copy} ${word}`, finding === "failed"), small(time && ago(time)));
  });
  return lines.length > 0 && h("div", {}, ...lines);
}

function standby({ standby: time, standby_verdict: verdict }) {
  if (!verdict) return time && ago(time);
  const { finding = "unknown", evidence = "" } = verdict;
  return h("span", { title: evidence }, wrong(finding, finding === "failed"), small(time && ago(time)));
}

function serviceRow(application, name, replicas) {
  const own = figures.answer?.services?.[name], lasts = replicas.some(({ state }) => state !== "completed");
  const others = replicas.filter(({ state }) => state !== "running").slice(0, 5);
  const machines = [...new Set(replicas.map(({ machine }) => machine).filter(Boolean))].sort(byName), restarts = own?.now?.[2];
  const about = [machines.length > 4 ? count(machines.length, "machine") : machines.join(", "), restarts && `${count(restarts, "restart")} in a day`];
  const states = others.map((one) => h("p", {}, wrong(`${one.name} ${one.state}`, isWrongUnit(one.unit)), one.reason && `: ${one.reason}`));
  return [
    name,
    h("div", {}, h("b", {}, name), h("p", {}, replicas[0].image)),
    h("div", {}, running(replicas), h("p", {}, about.filter(Boolean).join(" · ")), ...states),
    ...GRAPHS.map((kind) => own && lasts && graph(own, kind)),
    cluster.session.write && lasts && action("Restart", () => restartService(application, name), `Restart ${name}`),
  ];
}

function jobRow(job) {
  const run = job.last_run, result = run && `${run.result}${run.result === "failed" ? ` (${run.status})` : ""}`;
  const last = run ? h("span", {}, wrong(result, hasFailedRun(job)), small(`${minute(run.began)} on ${run.machine}`)) : "none yet";
  const due = job.state === "running" ? "after this run" : "due";
  const next = job.next_run > Date.now() / 1000 ? minute(job.next_run) : due;
  return [`${job.name} ${job.machine}`, h("b", {}, job.name), job.schedule, last, job.next_run ? next : job.state];
}

function releaseRow(application, release) {
  const { number, state, created = 0, author, commit = "", summary, is_current: isCurrent } = release;
  const canReturn = cluster.session.write && !isCurrent && ["deployed", "monitoring"].includes(state);
  return [
    number,
    h("b", {}, `${number}${isCurrent ? ", current" : ""}`),
    releaseState(release),
    h("div", {}, summary, releaseEvidence(release)),
    [minute(created), author, commit.slice(0, 8) + commit.slice(40)].filter(Boolean).join(" · "),
    canReturn && action(`Roll back to ${number}`, () => rollBack(application, number)),
  ];
}

function drawAbout(application) {
  const { addresses = [], releases: [latest], backup } = application;
  const facts = {
    Address: addresses.length > 0 && h("span", {}, ...addresses.flatMap((one) => [address(one), " "])),
    Release: h("span", {}, `${latest.number} `, releaseState(latest), small(ago(latest.created ?? 0))),
    Backup: backup && ago(backup), Standby: standby(application), Verified: verified(application), "Clone of": application.clone_of,
  };
  fill($("about"), ...Object.entries(facts).map(([key, value]) => value && h("div", { key }, h("dt", {}, key), h("dd", {}, value))));
}

/** Draw the application of this name, and return whether the cluster has it. */
export function drawApplication(name) {
  const application = cluster.applications?.find((one) => one.name === name);
  fill($("application-title"), application || !cluster.applications ? name : `The cluster has no application ${name}`);
  $("application-parts").hidden = !application;
  if (!application) return false;
  readFigures(name);
  const { replicas = [], releases } = application, jobs = replicas.filter((one) => one.schedule);
  const services = Map.groupBy(replicas.filter((one) => !one.schedule), ({ service }) => service);
  const volumes = listVolumes().filter(({ volume }) => volume.application === name), error = cluster.data?.error;
  drawAbout(application);
  fill($("own-trouble"), ...folded(cluster.problems.filter((one) => one.application === name).map(problemItem), 6));
  const rows = [...services].map(([service, own]) => serviceRow(name, service, own));
  fill($("services"), table(["Service", "Running", ...GRAPHS.map(([title]) => title), ""], rows), ...(figures.answer?.silent ?? []).map(sentence));
  $("volumes").parentNode.hidden = !volumes.length && !(error && application.has_data);
  fill($("volumes"), error ? sentence(`Not known: ${error}`) : volumeTable(volumes));
  $("jobs").parentNode.hidden = !jobs.length;
  fill($("jobs"), table(["Job", "Schedule", "Last run", "Next run"], jobs.map(jobRow)));
  fill($("releases"), table(["Release", "State", "Changes", "Made", ""], releases.map((one) => releaseRow(name, one))));
  return true;
}
