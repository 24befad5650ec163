// Keeps what fleetd says of the cluster up to date, and knows when that has stopped.
import { API, read, readLines, sleep } from "./api.js";

// Seconds between two readings of what no record tells of, such as the runs of jobs.
export const REFRESH = 15;
// A machine without power closes no connection. So it is asked this often, and has this long to answer.
const PULSE = 2, PATIENCE = 5;

const emptyRecords = () => ({
  application: new Map(), presence: new Map(), drain: new Map(), metadata: new Map(), unit: new Map(), target: new Map(), state: new Map(),
  notices: { etcd: {}, machines: {} },
});

export const cluster = {
  session: { name: "", write: false },
  records: emptyRecords(),
  // The lists of an Overview of messages/overview.py; `applications` is null until the first has come.
  applications: null, machines: [], problems: [], lacksAlarms: false,
  // Each is fleetd's answer, or has the `error` that came in its place: an old answer would promise too much.
  forecast: null, data: null,
  // While connected, a signal that is aborted when that ends. Else `lost` says why, and `notices` are those of a machine without a quorum.
  connection: null, lost: "", notices: null,
  // When etcd's data have last come, in seconds since the epoch.
  heard: 0,
};

/** What the page does after a change. `records` gets the names of units and the ids of machines, or null for all. */
export const listeners = { records() {}, change() {} };

export const isGone = (id) => !cluster.records.presence.has(id) && id in cluster.records.notices.machines;

export function machineName(id) {
  const { presence, notices } = cluster.records, machine = presence.get(id);
  return machine?.name || machine?.primaryIP || notices.machines[id]?.split("/")[0] || id.slice(0, 8);
}

/** Return a sentence of fleetd with names in place of machine ids. */
export const named = (text) => text?.replace(/\b[0-9a-f]{32}\b/g, machineName);

/** Return the volumes that have a record, and are no old copies. */
export const listVolumes = () => (cluster.data?.volumes ?? []).filter(({ kind = "volume", volume }) => kind === "volume" && !volume.kept_until);

function enter(records, { kind, machine, name, record }) {
  const map = records[kind];
  if (kind === "notices") records.notices = record ?? emptyRecords().notices;
  else if (kind === "state" || kind === "metadata") {
    const [outer, inner] = kind === "state" ? [name, machine] : [machine, name];
    if (!map.has(outer)) map.set(outer, new Map());
    if (record === undefined) map.get(outer).delete(inner); else map.get(outer).set(inner, record);
  } else if (record === undefined) map.delete(name ?? machine); else map.set(name ?? machine, record);
  // A machine that dies is missed until fleetd says that it is not.
  if (kind === "presence" && record) records.notices.machines[machine] ??= [record.name, record.primaryIP].filter(Boolean).join("/");
}

async function readOverview(signal) {
  const { applications = [], machines = [], problems = [], lacks_alarms: lacksAlarms } = await read(`${API}/overview?addresses=1`, signal);
  Object.assign(cluster, { applications, machines, problems, lacksAlarms, heard: Date.now() / 1000 });
}

async function readPart(name, path, signal) {
  const answer = await read(path, signal).catch((error) => ({ error: error.message }));
  if (!signal.aborted) cluster[name] = answer;
}

/** Read again after each "stale" event, with a pause of at least so many seconds, and so many times what a reading takes. */
async function keepReading(changes, signal, least, factor, work) {
  while (!signal.aborted) {
    const next = new Promise((resolve) => { changes.addEventListener("stale", resolve, { once: true }); }), begun = Date.now();
    await work();
    listeners.change();
    await Promise.all([next, sleep(Math.max(least, factor * (Date.now() - begun) / 1000))]);
  }
}

async function watchSilence(changes, signal) {
  for (;;) {
    await sleep(PULSE);
    await read(`${API}/notices`, signal, PATIENCE);
    if (Date.now() / 1000 > cluster.heard + REFRESH && !document.hidden) changes.dispatchEvent(new Event("stale"));
  }
}

/** Enter the rest of a stream of records. Those that come together are drawn together. */
async function followRecords(stream, changes) {
  let units = new Set(), machines = new Set(), timer = 0;
  const draw = () => {
    listeners.records(units, machines);
    changes.dispatchEvent(new Event("stale"));
    [units, machines, timer] = [new Set(), new Set(), 0];
  };
  for await (const line of stream) {
    for (const change of line ?? []) {
      const ids = change.kind === "notices" ? Object.keys({ ...cluster.records.notices.machines, ...change.record?.machines }) : [change.machine];
      for (const id of ids) if (id) machines.add(id);
      if (change.name && change.kind !== "metadata" && change.kind !== "application") units.add(change.name);
      enter(cluster.records, change);
      timer ||= setTimeout(draw, 30);
    }
  }
  throw new Error("fleetd has ended the connection");
}

/** Read all records, and then what changes, until that throws. */
async function follow(changes, signal) {
  const stream = readLines(`${API}/records`, signal), records = emptyRecords();
  // An empty line follows all that there is. What was known before stays until then.
  for (let line; (line = await stream.next()).value !== null;) {
    if (line.done) throw new Error("fleetd has ended the connection");
    for (const change of line.value) enter(records, change);
  }
  cluster.records = records;
  listeners.records(null, null);
  const connect = async () => {
    await readOverview(signal);
    Object.assign(cluster, { connection: signal, lost: "", notices: null });
  };
  await Promise.all([
    followRecords(stream, changes),
    keepReading(changes, signal, 1, 5, connect),
    keepReading(changes, signal, 2, 10, () => readPart("data", `${API}/volumes`, signal)),
    keepReading(changes, signal, 5, 30, () => readPart("forecast", `${API}/overview?what_if=1`, signal)),
  ]);
}

export async function stayConnected() {
  for (;;) {
    const attempt = new AbortController(), changes = new EventTarget();
    try {
      cluster.session = await read("/session");
      await Promise.all([follow(changes, attempt.signal), watchSilence(changes, attempt.signal)]);
    } catch (error) {
      attempt.abort();
      Object.assign(cluster, { connection: null, lost: error.message });
    }
    listeners.change();
    cluster.notices = await read(`${API}/notices`, null, PULSE).then(({ notices = [] }) => notices, () => null);
    await sleep(1);
  }
}
