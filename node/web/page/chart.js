// The chart of one field, in SVG. A "curve" is the mean in a band from least to most, and "use" has bars.
// A "state" has steps, and so has a number that is "held" until it changes.
// A curve with the step 0 has a bucket for each reading, and shows the readings as they were sent.
import {count, decimalsOf, make, setText, shape} from "./text.js";

const size = 1000; // of the drawing, in both directions; the browser stretches it
const second = 1e3, minute = 60e3, hour = 60 * minute, day = 24 * hour;

// A single reading is shown with up to sentDecimals decimals, which leaves out the noise of floating point.
const sentDecimals = 4;

// bucketsOf returns the points of a field in a series. If the key sends only changes, the field's last value holds in
// each later point of the key, so the field has a gap only where the whole key has a gap.
export function bucketsOf(data, name, scale = 1) {
  const own = new Map(data.fields[name].map(([start, least, most, mean, count], i) => [start, {
    start, count, least: least * scale, most: most * scale, mean: mean * scale,
    last: data.last?.[name]?.[i][1] * scale, increase: data.increase?.[name]?.[i][1] * scale,
  }]));
  if (!data.on_change) return [...own.values()];
  const starts = new Set(Object.values(data.fields).flat().map(([start]) => start)), all = [];
  for (const start of [...starts].sort((a, b) => a - b)) {
    const last = all.at(-1)?.last, held = {start, count: 0, least: last, most: last, mean: last, last, increase: 0};
    if (own.has(start) || all.length) all.push(own.get(start) ?? held);
  }
  return all;
}

// A gap is a distance of more than gapFactor times the usual one.
const gapFactor = 2.5;

// runs splits buckets at the gaps. The usual distance is the median of those nearby, because a device may change its pace.
// With too few buckets for that, it is the key's interval.
export function runs(buckets, step, interval) {
  const distances = buckets.slice(1).map((b, i) => b.start - buckets[i].start), out = [[buckets[0]]];
  distances.forEach((d, i) => {
    const near = distances.slice(Math.max(0, i - 3), i + 4).sort((a, b) => a - b);
    const usual = near.length < 3 ? interval : near[(near.length - 1) >> 1];
    const dense = Math.min(buckets[i].count, buckets[i + 1].count) >= 4; // then one empty bucket is a gap
    if (d > (dense ? step : gapFactor * Math.max(step, usual))) out.push([]);
    out.at(-1).push(buckets[i + 1]);
  });
  return out;
}

// isRegular tells a state that is repeated from one that is sent when it changes. Only the first kind has gaps.
function isRegular(buckets, step) {
  const distances = buckets.slice(1).map((b, i) => b.start - buckets[i].start).sort((a, b) => a - b), n = distances.length;
  return n >= 10 && distances[Math.floor(.85 * n)] <= 1.2 * distances[n >> 2] + step;
}

// The words for the levels 0 and 1 of a state that no device describes, as its messages spell them.
const stateWords = [["off", "on"], ["false", "true"], ["closed", "open"], ["offline", "online"], ["no", "yes"]];

// levels returns round values that enclose least and most, and the distance between them.
function levels(least, most, whole) {
  if (whole && least >= 0 && most <= 1) return {step: 1, all: [0, 1]}; // a switch
  if (most - least <= Math.abs(most) * 1e-12) { const pad = Math.abs(most) / 100 || 1; least -= pad; most += pad }
  const rough = Math.max(most / 4 - least / 4, whole ? 1 : 0), unit = 10 ** Math.floor(Math.log10(rough));
  const step = unit * ([1, 2, 5].find(m => m * unit >= rough) ?? 10), first = Math.floor(least / step);
  return {step, all: Array.from({length: Math.min(8, Math.ceil(most / step) - first + 1) || 0}, (_, i) => (first + i) * step)};
}

// These are the round distances between the labels of a range of up to two days.
const clockSteps = [second, minute].flatMap(unit => [1, 2, 5, 10, 15, 30].map(n => n * unit))
  .concat([1, 2, 3, 6, 12].map(n => n * hour));

// clockTicks returns a function for the time of each label from a date on, and the labels' format. A phone has room for
// four labels, or for three labels with seconds.
function clockTicks(first, length) {
  const step = clockSteps.find(ms => length / ms <= (ms < minute ? 3 : 4.4));
  const clock = first.getHours() * hour + first.getMinutes() * minute, start = clock - clock % step;
  const byCalendar = i => new Date(first.getFullYear(), first.getMonth(), first.getDate(), 0, 0, 0, start + i * step);
  const evenly = i => new Date(first - first % step + i * step); // This also works in an hour that the clocks repeat.
  const format = {hour: "numeric", minute: "2-digit", second: step < minute ? "2-digit" : undefined};
  return [step < hour ? evenly : byCalendar, format];
}

// times returns [time, label] at round times of the browser's zone. With bars, the label of a day is at its noon.
function times(from, to, bars) {
  const days = (to - from) / day, first = new Date(from), y = first.getFullYear(), m = first.getMonth(), d = first.getDate(), out = [];
  const [at, format] =
    days > 800 ? [i => new Date(y + i * Math.ceil(days / 2200), 0), {year: "numeric"}] :
    days > 90 ? [i => new Date(y, i * Math.ceil(days / 185)), {month: "short"}] :
    days > (bars ? 1.5 : 2) ? [i => new Date(y, m, d + i * (days < 9 ? 1 : Math.ceil(days / 5)), bars ? 12 : 0),
      days < 9 ? {weekday: "short"} : {day: "numeric", month: "short"}] :
    clockTicks(first, to - from);
  for (let i = 0, t; (t = at(i)) <= to; i++) {
    if (t >= from) out.push([+t, t.toLocaleString([], days > 90 && !t.getMonth() ? {year: "numeric"} : format)]);
  }
  const hasRoom = ([t, text]) => (t - from) / (to - from) < (text.length > 8 ? .9 : .94);
  const round = out.filter(hasRoom);
  return round.length >= 2 ? round : quarters(from, to - from);
}

// quarters labels the first and the third quarter of a range that has fewer than two round times.
function quarters(from, length) {
  const format = {hour: "numeric", minute: "2-digit"};
  if (length > day) format.weekday = "short";
  if (length < hour) format.second = "2-digit";
  if (length < 4 * second) format.fractionalSecondDigits = 3;
  const label = t => [t, new Date(Math.round(t)).toLocaleString([], format)];
  return [label(from + length / 4), label(from + length * 3 / 4)];
}

function figure(v, decimals) {
  if (v && (Math.abs(v) >= 1e15 || Math.abs(v) < 1e-6)) return v.toExponential(2);
  return (v || 0).toLocaleString("en", {maximumFractionDigits: Math.min(12, Math.max(0, decimals))});
}

// A Chart calls onPoint with the time under the pointer, the finger or the arrow keys, and with null when they leave.
export class Chart {
  constructor(kind, onPoint) {
    this.kind = kind; this.hasSteps = kind === "state" || kind === "held"; this.title = make("bdi");
    this.figure = make("figure", undefined, "as-" + kind); this.plot = make("div", undefined, "plot"); this.labels = make("div");
    this.reading = make("b"); this.detail = make("small"); this.time = null;
    const caption = make("figcaption"), drawing = shape("svg", {viewBox: `0 0 ${size} ${size}`, preserveAspectRatio: "none"});
    this.paths = Object.fromEntries(["grid", "rule", "band", "mean", "dots", "mark"].map(c => [c, shape("path", {class: c})]));
    drawing.append(...Object.values(this.paths));
    caption.append(this.title, this.reading, this.detail);
    this.plot.append(drawing, this.labels);
    this.figure.append(caption, this.plot);
    this.plot.tabIndex = 0;
    this.plot.setAttribute("role", "slider");
    this.plot.onpointerdown = this.plot.onpointermove = e => {
      const box = this.plot.getBoundingClientRect(), {from, to} = this.range;
      const time = from + (to - from) * Math.min(1, Math.max(0, (e.clientX - box.left) / box.width));
      const near = this.middle(this.buckets[this.nearest(time)]);
      onPoint(Math.abs(near - time) < (to - from) * 8 / box.width ? near : time); // a single reading is easy to hit
    };
    this.plot.onpointerleave = e => { if (e.pointerType !== "touch") onPoint(null) }; // a finger hides what it points at
    this.plot.onblur = () => { if (!document.querySelector(".plot:hover")) onPoint(null) };
    this.plot.onkeydown = e => {
      const end = this.buckets.length - 1, i = this.time === null ? end + 1 : this.nearest(this.time);
      const next = this.buckets.findLastIndex(b => b.start <= (this.time ?? Infinity)) + 1; // Readings may share a time.
      const to = {ArrowLeft: i - 1, ArrowRight: Math.max(next, i + 1), Home: 0, End: end}[e.key];
      if (to === undefined || e.altKey || e.metaKey) return;
      e.preventDefault();
      onPoint(this.middle(this.buckets[Math.min(end, Math.max(0, to))]));
    };
  }

  // describe takes the field's name and its last value. The value of a device has the words for its levels.
  describe(name, {unit, text, on, off}) {
    setText(this.title, name.slice(0, 200));
    this.plot.setAttribute("aria-label", name);
    this.unit = unit ? " " + unit : "";
    const spelled = this.kind === "state" ? stateWords.find(pair => pair.includes(text?.toLowerCase())) : undefined;
    this.words = on ? [off, on] : spelled ?? [];
  }

  middle(b) { return Math.min(this.range.to, Math.max(this.range.from, b.start + this.range.step / 2)) }
  nearest(time) {
    const away = i => Math.abs(this.middle(this.buckets[i]) - time);
    return this.buckets.reduce((best, _, i) => away(i) < away(best) ? i : best, 0);
  }
  x(time) { return (size * (time - this.range.from) / (this.range.to - this.range.from)).toFixed(1) }
  y(value) { return (size * (this.top / 2 - value / 2) / (this.top / 2 - this.bottom / 2) || 0).toFixed(1) }
  at(b, what) { return this.x(this.middle(b)) + " " + this.y(b[what]) }

  // draw takes at least one bucket, in the order of time, and the range {from, to, step} in ms. The mean of a state's bucket
  // is its last level. entry is the key's last value, if known.
  draw(buckets, range, entry) {
    const use = this.kind === "use", held = this.hasSteps && !isRegular(buckets, range.step);
    const asSent = range.step === 0, pace = asSent ? minute : range.step; // A pause in typing readings is no gap.
    Object.assign(this, {buckets, range});
    this.runs = use ? buckets.map(b => [b]) : held ? [buckets] : runs(buckets, pace, entry?.interval_ms ?? 0);
    const heldUntil = held && entry ? entry.timestamp + (entry.quiet ? 0 : entry.age_ms) : 0;
    this.end = run => Math.min(range.to, Math.max(heldUntil, run.at(-1).start + range.step));
    this.least = Math.min(...buckets.map(b => b.least)); this.most = Math.max(...buckets.map(b => b.most));
    const whole = buckets.every(b => Number.isInteger(b.least) && Number.isInteger(b.most));
    const {step, all} = levels(use ? 0 : this.least, this.most, whole), ticks = times(range.from, range.to, use);
    this.bottom = all[0]; this.top = all.at(-1); this.decimals = -Math.floor(Math.log10(step));
    const line = (run, what) => run.map(b => this.at(b, what)).join("L"), set = (name, d) => this.paths[name].setAttribute("d", d.join(""));
    set("grid", [...all.map(v => `M0 ${this.y(v)}H${size}`), ...ticks.map(([t]) => `M${this.x(t)} ${size}v30`)]);
    if (use) {
      set("band", buckets.map(b => `M${this.x(b.start + .1 * day)} ${size}V${this.y(b.mean)}H${this.x(b.start + .9 * day)}V${size}Z`));
    } else if (this.hasSteps) {
      const change = b => `H${this.x(b.start)}V${this.y(b.least)}V${this.y(b.most)}V${this.y(b.mean)}`;
      set("mean", this.runs.map(run => `M${this.x(run[0].start)} ${this.y(run[0].mean)}${run.map(change).join("")}H${this.x(this.end(run))}`));
    } else {
      set("band", this.runs.map(run => `M${line(run, "most")}L${line([...run].reverse(), "least")}Z`));
      set("mean", this.runs.filter(run => run.length > 1).map(run => "M" + line(run, "mean")));
      const dotted = this.runs.filter(run => asSent || run.length < 3 || buckets.length <= 30);
      set("dots", dotted.flat().map(b => `M${this.at(b, "mean")}h.01`));
    }
    const label = (text, cls, side, at) => { const e = make("span", text, cls); e.style[side] = 100 * at / size + "%"; return e };
    const values = all.map(v => label(this.words[v] ?? figure(v, this.decimals), "y", "top", this.y(v)));
    this.labels.replaceChildren(...values, ...ticks.map(([t, text]) => label(text, "x", "left", this.x(t))));
    this.plot.style.setProperty("--gutter", Math.max(4, ...values.map(e => e.textContent.length)) * .48 + .3 + "rem");
    this.point(this.time);
  }

  // point shows the bucket at a time. With null, or another chart's time outside the range, it shows the extremes.
  point(time) {
    if (time < this.range.from || time > this.range.to) time = null;
    this.time = time;
    const {buckets, range: {from, step}} = this, use = this.kind === "use", state = this.kind === "state";
    let i = time === null ? buckets.length - 1 : this.nearest(time);
    if (this.hasSteps && i && time !== null && buckets[i].start > time) i--;
    const b = buckets[i], slack = use ? 0 : step / 2, sum = what => buckets.reduce((n, each) => n + each[what], 0);
    const stamp = t => new Date(t).toLocaleString([], {dateStyle: "medium", timeStyle: use ? undefined : step < minute ? "medium" : "short"});
    // A number has one more decimal than the axis, so that the readings of a flat curve still differ.
    const shown = v => this.words[v] ?? figure(v, Math.max(decimalsOf(v), this.decimals + 1, step ? 0 : sentDecimals));
    const covered = time !== null && this.runs.some(run => time >= run[0].start - slack && time <= this.end(run) + slack);
    const say = (reading, detail) => { setText(this.reading, reading); setText(this.detail, detail) }, start = stamp(Math.max(b.start, from));
    const extremes = shown(this.least) + (this.least < this.most ? " to " + shown(this.most) : "");
    if (time === null) say((use ? shown(sum("mean")) : state ? shown(b.mean) : extremes) + this.unit,
      use ? "in " + count(buckets.length, "day") : count(sum("count"), "reading"));
    else if (!covered) say("–", stamp(time) + " · no reading");
    else if (b.least === b.most) say(shown(b.mean) + this.unit, start + (use && b.start - buckets[i - 1]?.start > 1.5 * day ? " · with the gap before" : ""));
    else if (state) say(shown(b.mean), `${start} · was ${shown(b.least)} and ${shown(b.most)}`);
    else say(shown(b.mean) + this.unit,
      `${start} · ${this.hasSteps ? "" : `mean of ${b.count}, `}from ${shown(b.least)} to ${shown(b.most)}`);
    this.reading.title = covered ? b.mean : use || state ? "" : `${this.least} to ${this.most}`;
    const x = this.x(covered && !this.hasSteps ? this.middle(b) : time);
    this.paths.rule.setAttribute("d", time === null ? "" : `M${x} 0V${size}`);
    this.paths.mark.setAttribute("d", covered ? `M${x} ${this.y(b.mean)}h.01` : "");
    this.plot.setAttribute("aria-valuenow", Math.round(100 * (i + 1) / this.buckets.length));
    this.plot.setAttribute("aria-valuetext", this.reading.textContent + ", " + this.detail.textContent);
  }
}
