// What a page with --write can change. Each action asks first, and its outcome stays at the top of the window.
import { API, ask, read } from "./api.js";
import { cluster, machineName } from "./cluster.js";
import { $, action, fill, sentence } from "./dom.js";
import { short } from "./format.js";

function tell(text, hasFailed = false) {
  $("outcome").className = hasFailed ? "failed" : "";
  fill($("outcome"), ...(text ? [sentence(text), action("Dismiss", () => tell(""))] : []));
}

const running = new Set();

/** Do some work unless it is under way, and show the sentence that it returns, or its error. */
async function act(what, work) {
  if (running.has(what)) return;
  running.add(what);
  tell(`${what}…`);
  try {
    tell(await work());
  } catch (error) {
    tell(`${what}: ${error.message}`, true);
  }
  running.delete(what);
}

const agrees = (...sentences) => confirm(sentences.join("\n\n"));
const post = async (path, query) => (await ask("POST", `${path}?${new URLSearchParams(query)}`)).json();

export const rollBack = (application, number) => act(`Rolling ${application} back`, async () => {
  const { sentences, base } = await post("/rollback", { application, number });
  if (!agrees(`Roll ${application} back to release ${number}?`, ...sentences)) return "";
  return `Release ${(await post("/rollback", { application, number, base })).release} rolls ${application} back to ${number}.`;
});

export const restartService = (application, service) => act(`Restarting ${service} of ${application}`, async () => {
  if (!agrees(`Restart ${service} of ${application}, one replica after the other?`)) return "";
  return [`${service} of ${application} is restarted.`, ...(await post("/restart", { application, service })).warnings].join(" ");
});

export const restartUnit = (unit, machine) => act(`Restarting ${short(unit)}`, async () => {
  if (!agrees(`Restart ${short(unit)} on ${machineName(machine)}?`)) return "";
  const response = await ask("POST", `${API}/units/${encodeURIComponent(unit)}/restart?machineID=${machine}`), text = await response.text();
  if (+response.headers.get("X-Exit-Status")) throw new Error(text);
  return `${short(unit)} is restarted.`;
});

/** Return what a person should know before a drain: what `drain --dry-run` says, and the command's warning. */
async function describeDrain(id) {
  const name = machineName(id);
  if (!cluster.records.presence.has(id)) return [`Drain ${name}? It is gone, so no data move. It is missed no more, and gets nothing if it returns.`];
  const sentences = await Promise.all([
    read(`${API}/overview?drain=${id}`).then(({ drain }) => listCosts(drain), ({ message }) => [message]),
    read(`${API}/machines/${id}/volumes`).then(
      ({ unsaved }) => (unsaved.length ? [`It has these volumes without a backup: ${unsaved.join(", ")}`] : []),
      ({ message }) => [`Volumes without a backup may stay behind: ${message}`],
    ),
  ]);
  return [`Move all that runs on ${name} to other machines?`, ...listCutRuns(cluster.applications ?? [], name), ...sentences.flat()];
}

/** Return a sentence for each job that runs on the machine with this name. A page may be closed, so it does not wait for them. */
export function listCutRuns(applications, name) {
  return applications.flatMap(({ name: application, replicas = [] }) => replicas
    .filter(({ machine, last_run: run }) => machine === name && run?.result === "running")
    .map((job) => `That cuts the job ${job.name} of ${application} in three minutes. 'flotilla drain ${name}' waits for its end.`));
}

/** Return the sentences of a MachineLoss of messages/what_if.py. */
export function listCosts({ no_quorum: noQuorum, costs = [] }) {
  return [noQuorum, ...costs.map(({ text, reason }) => (reason ? `${text} (${reason})` : text))].filter(Boolean);
}

// That a drain was accepted is no outcome: the machine's state tells how far it is.
export const drain = (id) => act(`Draining ${machineName(id)}`, async () => {
  if (agrees(...await describeDrain(id))) await ask("POST", `${API}/machines/${id}/drain`);
  return "";
});

export const undrain = (id) => act(`Undraining ${machineName(id)}`, async () => {
  await ask("DELETE", `${API}/machines/${id}/drain`);
  return "";
});

export const rebalance = () => act("Rebalancing", async () => {
  const { moves } = await read(`${API}/rebalance`);
  if (!moves.length) return "The machines are even: no move would help.";
  const list = moves.map(({ name, source, target }) => `${short(name)}: ${machineName(source)} to ${machineName(target)}`).join("\n");
  if (agrees("Make these moves? Each stops its unit and starts it on the other machine.", list)) await ask("POST", `${API}/rebalance`);
  return "";
});
