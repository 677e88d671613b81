// The timeline of the leaders as one node has seen them: a lane for each partition, and the reason of each change.
import {$, button, count, duration, make, number, setChildren, setItems, setText, unmarked, when, wrap} from "./text.js";
import {colourOf, isOwn, nameOf} from "./replicas.js";

const firstLanes = 12, firstChanges = 6, moreRows = 50, mostNames = 3, pixelsPerLetter = 8;
// Equal changes of several partitions within this time are one line of the list.
const togetherMs = 2000;
const limits = "A node sees only its own replicas. A leader is silent from the last contact to the next election; " +
  "an idle leader may have lived for a part of that time.";
const words = {gap: "no leader", handover: "handover", unknown: "unknown"};

// chosen is the name of the partition whose changes are listed, or null for all.
let seen, chosen = null, mostLanes = firstLanes, mostChanges = firstChanges;

// showTimeline takes an answer of api/leaders.
export function showTimeline(answer) {
  seen = answer;
  $("timeline").hidden = !seen.partitions.length;
  const self = nameOf(seen.nodes, seen.node);
  setText($("whose"), `As ${self} has seen it since its start at ${when(seen.started)}. ` +
    (seen.nodes.length > 1 ? limits : ""));
  setChildren($("redirects"), [make("b", count(seen.redirects, "redirect")),
    make("small", `Requests that ${self} has sent on to a leader.`)]);
  offerTopics();

  const from = Math.max(seen.started, seen.now - Number($("timeline-range").value));
  const lanes = wanted().map(p => laneOf(p, from));
  if (!lanes.some(l => l.name === chosen)) chosen = null;
  drawLanes(lanes, from);
  listChanges(lanes.filter(l => chosen === null || l.name === chosen), from);
}

function offerTopics() {
  const select = $("timeline-topic"), was = select.value, names = [...new Set(seen.partitions.map(p => p.topic))];
  setChildren(select, [new Option("All topics", ""), ...names.map(name => new Option(name, name))]);
  if (select.value !== was) select.value = names.includes(was) ? was : "";
}

function wanted() {
  const topic = $("timeline-topic").value;
  const partitions = seen.partitions.filter(p => topic ? p.topic === topic : !isOwn(p));
  return partitions.length ? partitions : seen.partitions;
}

// A span lasts until the next span begins.
function laneOf(p, from) {
  const spans = (p.spans ?? []).map((span, i) => ({...span, to: p.spans[i + 1]?.from ?? seen.now}));
  return {name: p.topic + "/" + p.partition, since: p.since ?? 0, spans: spans.filter(span => span.to >= from)};
}

function drawLanes(lanes, from) {
  const ordered = lanes.length > firstLanes ? [...lanes].sort((a, b) => b.spans.length - a.spans.length) : lanes;
  const pixels = $("axis").clientWidth;
  setItems($("lanes"), ordered.slice(0, mostLanes).map(lane => {
    const e = button(undefined, {id: lane.name}, "lane"), picture = shape("svg", {});
    // The lane is hatched, except under its spans and before its topic existed.
    const unborn = percentOf(lane.since, from);
    picture.append(shape("rect", {class: "unborn", width: unborn + "%", height: "100%"}));
    // The gaps lie on top, so that a gap of milliseconds stays visible.
    const layers = ["unknown", "led", "handover", "gap"];
    const spans = layers.flatMap(state => lane.spans.filter(span => span.state === state));
    picture.append(...spans.map(span => bar(span, from, pixels)));
    e.setAttribute("aria-pressed", lane.name === chosen);
    e.append(make("span", lane.name), picture);
    return e;
  }));
  setChildren($("axis"), [when(from), when((from + seen.now) / 2), "now"].map(text => make("span", text)));
  const nodes = seen.nodes.filter(n => !n.witness)
    .map(n => make("span", nameOf(seen.nodes, n.id), colourOf(seen.nodes, n.id)));
  const legend = {...words, gap: "silent or no leader"};
  const states = Object.entries(legend).map(([state, text]) => make("span", text, state));
  setChildren($("timeline-legend"), [...nodes, ...states]);
  $("more-lanes").hidden = lanes.length <= mostLanes;
  setText($("more-lanes"), count(lanes.length - mostLanes, "more partition") + " …");
}

function shape(tag, attributes, text = "") {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  e.textContent = unmarked(text);
  return e;
}

const percentOf = (time, from) => 100 * Math.max(0, time - from) / Math.max(1, seen.now - from);

function bar(span, from, pixels) {
  const left = percentOf(span.from, from), width = Math.max(.01, percentOf(span.to, from) - left);
  const isLed = span.state === "led", name = isLed ? nameOf(seen.nodes, span.leader) : "";
  const g = shape("g", {class: isLed ? colourOf(seen.nodes, span.leader) : span.state});
  g.append(shape("title", {}, `${when(span.from)}: ${outcome(span)}; ${span.reason}`),
    shape("rect", {x: left + "%", width: width + "%", height: "100%"}));
  const nameFits = pixels * width / 100 > pixelsPerLetter * (name.length + 1);
  if (isLed && nameFits) g.append(shape("text", {x: left + "%", dx: 6, y: "70%"}, name));
  return g;
}

function outcome(span) {
  if (span.state === "led") return nameOf(seen.nodes, span.leader) + " leads";
  const ms = span.to - span.from;
  return (span.silent ? "leader silent" : words[span.state]) + " for " + (ms < 1000 ? ms + " ms" : duration(ms));
}

// together returns the changes of some lanes, newest first. Each has the names of its partitions and its longest span.
function together(lanes, from) {
  const all = lanes.flatMap(({name, spans}) => spans.filter(span => span.from >= from).map(span => ({name, span})));
  const changes = [], lastOfKind = new Map(), lastOfLane = new Map(), length = span => span.to - span.from;
  for (const {name, span} of all.sort((a, b) => a.span.from - b.span.from)) {
    const kind = [span.state, span.silent, span.leader, span.reason].join();
    let index = lastOfKind.get(kind) ?? -1;
    const keepsOrder = index > (lastOfLane.get(name) ?? -1);
    if (!keepsOrder || span.from - changes[index].at > togetherMs) {
      index = changes.length;
      changes.push({at: span.from, span, names: new Set()});
    }
    const change = changes[index];
    change.names.add(name);
    if (length(span) > length(change.span)) change.span = span;
    lastOfKind.set(kind, index);
    lastOfLane.set(name, index);
  }
  return changes.reverse();
}

function listChanges(lanes, from) {
  const changes = together(lanes, from);
  setText($("h-changes"), (changes.length ? "Changes" : "No change seen") + (chosen ? " of " + chosen : ""));
  setChildren($("changes"), changes.slice(0, mostChanges).map(({at, span, names}) => {
    const others = names.size > mostNames ? ` and ${number(names.size - mostNames)} more` : "";
    const what = names.size > 1 ? outcome(span).replace(" for ", " for about ") : outcome(span);
    return wrap("li", make("time", when(at)), make("b", what, span.state === "gap" ? "bad" : ""),
      make("span", [...names].slice(0, mostNames).sort().join(", ") + others), make("span", span.reason, "soft"));
  }));
  $("more-changes").hidden = changes.length <= mostChanges;
}

$("timeline-topic").onchange = $("timeline-range").onchange = () => showTimeline(seen);
$("more-lanes").onclick = () => { mostLanes += moreRows; showTimeline(seen) };
$("more-changes").onclick = () => { mostChanges += moreRows; showTimeline(seen) };
$("lanes").onclick = e => {
  const name = e.target.closest(".lane")?.dataset.id ?? null;
  chosen = name === chosen ? null : name;
  showTimeline(seen);
};
