// Elements, numbers and times as the page writes them.
export const $ = id => document.getElementById(id);

// Everything from the cluster is set as text, never as markup.
export function make(tag, text, cls) {
  const e = document.createElement(tag);
  if (text !== undefined) e.textContent = text;
  if (cls) e.className = cls;
  return e;
}

// setText leaves equal text alone, so that a selection stays and a screen reader does not repeat it.
export function setText(e, text) { if (e.textContent !== text) e.textContent = text }

// setChildren changes only what differs, so that the focus, a selection and a click that has begun stay.
export function setChildren(e, children) {
  if (children.length !== e.childNodes.length) return e.replaceChildren(...children);
  children.forEach((c, i) => {
    const old = e.childNodes[i];
    if (old.isEqualNode(c)) return;
    if (!c.tagName || String([c.tagName, c.getAttributeNames()]) !== String([old.tagName, old.getAttributeNames?.()])) return old.replaceWith(c);
    for (const {name, value} of c.attributes) old.setAttribute(name, value);
    setChildren(old, [...c.childNodes]);
  });
}

export const number = n => n.toLocaleString("en");
export function bytes(n) {
  if (n < 0) return "–";
  const units = ["B", "KB", "MB", "GB", "TB"];
  let i = 0;
  while (n >= 1000 && i < 4) { n /= 1000; i++ }
  return (n < 10 && i ? n.toFixed(1) : Math.round(n)) + " " + units[i];
}
export const clock = t => new Date(t).toLocaleTimeString([], {hour: "2-digit", minute: "2-digit", second: "2-digit"});
export function when(t) {
  const d = new Date(t);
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

// ageOf returns the age of a last value, some ms after the node stated it. It is a badge if the key needs a look.
export function ageOf(entry, elapsed = 0) {
  if (entry.age_ms < 0) return make("span", "clock " + duration(-entry.age_ms) + " ahead", "badge");
  const age = duration(entry.age_ms + elapsed);
  return entry.quiet ? make("span", "quiet for " + age, "badge") : make("span", age + " ago");
}

// plain returns a key or a value of a record as text.
export const plain = v => v === null ? "null" : typeof v === "string" ? v : "base64 " + v.base64;

// Housekeeping fields describe a device and its radio. byImportance puts them after its readings.
export const isHousekeeping = name =>
  /(^|\.)(battery.*|linkquality|voltage|last_seen|update.*|rssi|uptime.*|wifi\..*|time|.*StartTime|.*Unit|id|model|channel|mic)$/i.test(name);
export const byImportance = (a, b) => isHousekeeping(a) - isHousekeeping(b);

// valueOf returns elements for the first fields of a last value, or for its text. The node splits values into fields.
export function valueOf({value, fields}, most) {
  if (value === null || value === "") return [make("span", value === null ? "deleted" : "empty")];
  const all = (fields ?? []).map(f => [f.name === "value" && fields.length === 1 ? "" : f.name, f.text + (f.unit ? " " + f.unit : "")])
    .sort((a, b) => byImportance(a[0], b[0]));
  const shown = (all.length ? all.slice(0, most) : [["", plain(value)]]).map(([name, v]) => {
    const e = make("span"), b = make("b");
    b.append(make("bdi", v.length > 300 ? v.slice(0, 300) + " …" : v));
    e.append(make("bdi", name.slice(0, 100)), name ? " " : "", b, " ");
    return e;
  });
  return all.length > most ? [...shown, make("span", "and " + number(all.length - most) + " more")] : shown;
}
