// The charts of a key's or a device's view: which of them are drawn, in which order, and which are folded.
import {$, byImportance} from "./text.js";
import {chartedValues} from "./devices.js";
import {Chart, bucketsOf} from "./chart.js";

// charts holds the charts on the page, by their kind, key and field.
const charts = new Map();

export const hasCharts = () => charts.size > 0;
export const isFoldOpen = () => $("other-values").open;

export function clearCharts() {
  charts.clear();
  $("charts").replaceChildren();
  $("other-charts").replaceChildren();
}

// sentReadings returns the readings of a field as they were sent, or null if they are too many or only changes.
export const sentReadings = (data, name) =>
  !data.on_change && Object.hasOwn(data.readings ?? {}, name) ? data.readings[name] : null;

// sensorOf returns the start of a field's name that says which of the sensors of a key has sent the field, or "".
const sensorOf = name => name.match(/^(\[.*\]|ZbReceived\.[^.]+)\./)?.[0] ?? "";

// The values of a site say in words all that the raw fields of its health say.
const isHealth = (device, key) => Boolean(device?.site) && key.endsWith("/health");

// fieldsOf returns the described fields of a key. On a key that sensors share, the fields of a sensor begin with its id,
// and the last message may be that of another sensor.
export function fieldsOf(device, key, entry) {
  const values = device?.values?.filter(v => v.key === key) ?? [];
  const sensors = new Set(values.map(v => sensorOf(v.field))), [sensor = ""] = sensors.size === 1 ? sensors : [];
  const unlisted = (entry?.fields ?? []).filter(f => !values.some(v => v.field === f.name));
  return {sensor, fields: sensor || isHealth(device, key) ? values : [...values, ...unlisted]};
}

// The readings of a plug that rests rise too seldom to show a meter, so the name of its energy decides.
function isRestingMeter(field, points = []) {
  const neverFalls = points.every(([, least], i) => !i || least >= points[i - 1][1]);
  return /(energy|energy[._]total|total_in|kwh)(\.\d+)?$/i.test(field) && neverFalls;
}

// isMeter follows a field's state class. A "total" may also fall, so its readings decide, as they do without a class.
export function isMeter(device, {key, data}, field) {
  const {state_class: stated, unit} = device?.values?.find(v => v.key === key && v.field === field) ?? {};
  if (stated === "total_increasing") return true;
  if (stated?.startsWith("measurement") || /^(k?W|V|A|%|°.)$/.test(unit)) return false;
  const kind = data.kinds?.[field];
  return kind ? kind === "meter" : isRestingMeter(field === "value" ? key : field, data.fields[field]);
}

// seriesOf returns {part, name, field} for each field of a part that has readings, the important fields first.
function seriesOf(device, part) {
  const {sensor, fields} = fieldsOf(device, part.key, part.entry);
  const place = name => fields.findIndex(f => (f.field ?? f.name) === name) >>> 0;
  const isListed = name => fields[place(name)]?.field !== undefined;
  const order = (a, b) => (isListed(a) || isListed(b) ? 0 : byImportance(a, b)) || place(a) - place(b);
  const names = Object.keys(part.data.fields).filter(name => name.startsWith(sensor) || !sensorOf(name));
  const shown = isHealth(device, part.key) ? names.filter(isListed) : names;
  return shown.sort(order).map(name => ({part, name, field: fields[place(name)] ?? {}}));
}

const flat = (start, value, count) => ({start, least: value, most: value, mean: value, count});

// drawnBuckets returns the buckets of a chart. A step that lasts beyond its bucket has the level of the last reading.
function drawnBuckets(kind, data, name, sent, scale = 1) {
  if (sent) return sent.map(([at, value]) => flat(at, value * scale, 1));
  return bucketsOf(data, name, scale).map((b, i, all) => {
    if (kind === "use") return flat(b.start, b.increase, b.count);
    const lasts = kind === "state" || (kind === "held" && all[i + 1]?.start !== b.start + data.step_ms);
    // The node's mean includes the value that held before the first reading.
    return {...b, mean: lasts ? b.last : b.least === b.most ? b.least : b.mean};
  });
}

function figureOf(kind, {part, name, field}, title, axis) {
  const id = JSON.stringify([kind, part.key, name]), data = kind === "use" ? part.days : part.data;
  const sent = kind === "curve" ? sentReadings(data, name) : null;
  const {from, to} = kind === "use" ? data : axis;
  if (!charts.has(id)) charts.set(id, new Chart(kind, time => charts.forEach(c => c.point(time))));
  const chart = charts.get(id);
  chart.describe(title + (kind === "use" ? ", use each day" : ""), field);
  const buckets = drawnBuckets(kind, data, name, sent, field.scale), start = field.last_seen_ms;
  // The newest copy of a relay's state may have come on another key.
  if (kind === "state" && field.on && start > part.entry?.timestamp && start > buckets.at(-1).start && start < to) {
    const mean = +(field.shown === field.on);
    if (mean !== buckets.at(-1).mean) buckets.push(flat(start, mean, 1));
  }
  chart.draw(buckets, {from, to, step: sent ? 0 : data.step_ms}, part.entry);
  return chart.figure;
}

function place(parent, figures) {
  const isSame = figures.length === parent.children.length && figures.every((f, i) => f === parent.children[i]);
  if (!isSame) parent.replaceChildren(...figures);
}

// drawCharts takes a part {key, data, days, entry} for each key that has been read: its series, its use each day, and
// its last value. With foldsOthers, the device's main values come first, and its other values are folded.
// Where no main value has a chart, the values of the first part stand in.
export function drawCharts({device, parts, axis, foldsOthers}) {
  const all = parts.flatMap(part => seriesOf(device, part));
  const isOf = v => each => each.part.key === v.key && each.name === v.field;
  const charted = foldsOthers ? chartedValues(device).flatMap(v => all.filter(isOf(v))) : [];
  const main = charted.length ? charted : all.filter(each => each.part === parts[0]);
  const others = all.filter(each => !main.includes(each));
  const figuresOf = each => {
    const {part, name, field} = each;
    // Several keys of a device may have a field of the same name.
    const title = (field.name ?? name) + (parts.length > 1 && !main.includes(each) ? " · " + part.key : "");
    const counts = isMeter(device, part, name), isHeld = part.data.on_change && !counts;
    const kinds = [part.data.kinds?.[name] === "state" ? "state" : isHeld ? "held" : "curve"];
    if (counts && part.days?.fields[name]) kinds.unshift("use");
    return kinds.map(kind => figureOf(kind, each, title, axis));
  };
  const shown = main.flatMap(figuresOf);
  const folded = isFoldOpen() ? others.flatMap(figuresOf) : [];
  for (const [id, {figure}] of charts) if (!shown.includes(figure) && !folded.includes(figure)) charts.delete(id);
  place($("charts"), shown);
  place($("other-charts"), folded);
  const hasUnreadKeys = foldsOthers && device.keys.length > parts.length;
  $("other-values").hidden = !others.length && !hasUnreadKeys;
}
