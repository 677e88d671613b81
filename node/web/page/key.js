// The view of one key: its last value, the choice of a range for its charts and its CSV, and its latest messages.
// The view of a device is that of one of its keys, with the charts of all its keys.
import {$, ageOf, count, duration, make, plain, setChildren, setText, valueOf, when, wrap} from "./text.js";
import {Poll, base, get, link, path, withTimeout} from "./address.js";
import {valuesLink} from "./values.js";
import {
  chartedValues, deviceOf, failure, isOld, lastSeen, listing, onlyKeyLink, ownAge, readAllValues, topicOf,
} from "./devices.js";
import {showDevice} from "./choices.js";
import {clearCharts, drawCharts, fieldsOf, hasCharts, isFoldOpen, isMeter, sentReadings} from "./charts.js";

const ranges = new Map([["hour", 1], ["day", 24], ["week", 168], ["month", 720], ["year", 8760]]); // in hours
const csvSteps = new Map([["hour", 1], ["day", 24], ["month", 744]]); // in hours
const mostFields = 60, mostMessages = 10, mostSiblings = 20, mostNameLetters = 80;
const minute = 60e3, hour = 60 * minute, day = 24 * hour;
const tz = Intl.DateTimeFormat().resolvedOptions().timeZone;
let view = null, entry = null, listed = null;

// drawn and days are answers of read: the series of the range, and the use each day. entries has the last values of the
// other keys of the charts, by key. askedKeys names the keys that the series are read for.
let drawn = null, days = null, entries = new Map(), askedKeys = "";

// allValues has the values of the view's device, if the listing lacks some. They give the charts their names and units.
let allValues = [];

const date = t => new Date(t - new Date(t).getTimezoneOffset() * 60e3).toISOString().slice(0, 10);
const instant = t => new Date(Math.max(0, t)).toISOString();
const lastHours = range => "-" + ranges.get(range) + "h";
const selection = () => ({key: view.key, from: view.from ?? lastHours(view.range), to: view.to, tz,
  ...view.fitted && {from: instant(view.fitted.from), to: instant(view.fitted.to)}});
const lengthInHours = () => view.fitted ? (view.fitted.to - view.fitted.from) / hour : ranges.get(view.range);
const during = range => link({topic: view.topic, key: view.key, device: view.device, only: view.only, ...range});
// A key may hold the characters of a wildcard.
const filter = key => key.replace(/[^/]*[+#][^/]*/g, "+");

// viewedDevice returns the device of the view, with all its values. The values of the listing are the newer.
function viewedDevice() {
  const device = deviceOf(view);
  if (!device?.more_values) return device;
  const isListed = v => device.values.some(listed => listed.key === v.key && listed.field === v.field);
  const unlisted = allValues.filter(v => !isListed(v)).map(v => ({...v, main: false}));
  return {...device, values: [...device.values, ...unlisted]};
}

// wholeDevice returns the device of the view, unless the address asks for the charts of one key.
const wholeDevice = () => view.device && !view.only ? viewedDevice() : undefined;
const logTopicOf = key => key === view.key ? view.topic : topicOf(wholeDevice(), key);

// chartKeys returns the keys of the charts. The keys without a main value are read only while the fold is open.
function chartKeys() {
  const device = wholeDevice();
  if (!device) return [view.key];
  const folded = isFoldOpen() ? device.keys.slice(0, mostSiblings) : [];
  return [...new Set([view.key, ...chartedValues(device).map(v => v.key), ...folded])];
}

// showKey takes the address of a key, or null if another view is shown.
export function showKey(at) {
  const same = at && view && at.topic === view.topic && at.key === view.key;
  view = at && {...at, range: at.from ? "dates" : ranges.has(at.range) ? at.range : "day",
    chosen: Boolean(at.from) || ranges.has(at.range), extent: null, fitted: null}; // See readFitted.
  series.restart();
  use.restart();
  drawn = days = null;
  clearCharts();
  if (!same) { $("other-values").open = false; allValues = [] }
  $("key-rest").hidden = true; // The charts would push its links away from a finger.
  if (!same) { newest.restart(); messages.restart(); entry = listed = null; showAge(); $("messages").replaceChildren() }
  if (!view) return showDevice();
  setText($("back"), view.device ? "‹ Devices" : "‹ Last values of " + view.topic);
  $("back").href = view.device ? "#view=devices" : valuesLink(view.topic);
  $("dates").hidden = !view.from;
  offerRanges();
  refreshKey();
  if (!same) { scrollTo(0, 0); $("key-name").focus({preventScroll: true}) }
}
$("dates").onsubmit = e => {
  e.preventDefault();
  const [from, to] = [$("from").value, $("to").value].sort();
  location.hash = during({from, to});
};

// offerRanges links the ranges, and marks the range that is drawn. Charts that fit the readings name their period.
function offerRanges() {
  const shown = view.fitted ?? {from: Date.now() - lengthInHours() * hour, to: Date.now()};
  const dates = {from: view.from ?? date(shown.from), to: view.to ?? date(shown.to)};
  const stamp = new Intl.DateTimeFormat([], {dateStyle: "medium", timeStyle: "short"});
  setText($("period"), view.fitted ? stamp.formatRange(shown.from, shown.to) : "");
  setChildren($("ranges"), [...ranges.keys(), "dates"].map(range => {
    const a = make("a", range);
    a.href = during(range === "dates" ? dates : {range});
    a.setAttribute("aria-current", range === view.range && !view.fitted);
    return a;
  }));
  for (const end in dates) $(end).value = dates[end];
}

// csvLinks links the stored messages of a key, and its summaries in each step that is shorter than the range.
function csvLinks(key) {
  const period = view.fitted ? [date(view.fitted.from)] : view.from ? [view.from, view.to] : [view.range];
  const download = (text, what, parts, title) => {
    const name = [key, ...period, ...(parts.step ? [text] : [])].join("-");
    const filename = name.replace(/[^\p{L}\p{M}\p{N}_]+/gu, "-").slice(-mostNameLetters) + ".csv";
    const href = base + path(logTopicOf(key), what, {...selection(), key, ...parts, format: "csv", filename});
    return Object.assign(make("a", text), {href, download: filename, title: title + ", with times in " + tz});
  };
  const steps = [...csvSteps].filter(([, hours]) => view.from || hours < lengthInHours());
  // Fitted charts end at the last number, and the messages of a failure follow that number.
  const range = view.fitted && {from: instant(0), to: undefined};
  const stored = view.fitted ? "All messages" : "The messages of this range";
  return [
    ...steps.map(([step]) => download(step + "s", "series", {step}, "The whole range, a row for each " + step)),
    download("stored messages", "records", {...range}, stored + " that are still stored")];
}

// offerCSV has a line of links for the view's key, and one for each other key with values of its device.
function offerCSV() {
  const device = wholeDevice(), hasValues = key => device.values?.some(v => v.key === key);
  const others = device?.keys.filter(key => key !== view.key && hasValues(key)).slice(0, mostSiblings) ?? [];
  setText($("h-csv"), device?.keys.length > 1 ? "CSV of " + view.key + ":" : "CSV of");
  setChildren($("csv"), csvLinks(view.key));
  setChildren($("other-csv"), others.map(key =>
    Object.assign(wrap("p", "CSV of " + key + ":", ...csvLinks(key)), {className: "soft"})));
}

const hasMeter = part => Object.keys(part.data.fields).some(field => isMeter(viewedDevice(), part, field));
const hasUse = () => drawn && (view.from || lengthInHours() > 1) && drawn.parts.some(hasMeter);

$("other-values").ontoggle = refreshKey;

export function refreshKey() {
  const keys = view ? JSON.stringify(chartKeys()) : "";
  if (keys !== askedKeys) series.restart();
  askedKeys = keys;
  const knowsKeys = !view?.device || listing || failure;
  newest.tick(view);
  series.tick(view && knowsKeys);
  use.tick(hasUse());
  messages.tick(entry && knowsKeys && entry.offset !== listed);
  if (view) draw();
}

// readLast returns the last value of a key, or null, and whether the node has read all records.
async function readLast(key, signal) {
  const got = await (await get(path(logTopicOf(key), "keys", {key: filter(key)}), withTimeout(signal))).json();
  return {last: got.keys?.find(k => k.key === key) ?? null, complete: got.complete};
}

const newest = new Poll(async signal => {
  const began = Date.now();
  try {
    const got = await readLast(view.key, signal);
    if (signal.aborted) return 0;
    entry = got.last;
    showAge();
    refreshKey();
    return entry || got.complete ? Math.max(3000, 10 * (Date.now() - began)) : 0;
  } catch (e) {
    if (!signal.aborted) setText($("key-age"), "The last value cannot be read: " + e.message + ".");
    return 5000;
  }
});

function showAge() {
  if (!entry) return $("key-age").replaceChildren();
  const pace = entry.interval_ms < 1000 ? "several times a second" : "every " + duration(entry.interval_ms);
  const rest = " · last value at " + when(entry.timestamp) +
    (entry.interval_ms && (entry.quiet || entry.age_ms < 3 * entry.interval_ms + 60e3) ? (entry.quiet ? " · reported " : " · reports ") + pace : "");
  setChildren($("key-age"), [ageOf(entry), make("span", rest)]);
}

const wordsOf = text => text.match(/[\p{L}\p{N}]+/gu) ?? [];

// isFrom reports whether a message has each word of a sensor's id. A packet of Meshtastic also names other nodes.
function isFrom(id, text) {
  const sender = /^\d+$/.test(id) && text.match(/"from":\s*(\d+)/)?.[1], words = wordsOf(text);
  return sender ? sender === id[0] : id.every(word => words.includes(word));
}

// The messages are read again only when the key has a new one, because a rare key takes a long search.
const messages = new Poll(async signal => {
  const {topic, key} = view, {offset} = entry, began = Date.now();
  try {
    // One answer holds about 1 MB from the oldest message on, and the newest has to be in it.
    const last = Math.min(mostMessages, Math.ceil(500e3 / (entry.value_bytes ?? 1)));
    // Among the sensors of a key, the node searches for the most telling word of the id.
    const id = wordsOf(fieldsOf(deviceOf(view), key).sensor), contains = id.find(w => /\d\d/.test(w)) ?? id.at(-1);
    const isOwn = r => r.key === key && (!contains || isFrom(id, plain(r.value)));
    const asked = path(topic, "records", {key: filter(key), last, contains});
    const got = await (await get(asked, withTimeout(signal))).json();
    if (signal.aborted) return 0;
    listed = offset;
    setChildren($("messages"), got.records.filter(isOwn).reverse().map(r => {
      const li = make("li");
      li.append(make("time", when(r.timestamp)), make("bdi", plain(r.value)));
      return li;
    }).concat(got.unsearched || got.more ? make("li", "The search ended early, so messages may be missing.") : []));
  } catch (e) {
    if (!signal.aborted) setChildren($("messages"), [make("li", "The messages cannot be read: " + e.message + ".")]);
  }
  return Math.max(3000, 20 * (Date.now() - began));
});

// readSeries returns the last line of a key's series, which has the points.
async function readSeries(key, steps, signal) {
  const text = await (await get(path(logTopicOf(key), "series", {...selection(), key, ...steps}), signal)).text();
  const data = JSON.parse(text.trim().split("\n").at(-1));
  if (!data.done || signal.aborted) throw new Error(data.error ?? "the answer ended early");
  return data.on_change && viewedDevice() ? withHeld(data, key, viewedDevice()) : data;
}

// withHeld completes the series of a key that sends only changes. The node looks back for a month, and the listing has
// the values that have held for longer. No value holds in a range that begins after the device has fallen silent.
function withHeld(data, key, device) {
  if (isOld(device) && device.last_seen_ms < data.from) return {...data, fields: {}};
  const hasHeld = v => v.key === key && v.last_seen_ms < data.from && v.text && !v.old;
  for (const v of device.values.filter(hasHeld)) {
    const level = v.on ? +(v.shown === v.on) : +v.text;
    if (data.fields[v.field] || !isFinite(level)) continue;
    data.fields[v.field] = [[data.from, level, level, level, 0]];
    data.last[v.field] = [[data.from, level]];
    if (v.on) data.kinds[v.field] = "state";
  }
  return data;
}

// hasStopped reports whether the main value of the view's key no longer comes. The charts then fit that key alone, so
// that they show its last readings although the device's other keys go on.
const hasStopped = () => wholeDevice()?.values?.some(v => v.key === view.key && v.main && v.old);

// read returns the series of several keys as parts {key, data}, and what holds for all parts together.
async function read(steps, signal, keys = chartKeys()) {
  const parts = [];
  for (const key of keys) parts.push({key, data: await readSeries(key, steps, signal)});
  const all = member => parts.map(part => part.data[member]).filter(value => value !== undefined);
  const extreme = (pick, member) => all(member).length ? pick(...all(member)) : undefined;
  const extent = hasStopped() ? parts[0].data : {first_ms: extreme(Math.min, "first_ms"), last_ms: extreme(Math.max, "last_ms")};
  return {
    parts,
    from: extreme(Math.min, "from"), to: extreme(Math.max, "to"), step_ms: extreme(Math.max, "step_ms"),
    first_ms: extent.first_ms, last_ms: extent.last_ms,
    incomplete: all("incomplete")[0], truncated: all("truncated").some(Boolean), skipped: extreme(Math.max, "skipped"),
  };
}

// The node widens a long range to whole hours. Spare points keep its steps at 2 and 24 hours.
const readRange = (signal, range) => read({...range, points: lengthInHours() > 168 ? 366 : 360, readings: ""}, signal);

// hasMany reports whether a field has too many readings to be drawn as they were sent.
const hasMany = ({parts}) => parts.some(({data}) => Object.entries(data.fields).some(([name, points]) =>
  !sentReadings(data, name) && points.some(([, , , , count]) => count > 0)));

// readFitted reads the charts while no range is chosen. A history shorter than a day is fitted, from its first reading
// to its last. A longer history chooses the last day, or gets the day up to its last reading while the last day is empty.
async function readFitted(signal) {
  const readLastDay = () => readRange(signal, {from: lastHours("day"), to: undefined});
  let lastDay = view.extent ? null : await readLastDay();
  // Readings that fill the last day spare the node a long search.
  const fillsDay = lastDay?.first_ms <= lastDay?.from + hour && lastDay.last_ms >= lastDay.to - day / 2;
  if (!fillsDay) {
    await findExtent(signal);
    const {first, last} = view.extent;
    if (first === undefined) return lastDay ?? readLastDay();
    const isShort = last - first < day;
    if (!isShort) lastDay ??= await readLastDay();
    if (isShort || lastDay.first_ms === undefined) {
      view.fitted = {from: isShort ? first : last + 1 - day, to: last + 1};
      return readRange(signal);
    }
  }
  view.chosen = true;
  view.fitted = null;
  return lastDay;
}

// findExtent puts the times of the key's first and last reading into view.extent. Only the first search covers all time.
async function findExtent(signal) {
  const now = Date.now(), known = view.extent, from = known ? Math.min(now, known.last ?? now) - day : 0;
  const found = await read({from: instant(from), to: instant(now + day), points: 1}, signal);
  view.extent = {...known};
  if (found.first_ms === undefined) return;
  view.extent = {first: Math.min(known?.first ?? Infinity, found.first_ms), last: found.last_ms};
}

// axis returns the range of the time axis. Fitted readings get a margin, and a single reading stands in the middle.
function axis() {
  if (!view.fitted) return drawn;
  const [from, to] = hasMany(drawn) ? [drawn.from, drawn.to] : [view.fitted.from, view.fitted.to - 1];
  const margin = to - from > 1 ? (to - from) / 25 : minute;
  return {from: from - margin, to: to + margin};
}

function legend() {
  if (!hasCharts()) return "";
  if (!hasMany(drawn)) return "The readings are drawn as they were sent.";
  const step = drawn.step_ms < 1000 ? drawn.step_ms + " ms" : duration(drawn.step_ms);
  const steps = drawn.parts.some(part => part.data.on_change) ? " Steps show a value that holds until it changes." : "";
  return "A curve is the mean of each " + step + ", in a band from least to most." + steps;
}

// aboutMissingCharts names the main values that have no chart, because the range has none of their readings.
function aboutMissingCharts() {
  const isDrawn = v => drawn.parts.some(({key, data}) => key === v.key && Object.hasOwn(data.fields, v.field));
  const isEarlier = v => (v.on || isFinite(v.shown)) && v.last_seen_ms < drawn.from;
  const lacksChart = v => (v.old || isEarlier(v)) && !isDrawn(v);
  const missing = wholeDevice() ? chartedValues(wholeDevice()).filter(lacksChart) : [];
  return missing.length ? "No readings of " + missing.map(v => v.name).join(", ") + " in this range." : "";
}

// chartPoll repeats update, which reads a series and keeps the answer.
const chartPoll = update => new Poll(async signal => {
  const began = Date.now();
  if (!drawn) setText($("key-note"), "Reading …");
  try {
    await update(signal);
  } catch (e) {
    const what = hasCharts() ? "The charts are incomplete: " : "The charts cannot be read: ";
    if (!signal.aborted) {
      setText($("key-note"), what + e.message + ".");
      $("key-rest").hidden = false;
    }
    return Math.max(10000, 5 * (Date.now() - began));
  }
  refreshKey();
  const incomplete = drawn.incomplete ?? days?.incomplete;
  const hasMessage = entry?.timestamp >= drawn.from && entry.timestamp < drawn.to;
  const empty = hasCharts() ? aboutMissingCharts() :
    hasMessage ? "The messages of this range have no number to draw." : "No readings in this range.";
  if (days || !hasUse()) $("key-rest").hidden = false;
  setText($("key-note"), incomplete ? "The charts are incomplete: " + incomplete + "." : empty);
  setText($("key-legend"), legend() +
    (drawn.truncated ? " The key has more fields than charts." : "") +
    (drawn.skipped ? " " + count(drawn.skipped, "record") + " of the topic cannot be read." : ""));
  const leastPause = view.fitted ? 2000 : 20e3, step = view.fitted && !hasMany(drawn) ? 0 : drawn.step_ms;
  return Math.max(leastPause, Math.min(step, hour), 20 * (Date.now() - began));
});

const series = chartPoll(async signal => {
  const lastValues = new Map(), isChosen = view.chosen;
  const values = deviceOf(view) ? await readAllValues(deviceOf(view), signal) : [];
  if (!signal.aborted) allValues = values;
  for (const key of chartKeys().slice(1)) lastValues.set(key, (await readLast(key, signal)).last);
  const before = drawn;
  drawn = await (isChosen ? readRange(signal) : readFitted(signal));
  entries = lastValues;
  // A key that has been added may have a meter.
  if (before && before.parts.length !== drawn.parts.length) use.restart();
  if (!isChosen) offerRanges();
});
const use = chartPoll(async signal => {
  days = await read({step: "day"}, signal, drawn.parts.filter(hasMeter).map(part => part.key));
});

function draw() {
  const device = viewedDevice(), keys = device?.keys ?? [], isWhole = Boolean(wholeDevice());
  setChildren($("key-name"), [make("bdi", device?.name ?? view.key)]);
  showDevice(device);
  for (const id of ["key-now", "key-value"]) $(id).classList.toggle("old", isOld(device));
  setChildren($("siblings"), keys.length === 1 && device.name === view.key ? [] :
    keys.slice(0, mostSiblings).map(key => key === view.key && !isWhole ? make("bdi", key) : onlyKeyLink(device, key)));
  offerCSV();
  const {fields} = fieldsOf(device, view.key, entry);
  const main = isWhole ? chartedValues(device) : [];
  const aged = f => ({...f, age: ownAge(device, f)});
  const shown = fields => entry ? valueOf({...entry, fields: fields.map(aged)}, mostFields) : [];
  // A copy of a main value has its time, and ends in its name.
  const isMain = f => main.some(v => v === f || v.key !== f.key && v.last_seen_ms === f.last_seen_ms &&
    v.text === f.text && v.name.split(".").pop() === f.name.split(".").pop());
  const mainFirst = [...main, ...fields.filter(f => !isMain(f))];
  setChildren($("key-value"), shown(fields));
  const hasNewer = main.some(v => v.last_seen_ms > entry?.timestamp + minute);
  const age = () => hasNewer ? make("span", lastSeen(device)) : ageOf(entry);
  setChildren($("key-now"), entry && !device?.why ? [age(), ...shown(mainFirst)] : []);
  $("latest").hidden = !entry;
  if (!drawn) return;
  const parts = drawn.parts.map(({key, data}) => ({
    key, data,
    days: days?.parts.find(part => part.key === key)?.data,
    entry: key === view.key ? entry : entries.get(key),
  }));
  drawCharts({device, parts, axis: axis(), foldsOthers: isWhole});
}
