// Elements, numbers, times and advice as the page writes them.
export const $ = id => document.getElementById(id);

// Marks of direction are invisible, and make a name look like another name.
const directionMarks = /[\u061c\u200e\u200f\u2029\u202a-\u202e\u2066-\u2069]/g;
const rightToLeft = "[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]";
const rightToLeftWords = new RegExp(`(${rightToLeft}+(?:[ _-]+${rightToLeft}+)*)`, "u");

export const escaped = letter => "\\u" + letter.charCodeAt(0).toString(16).padStart(4, "0");

// unmarked writes the marks of direction as escapes. Tooltips, titles and options need it, because they bypass make.
export const unmarked = text => String(text ?? "").replace(directionMarks, escaped);

// nodesOf returns the content that shows a text in the element e. Words in Hebrew or Arabic would pull the numbers
// beside them to their left, so each phrase is isolated. A bdi holds a single name, and is isolated as a whole.
function nodesOf(e, text) {
  const parts = e.matches("bdi, option") ? [unmarked(text)] : unmarked(text).split(rightToLeftWords);
  return parts.map((part, i) => i % 2 ? make("bdi", part) : part).filter(Boolean);
}

// Everything from the cluster is set by make, wrap or setText: as text, never as markup, and in its order.
export function make(tag, text, cls) {
  const e = document.createElement(tag);
  if (text !== undefined) e.append(...nodesOf(e, text));
  if (cls) e.className = cls;
  return e;
}

// wrap returns an element with children, which are elements or text.
export function wrap(tag, ...children) {
  const e = make(tag);
  e.append(...children.flatMap(child => child instanceof Node ? child : nodesOf(e, child)));
  return e;
}

// shape is make for SVG.
export function shape(tag, attributes, text = "") {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  e.textContent = unmarked(text);
  return e;
}

// row returns a row of a table for setItems.
export function row(id, ...cells) {
  const tr = wrap("tr", ...cells);
  tr.dataset.id = id;
  return tr;
}

export function button(text, data, cls) {
  const b = make("button", text, cls);
  b.type = "button";
  Object.assign(b.dataset, data);
  return b;
}

// setText leaves equal text alone, so that a selection stays and a screen reader does not repeat it.
export function setText(e, text) { if (e.textContent !== unmarked(text)) e.replaceChildren(...nodesOf(e, text)) }

// setChildren changes only what differs, so that the focus, a selection and a click that has begun stay.
export function setChildren(e, children) {
  if (children.length !== e.childNodes.length) return e.replaceChildren(...children);
  children.forEach((c, i) => update(e.childNodes[i], c));
}

function update(old, now) {
  if (old.isEqualNode(now)) return;
  if (!now.tagName || now.tagName !== old.tagName) return old.replaceWith(now);
  for (const name of old.getAttributeNames()) if (!now.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of now.attributes) old.setAttribute(name, value);
  (now.tagName === "UL" ? setItems : setChildren)(old, [...now.childNodes]);
}

// setItems is setChildren for elements with a data-id. An item keeps its element while other items come and go.
export function setItems(e, items) {
  const old = new Map([...e.children].map(item => [item.dataset.id, item]));
  const wanted = new Set(items.map(item => item.dataset.id));
  for (const [id, item] of old) if (!wanted.has(id)) item.remove();
  const focused = document.activeElement;
  items.forEach((item, i) => {
    const kept = old.get(item.dataset.id) ?? item;
    if (kept !== item) update(kept, item);
    if (kept !== e.children[i]) e.insertBefore(kept, e.children[i] ?? null);
  });
  if (focused !== document.activeElement) focused?.focus({preventScroll: true}); // An element that moves loses the focus.
}

// decimalsOf returns how many decimals of a measured number people read.
export function decimalsOf(n) {
  const size = Math.abs(n);
  if (size === 0) return 0;
  return size >= 10 ? 1 : size >= 1 ? 2 : 2 - Math.floor(Math.log10(size));
}

// rounded shortens a field's decimal fraction. A position or a version needs all its digits.
function rounded({name, text}) {
  const isExact = /(^|[._-])(lat|latitude|lon|lng|longitude|version)$/i.test(name);
  if (isExact || !/^-?\d+\.\d+$/.test(text)) return text;
  const decimals = decimalsOf(+text);
  return decimals < text.split(".")[1].length && decimals <= 20 ? (+text).toFixed(decimals) : text;
}

export const number = n => n.toLocaleString("en");

// bytes writes a size as edgectl does.
export function bytes(n) {
  if (n < 0) return "–";
  const units = ["B", "KiB", "MiB", "GiB"];
  let i = 0;
  while (n >= 1024 && i < units.length - 1) { n /= 1024; i++ }
  return n.toFixed(i ? 1 : 0) + " " + units[i];
}
export const clock = t => new Date(t).toLocaleTimeString([], {hour: "2-digit", minute: "2-digit", second: "2-digit"});
export function when(t) {
  const d = new Date(t);
  if (Number.isNaN(d.getTime())) return String(t);
  return (d.toDateString() === new Date().toDateString() ? "" : d.toLocaleDateString() + " ") + clock(t);
}

export const count = (n, word) => number(n) + " " + word + (n === 1 ? "" : "s");

export function duration(ms) {
  const s = Math.max(0, ms) / 1000;
  if (s < 59.5) return Math.round(s) + " s";
  if (s < 5400) return Math.round(s / 60) + " min";
  if (s < 171000) return Math.round(s / 3600) + " h";
  return s < 730 * 86400 ? count(Math.round(s / 86400), "day") : count(Math.round(s / 365 / 86400), "year");
}

// moreGroups returns the note below a list of groups that is cut.
export const moreGroups = omitted => count(omitted, "more group") + " left out; `edgectl group list` has all.";

// lagOf returns the lag of a group. A question mark stands for the partitions whose leaders have not answered.
export function lagOf(group) {
  if (!group.lag_incomplete) return number(group.lag);
  return group.lag ? number(group.lag) + "+?" : "?";
}

// retention names the limits by which a topic deletes records.
export function retention(t) {
  const limits = [t.retention_ms >= 0 && duration(t.retention_ms), t.size_limit_bytes > 0 && bytes(t.size_limit_bytes)];
  return [t.compacted && "compacted", limits.filter(Boolean).join(" or ")].filter(Boolean).join(", ") || "no limit";
}

// ageOf returns the age of a last value, some ms after the node stated it. It is a badge if the key needs a look.
export function ageOf(entry, elapsed = 0) {
  if (entry.age_ms < 0) return make("span", "clock " + duration(-entry.age_ms) + " ahead", "badge");
  const age = duration(entry.age_ms + elapsed);
  return entry.quiet ? make("span", "quiet for " + age, "badge") : make("span", age + " ago");
}

// plain returns a key or a value of a record as text.
export const plain = v => v === null ? "null" : typeof v === "string" ? v : "base64 " + v.base64;

// Housekeeping fields describe a sender and its radio. byImportance puts them after the readings of a bare key.
const isHousekeeping = name =>
  /(^|\.)(battery.*|linkquality|voltage|last_seen|update.*|rssi|uptime.*|wifi\..*|time|.*StartTime|.*Unit|id|model|channel|mic)$/i.test(name);
export const byImportance = (a, b) => isHousekeeping(a) - isHousekeeping(b);

// valueOf returns elements for the first fields of a last value, or for its text. The node splits values into fields.
// The values of a device come with their order and their words. The exact text is the tooltip.
export function valueOf({value, fields}, most) {
  if (value === null || value === "") return [make("span", value === null ? "deleted" : "empty")];
  const all = fields ?? [], bare = all.filter(f => f.shown === undefined).sort((a, b) => byImportance(a.name, b.name));
  const first = [...all.filter(f => f.shown !== undefined), ...bare].slice(0, most);
  const shown = (all.length ? first : [{name: "", text: plain(value)}]).map(f => {
    const e = make("span"), b = make("b"), name = f.name === "value" && all.length === 1 ? "" : f.name;
    const short = f.shown ?? rounded(f), text = short + (f.unit ? " " + f.unit : "");
    if (short !== f.text) b.title = unmarked(f.text);
    b.append(make("bdi", text.length > 300 ? text.slice(0, 300) + " …" : text));
    const was = f.old && short !== "missing" ? "was " : "";
    e.append(make("bdi", name.slice(0, 100)), name ? " " : "", was, b, f.age ?? "", " ");
    return e;
  });
  return all.length > most ? [...shown, make("span", "and " + number(all.length - most) + " more")] : shown;
}

// Advice with its commands set as code. A client's text must never look like a command that edged recommends.

// The node puts the names that clients choose in quotes.
const quoted = /"(?:[^"\\]|\\.)*"/.source;
// A command stands in backticks, or reaches from a colon to the end of its clause.
const marked = /`[^`]+`/.source;
const bare = /: (?:sudo|edgectl|journalctl) [^"`]+?(?=[.,;](?: |$)| \(| (?:and|on|or) |$)/.source;
const pieces = new RegExp(`(${quoted}|${marked}|${bare})`);
const clause = new RegExp(`^((?:${quoted}|[^"])*?)[.;] (.*)`, "s");

// A line must not break between the dashes of an option.
function command(text) {
  const code = wrap("code", ...text.split(/( )/).map(word => /^-[\w-]{1,24}$/.test(word) ? make("span", word) : word));
  code.className = "command";
  code.normalize();
  return code;
}

// withCode returns the children that show edged's own advice. It is not for a field that can hold a client's text.
export const withCode = advice => advice.split(pieces).flatMap((piece, i) => {
  if (i % 2 === 0 || piece[0] === '"') return piece;
  return piece[0] === "`" ? command(piece.slice(1, -1)) : [": ", command(piece.slice(2))];
});

// The node's advice is written for a terminal, which has no map.
const forPage = text => text.replace("type: edgectl partition list", "look at the map in Cluster.");

// explained returns the children that show a problem, or the given end of it. Only a finding's next step is advice.
export function explained(findings, problem, text = problem) {
  const step = findings?.find(f => f.do && problem.includes(f.what) && text.endsWith(f.do))?.do;
  return step ? [text.slice(0, -step.length), ...withCode(forPage(step))] : [forPage(text)];
}

// split returns the first clause of a problem as a sentence, and the rest. No clause ends within quotes.
export function split(problem) {
  const [, first, rest] = problem.match(clause) ?? [];
  return first ? [first + ".", rest] : [problem];
}
