// The view of one topic: what it keeps, its partitions, and the lag of its groups. records.js adds its records.
import {$, bytes, count, lagOf, make, moreGroups, number, retention, row, setChildren, setItems, setText, withCode,
  wrap} from "./text.js";
import {Poll, get, link, topicLink, withTimeout} from "./address.js";
import {colourOf, hasLeader, nameOf, stateOf, symbol, trouble} from "./replicas.js";
import {offerPartitions, records, showRecords} from "./records.js";

const firstRows = 8, moreRows = 100;
let at = null, topic = null, cluster = null, mostRows = firstRows;

const poll = new Poll(async signal => {
  const began = Date.now(), before = topic;
  try {
    topic = await (await get("api/topics/" + encodeURIComponent(at.topic), withTimeout(signal))).json();
  } catch (e) {
    if (signal.aborted) return 0;
    const why = e.isMissing ? "it is deleted, has never existed, or is hidden from your user" : e.message;
    setText($("topic-failure"), "The topic cannot be read: " + why + ".");
    if (!e.isMissing) return e.isRefusal ? Infinity : 5000;
    topic = null;
    $("topic-parts").hidden = true;
    return 2000; // The topic may be made again.
  }
  setText($("topic-failure"), "");
  draw();
  if (before?.id !== topic.id) showRecords(topic);
  else if (before.partitions.length !== topic.partitions.length) offerPartitions(topic.partitions);
  if (!before && at.id && !at.record) $("h-records").scrollIntoView();
  return Math.min(10000, 1500 + 5 * (Date.now() - began));
});

// showTopic follows the address, which is null in other views.
export function showTopic(address) {
  const isSame = address?.topic === at?.topic;
  at = address;
  if (isSame) {
    if (topic) showRecords(topic);
    return;
  }
  topic = null;
  mostRows = firstRows;
  poll.restart();
  if (!at) return;
  setText($("topic-name"), at.topic);
  setText($("topic-failure"), "");
  $("to-values").href = link({topic: at.topic});
  $("to-writers").href = link({view: "clients", writes: at.topic});
  $("topic-parts").hidden = true;
  $("topic-name").focus();
  scrollTo(0, 0);
}

export function refreshTopic() {
  poll.tick(at !== null);
  records.tick(topic !== null);
}

// offerCluster takes an answer of api/cluster, which has the sizes and the retention. Not every user gets that answer.
export function offerCluster(c) {
  cluster = c;
  if (topic) drawFacts();
}

function draw() {
  $("topic-parts").hidden = false;
  drawFacts();
  const partitions = [...topic.partitions];
  if (partitions.length > firstRows) partitions.sort((a, b) => trouble(b) - trouble(a));
  setItems($("partitions"), partitions.slice(0, mostRows).map(partitionRow));
  $("more-partitions").hidden = partitions.length <= mostRows;
  setText($("more-partitions"), count(partitions.length - mostRows, "more partition") + " …");
  $("lags").parentElement.hidden = !topic.groups.length;
  setItems($("lags"), topic.groups.flatMap(groupRows));
  const none = topic.groups.length ? "" : "No consumer group to show.";
  const missing = topic.groups_missing ? "Groups may be missing here; `edgectl group list` has all." : none;
  const note = topic.groups_omitted ? moreGroups(topic.groups_omitted) : missing;
  setChildren($("lags-note"), note ? [wrap("span", ...withCode(note))] : []);
}

function drawFacts() {
  const t = cluster?.topics.find(t => t.name === at.topic), line = cluster?.retention?.find(l => l.topic === at.topic);
  const facts = {Partitions: number(topic.partitions.length)};
  if (t) {
    const known = topic.partitions.filter(p => p.log_end >= 0).length;
    const rest = known < topic.partitions.length ? "+?" : "";
    // Compaction and transactions leave offsets without a record, and no node counts those.
    facts.Offsets = known ? number(t.records) + rest : "–";
    Object.assign(facts, {Size: bytes(t.bytes), Retention: retention(t)});
  }
  setChildren($("facts"), Object.entries(facts).map(([name, text]) => wrap("div", make("dt", name), make("dd", text))));
  setText($("reach"), line ? line.topic + " " + line.text + "." : "");
}

const figure = (n, cls = "n") => make("td", n < 0 ? "–" : number(n), cls);

function partitionRow(p) {
  const leader = make("td", undefined, colourOf(topic.nodes, p.leader));
  leader.append(hasLeader(p) ? symbol("leader", nameOf(topic.nodes, p.leader)) : make("b", "none", "bad"));
  const followers = topic.nodes.filter(n => n.id !== p.leader && stateOf(p, n)).map(n => {
    const state = stateOf(p, n);
    const name = nameOf(topic.nodes, n.id);
    return symbol(state, state === "in sync" ? name : name + " " + state);
  });
  return row(p.partition, wrap("td", topicLink(at.topic, String(p.partition), p.partition)), leader,
    wrap("td", ...followers), figure(p.epoch, "n wide"), figure(p.log_start, "n wide"), figure(p.log_end));
}

// A group has a row with its sum, and a row for each partition. Of many partitions, those that lag most are shown.
function groupRows(g) {
  const about = wrap("td", wrap("b", make("bdi", g.name)), make("span", ` ${g.state}, ${count(g.members, "member")}`, "soft"));
  about.colSpan = 3;
  const sum = row("group " + g.name, about, make("td", lagOf(g), "n"));
  sum.className = "sum";
  const partitions = [...g.partitions], largest = Math.max(1, ...partitions.map(p => p.lag));
  if (partitions.length > firstRows) partitions.sort((a, b) => b.lag - a.lag);
  return [sum, ...partitions.slice(0, mostRows).map(p => {
    const bar = make("progress");
    bar.value = Math.max(0, p.lag) / largest;
    bar.setAttribute("aria-hidden", true);
    return row(p.partition + " " + g.name, make("td", "partition " + p.partition), wrap("td", bar),
      figure(p.committed), figure(p.lag));
  })];
}

// The first screen of a phone belongs to the records, whichever way the phone is held.
$("about").open = !matchMedia("(max-width: 40rem), (max-height: 30rem)").matches;
$("more-partitions").onclick = () => { mostRows += moreRows; draw() };
