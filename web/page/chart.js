// The chart of one field, in SVG: the mean as a line, in a band from least to most.
import {count, make} from "./text.js";

const size = 1000; // of the drawing, in both directions; the browser stretches it
const minute = 60e3, hour = 60 * minute;

// A gap is a distance of more than gapFactor times the usual one.
const gapFactor = 2.5;

// runs splits buckets at the gaps. The usual distance is the median of those nearby, because a device may change its pace.
// With too few buckets for that, it is the key's interval.
function runs(buckets, step, interval) {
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

// levels returns round values that enclose least and most, and the distance between them.
function levels(least, most, whole) {
  if (whole && least >= 0 && most <= 1) return {step: 1, all: [0, 1]}; // a switch
  if (most - least <= Math.abs(most) * 1e-12) { const pad = Math.abs(most) / 100 || 1; least -= pad; most += pad }
  const rough = Math.max(most / 4 - least / 4, whole ? 1 : 0), unit = 10 ** Math.floor(Math.log10(rough));
  const step = unit * ([1, 2, 5].find(m => m * unit >= rough) ?? 10), first = Math.floor(least / step);
  return {step, all: Array.from({length: Math.min(8, Math.ceil(most / step) - first + 1) || 0}, (_, i) => (first + i) * step)};
}

// times returns [time, label] at round times of the browser's zone.
function times(from, to) {
  const days = to - from > 48 * hour, minutes = to - from > 2 * hour ? 360 : 15, out = [], day = new Date(from);
  for (let i = 0; ; i++) {
    const t = new Date(day.getFullYear(), day.getMonth(), day.getDate() + (days ? i : 0), 0, days ? 0 : i * minutes);
    if (!(t <= to)) return out;
    if (t >= from) out.push([+t, t.toLocaleString([], days ? {weekday: "short"} : {hour: "numeric", minute: "2-digit"})]);
  }
}

function figure(v, decimals) {
  if (v && (Math.abs(v) >= 1e15 || Math.abs(v) < 1e-6)) return v.toExponential(2);
  return (v || 0).toLocaleString("en", {maximumFractionDigits: Math.min(12, Math.max(0, decimals))});
}

function svg(tag, attributes) {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  return e;
}

// A Chart calls onPoint with the time under the pointer, the finger or the arrow keys, and with null when they leave.
export class Chart {
  constructor(name, onPoint) {
    this.figure = make("figure"); this.plot = make("div", undefined, "plot"); this.labels = make("div");
    this.reading = make("b"); this.detail = make("small"); this.time = null;
    const caption = make("figcaption"), drawing = svg("svg", {viewBox: `0 0 ${size} ${size}`, preserveAspectRatio: "none"});
    this.paths = Object.fromEntries(["grid", "rule", "band", "mean", "dots", "mark"].map(c => [c, svg("path", {class: c})]));
    drawing.append(...Object.values(this.paths));
    caption.append(make("bdi", name.slice(0, 200)), this.reading, this.detail);
    this.plot.append(drawing, this.labels);
    this.figure.append(caption, this.plot);
    this.plot.tabIndex = 0;
    this.plot.setAttribute("role", "slider");
    this.plot.setAttribute("aria-label", name);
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
      const to = {ArrowLeft: i - 1, ArrowRight: i + 1, Home: 0, End: end}[e.key];
      if (to === undefined || e.altKey || e.metaKey) return;
      e.preventDefault();
      onPoint(this.middle(this.buckets[Math.min(end, Math.max(0, to))]));
    };
  }

  middle(b) { return Math.min(this.range.to, Math.max(this.range.from, b.start + this.range.step / 2)) }
  nearest(time) {
    const away = i => Math.abs(this.middle(this.buckets[i]) - time);
    return this.buckets.reduce((best, _, i) => away(i) < away(best) ? i : best, 0);
  }
  x(time) { return (size * (time - this.range.from) / (this.range.to - this.range.from)).toFixed(1) }
  y(value) { return (size * (this.top / 2 - value / 2) / (this.top / 2 - this.bottom / 2) || 0).toFixed(1) }
  at(b, what) { return this.x(this.middle(b)) + " " + this.y(b[what]) }

  // draw takes at least one bucket, in the order of time, and the range {from, to, step} in ms.
  draw(buckets, range, interval) {
    Object.assign(this, {buckets, range, runs: runs(buckets, range.step, interval)});
    this.least = Math.min(...buckets.map(b => b.least)); this.most = Math.max(...buckets.map(b => b.most));
    const whole = buckets.every(b => Number.isInteger(b.least) && Number.isInteger(b.most));
    const {step, all} = levels(this.least, this.most, whole), ticks = times(range.from, range.to);
    this.bottom = all[0]; this.top = all.at(-1); this.decimals = -Math.floor(Math.log10(step));
    const line = (run, what) => run.map(b => this.at(b, what)).join("L"), set = (name, d) => this.paths[name].setAttribute("d", d.join(""));
    set("grid", [...all.map(v => `M0 ${this.y(v)}H${size}`), ...ticks.map(([t]) => `M${this.x(t)} ${size}v30`)]);
    set("band", this.runs.map(run => `M${line(run, "most")}L${line([...run].reverse(), "least")}Z`));
    set("mean", this.runs.filter(run => run.length > 1).map(run => "M" + line(run, "mean")));
    set("dots", this.runs.filter(run => run.length < 3 || buckets.length <= 30).flat().map(b => `M${this.at(b, "mean")}h.01`));
    const label = (text, cls, side, at) => { const e = make("span", text, cls); e.style[side] = 100 * at / size + "%"; return e };
    const values = all.map(v => label(figure(v, this.decimals), "y", "top", this.y(v)));
    this.labels.replaceChildren(...values,
      ...ticks.filter(([t]) => this.x(t) < .96 * size).map(([t, text]) => label(text, "x", "left", this.x(t))));
    this.plot.style.setProperty("--gutter", Math.max(4, ...values.map(e => e.textContent.length)) * .48 + .3 + "rem");
    this.point(this.time);
  }

  // point shows the bucket at a time. With null it shows the extremes of the range.
  point(time) {
    this.time = time;
    const i = time === null ? this.buckets.length - 1 : this.nearest(time), b = this.buckets[i], {step} = this.range;
    const second = step < minute ? "2-digit" : undefined;
    const stamp = t => new Date(t).toLocaleString([], {weekday: "short", hour: "numeric", minute: "2-digit", second});
    const exact = v => figure(v, Math.max(4, this.decimals + 2));
    const covered = time === null || this.runs.some(run => time >= run[0].start - step / 2 && time <= run.at(-1).start + 1.5 * step);
    const spread = b.least < b.most ? ` · mean of ${b.count}, from ${exact(b.least)} to ${exact(b.most)}` : "";
    if (time === null) {
      this.reading.textContent = exact(this.least) + (this.least < this.most ? " to " + exact(this.most) : "");
      this.detail.textContent = count(this.buckets.reduce((sum, each) => sum + each.count, 0), "reading");
    } else {
      this.reading.textContent = !covered ? "–" : spread ? figure(b.mean, Math.max(1, this.decimals + 2)) : exact(b.least);
      this.detail.textContent = covered ? stamp(Math.max(b.start, this.range.from)) + spread : stamp(time) + " · no reading";
    }
    this.paths.rule.setAttribute("d", time === null ? "" : `M${this.x(covered ? this.middle(b) : time)} 0V${size}`);
    this.paths.mark.setAttribute("d", time === null || !covered ? "" : `M${this.at(b, "mean")}h.01`);
    this.plot.setAttribute("aria-valuenow", Math.round(100 * (i + 1) / this.buckets.length));
    this.plot.setAttribute("aria-valuetext", this.reading.textContent + ", " + this.detail.textContent);
  }
}
