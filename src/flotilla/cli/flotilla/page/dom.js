// Builds and updates elements. A text is never taken for HTML.
export const $ = (id) => document.getElementById(id);
export const byName = new Intl.Collator("en", { numeric: true }).compare;

/** Return an element with properties and children. The property `key` identifies it among its siblings for `fill`. */
export function h(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children.filter(Boolean));
  return element;
}

export const wrong = (text, isWrong = true) => h("span", { className: isWrong ? "wrong" : "" }, text);
export const small = (text) => text && h("small", {}, " ", text);
export const action = (text, onclick, ariaLabel = null) => h("button", { className: "action", onclick, ariaLabel }, text);
export const count = (number, noun) => `${number.toLocaleString("en")} ${noun}${number === 1 ? "" : "s"}`;

/** Return a sentence of fleetd, in which one click selects a command that it advises. */
export function sentence(text) {
  const parts = text.split(/(?<=')((?:flotilla|fleetctl|systemctl|journalctl) [^']+)(?=')/);
  return h("p", {}, ...parts.map((part, index) => (index % 2 ? h("code", {}, part) : part)));
}

/** Return a table. A row is its key and its cells; each cell has its heading, which a narrow window shows beside it. */
export function table(headings, rows) {
  const cell = (content, index) => {
    const element = h("td", {}, content);
    element.dataset.heading = headings[index];
    return element;
  };
  const head = h("tr", {}, ...headings.map((text) => h("th", { scope: "col" }, text)));
  return h("table", {}, h("thead", {}, head), h("tbody", {}, ...rows.map(([key, ...cells]) => h("tr", { key }, ...cells.map(cell)))));
}

/** Return the first so many items as a list, and the others folded away. */
export function folded(items, most) {
  const rest = items.length > most && h("details", {}, h("summary", {}, `${items.length - most} more`), h("ul", {}, ...items.slice(most)));
  return [h("ul", {}, ...items.slice(0, most)), rest];
}

function update(old, fresh) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return old;
  }
  for (const name of old.getAttributeNames()) if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  old.onclick = fresh.onclick;
  updateChildren(old, [...fresh.childNodes]);
  return old;
}

function updateChildren(parent, children) {
  const identify = (node, index) => `${node.nodeName} ${node.key ?? index}`;
  const olds = new Map([...parent.childNodes].map((node, index) => [identify(node, index), node]));
  const nodes = children.map((fresh, index) => {
    const old = olds.get(identify(fresh, index));
    olds.delete(identify(fresh, index));
    return old ? update(old, fresh) : fresh;
  });
  const kept = new Set(nodes);
  for (const node of [...parent.childNodes]) if (!kept.has(node)) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) if (node === next) next = next.nextSibling; else parent.insertBefore(node, next);
}

/** Give an element these children by changing only what differs, so that focus, selection and open folds stay. */
export function fill(element, ...children) {
  const focused = document.activeElement;
  updateChildren(element, [...h("div", {}, ...children).childNodes]);
  if (focused !== document.activeElement) focused.focus({ preventScroll: true }); // its row has moved
}
