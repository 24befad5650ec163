// The address of each view. It is behind #, like the secret, which browsers send to nobody.
export const OVERVIEW = "#/", MACHINES = "#/machines";
export const toApplication = (name, grep = "") => `#/applications/${encodeURIComponent(name)}${grep && `?${new URLSearchParams({ grep })}`}`;
export const toMachine = (id) => `${MACHINES}/${encodeURIComponent(id)}`;
export const toUnit = (key) => `#/units/${encodeURIComponent(key)}`;

/** Return the `view` that the address names, the `name` of what it shows, and the log's pattern. */
export function readPlace() {
  const [path, query] = location.hash.split("?"), [, view = "", name = ""] = path.split("/");
  const decoded = new URLSearchParams(`name=${name}`).get("name"); // unlike decodeURIComponent, this takes any text
  return { view, name: decoded, grep: new URLSearchParams(query).get("grep") ?? "" };
}

/** Keep the secret for this tab if the address has one, and put the address of a view in its place. */
export function takeSecret(before = "") {
  if (!/^#[^/]/.test(location.hash)) return;
  sessionStorage.secret = location.hash.slice(1);
  history.replaceState(null, "", before.startsWith("#/") ? before : OVERVIEW);
}
