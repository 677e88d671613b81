// The view of one key: its last value, a chart for each numeric field, and the link to the CSV.
import {$, ageOf, byImportance, count, duration, make, setChildren, setText, valueOf, when} from "./text.js";
import {Poll, get, link, path, withTimeout} from "./address.js";
import {valuesLink} from "./values.js";
import {Chart} from "./chart.js";

// pause is the time until a chart is read again, in ms.
const ranges = new Map([
  ["hour", {label: "Hour", from: "-1h", pause: 20e3}],
  ["day", {label: "Day", from: "-24h", pause: 300e3}],
  ["week", {label: "Week", from: "-168h", pause: 3600e3}],
]);
const points = 360, mostFields = 60;
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
let view = null, entry = null, drawn = null;
const charts = new Map();

// showKey takes the address of a key, or null if another view is shown.
export function showKey(at) {
  const same = at && view && at.topic === view.topic && at.key === view.key;
  view = at && {topic: at.topic, key: at.key, range: ranges.has(at.range) ? at.range : "day"};
  series.restart();
  drawn = null;
  charts.clear();
  $("charts").replaceChildren();
  if (!same) { newest.restart(); entry = null; showEntry() }
  if (!view) return;
  $("back").textContent = "‹ Last values of " + view.topic;
  $("back").href = valuesLink(view.topic);
  $("key-name").replaceChildren(make("bdi", view.key));
  [...ranges.keys()].forEach((range, i) => {
    $("ranges").children[i].href = link({...view, range});
    $("ranges").children[i].setAttribute("aria-current", range === view.range);
  });
  $("csv").href = path(view.topic, "records", {key: view.key, from: ranges.get(view.range).from, format: "csv", tz: zone});
  $("csv").download = (view.key + "-" + view.range).replace(/[^\p{L}\p{N}_-]+/gu, "-").slice(-100) + ".csv";
  $("csv").title = "Every record of this " + view.range + ", with times in " + zone;
  if (!same) { scrollTo(0, 0); $("key-name").focus({preventScroll: true}) }
  refreshKey();
}
$("ranges").append(...[...ranges.values()].map(r => make("a", r.label)));

export function refreshKey() { newest.tick(view); series.tick(view) }

const newest = new Poll(async signal => {
  const {topic, key} = view, began = Date.now();
  const filter = key.replace(/[^/]*[+#][^/]*/g, "+"); // a key may hold the characters of a wildcard
  try {
    const got = await (await get(path(topic, "keys", {key: filter}), withTimeout(signal))).json();
    if (signal.aborted) return 0;
    entry = got.keys?.find(k => k.key === key) ?? null;
    showEntry();
    if (drawn) draw(drawn);
    return entry || got.complete ? Math.max(3000, 10 * (Date.now() - began)) : 0;
  } catch (e) {
    if (!signal.aborted) setText($("key-age"), "The last value cannot be read: " + e.message + ".");
    return 5000;
  }
});

function showEntry() {
  setChildren($("key-value"), entry ? valueOf(entry.value, mostFields) : []);
  if (!entry) return $("key-age").replaceChildren();
  const pace = entry.interval_ms < 1000 ? "several times a second" : "every " + duration(entry.interval_ms);
  const rest = " · last value at " + when(entry.timestamp) +
    (entry.interval_ms ? (entry.quiet ? " · reported " : " · reports ") + pace : "");
  setChildren($("key-age"), [ageOf(entry), make("span", rest)]);
}

// The first answer is drawn as it arrives. A later one replaces the charts when it is whole.
const series = new Poll(async signal => {
  const {topic, key, range} = view, {from, pause} = ranges.get(range), began = Date.now(), first = !drawn?.done;
  const data = {fields: new Map(), done: false};
  if (first) setText($("key-note"), "Reading …");
  try {
    for await (const parts of lines(await get(path(topic, "series", {key, from, points}), signal))) {
      if (signal.aborted) return 0;
      parts.forEach(part => merge(data, part));
      if (data.step && (first || data.done)) draw(data);
    }
    if (!data.done) throw new Error("the answer ended early");
  } catch (e) {
    const what = charts.size ? "The charts are incomplete: " : "The charts cannot be read: ";
    if (!signal.aborted) setText($("key-note"), what + e.message + ".");
    return Math.max(10000, 5 * (Date.now() - began));
  }
  setText($("key-note"), (charts.size ? "The line is the mean of each " + duration(data.step) + ". The band goes from least to most." :
    "This key has no numbers in the last " + range + ".") + (data.truncated ? " The key has more fields than charts." : "") +
    (data.skipped ? " " + count(data.skipped, "record") + " of the topic cannot be read." : ""));
  return Math.max(pause, 20 * (Date.now() - began));
});

// lines yields the JSON lines of an answer, those together that arrive together.
async function* lines(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", chunk; !(chunk = await reader.read()).done;) {
    const whole = (rest + chunk.value).split("\n");
    rest = whole.pop();
    if (whole.length) yield whole.filter(Boolean).map(line => JSON.parse(line));
  }
}

function merge(data, part) {
  if (part.error) throw new Error(part.error);
  Object.assign(data, {from: part.from, to: part.to, step: part.step_ms, done: part.done, truncated: part.truncated, skipped: part.skipped});
  for (const [name, buckets] of Object.entries(part.fields ?? {})) {
    if (!data.fields.has(name)) data.fields.set(name, new Map());
    for (const [start, least, most, mean, n] of buckets) {
      data.fields.get(name).set(start, {start, least, most, mean, count: n});
    }
  }
}

function draw(data) {
  drawn = data;
  // The charts are in the order of the device's own fields.
  const text = typeof entry?.value === "string" ? entry.value : "", place = name => text.indexOf('"' + name.split(".").at(-1) + '"') >>> 0;
  const names = [...data.fields.keys()].filter(name => data.fields.get(name).size)
    .sort((a, b) => byImportance(a, b) || place(a) - place(b) || a.localeCompare(b));
  for (const name of charts.keys()) if (!names.includes(name)) charts.delete(name);
  const figures = names.map(name => {
    if (!charts.has(name)) charts.set(name, new Chart(name, time => charts.forEach(c => c.point(time))));
    charts.get(name).draw([...data.fields.get(name).values()].sort((a, b) => a.start - b.start), data, entry?.interval_ms ?? 0);
    return charts.get(name).figure;
  });
  const all = $("charts");
  if (figures.length !== all.children.length || figures.some((f, i) => f !== all.children[i])) all.replaceChildren(...figures);
}
