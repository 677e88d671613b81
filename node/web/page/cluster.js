// The cluster's nodes, lock, topics, groups and events.
import {$, bytes, count, duration, explained, lagOf, make, moreGroups, number, retention, row, setChildren, setItems,
  setText, when, withCode, wrap} from "./text.js";
import {topicLink} from "./address.js";
import {nameOf} from "./replicas.js";

const most = 20, mostNodes = 12;
let last = null, before = null;

const fill = (body, items, cells) => setItems(body, items.map(item => row(item.name, ...cells(item))));
function name(text, ...more) {
  const td = make("td", undefined, "name"), b = make("bdi", text);
  td.append(b, ...more);
  return td;
}
const disk = n => bytes(n.disk_free_bytes) +
  (n.disk_total_bytes > 0 && n.disk_free_bytes >= 0 ? " (" + Math.round(100 * n.disk_free_bytes / n.disk_total_bytes) + "%)" : "");
const days = n => n < 0 ? "–" : n > 3650 ? "over 10 years" : n > 730 ? Math.round(n / 365) + " years" : number(n) + " days";

let allNodes = false;
$("all").onclick = () => { allNodes = true; show(last) };

function show(c) {
  for (const part of ["nodes", "groups", "events"]) $(part).closest("section").hidden = !c[part].length;
  $("outlasts").hidden = !c.outlasts;
  setText($("outlasts"), c.outlasts ? c.outlasts.text.replace(/^./, first => first.toUpperCase()) + "." : "");
  const wear = c.nodes.some(n => n.disk_wear_days >= 0), ill = n => !n.up || n.problems.length > 0;
  document.querySelector(".wear").hidden = !wear;
  let nodes = c.nodes.map(n => ({...n, name: nameOf(c.nodes, n.id)}));
  $("others").hidden = allNodes || nodes.length <= mostNodes;
  $("all").textContent = "Show all " + nodes.length + " nodes";
  let room = mostNodes - nodes.filter(ill).length;
  if (!$("others").hidden) nodes = nodes.filter(n => ill(n) || room-- > 0);
  fill($("nodes"), nodes, n => {
    const state = make("td"), lasts = make("td", days(n.disk_wear_days), "n");
    state.append(make("span", n.up ? "alive" : "away", n.up ? "state" : "state away"));
    if (n.witness) state.append(make("span", " witness", "soft"));
    lasts.hidden = !wear;
    const problems = n.problems.map(p => wrap("small", ...explained(c.findings, p)));
    return [name(n.name, ...problems), state, make("td", disk(n), "n"), lasts,
      make("td", bytes(n.memory_bytes), "n wide")];
  });
  lock(c.lock);
  topics(c);
  const topicsOf = new Map(Object.entries(c.group_topics ?? {}));
  fill($("groups"), c.groups,
    g => [name(g.name, g.consumer_protocol ? make("span", " KIP-848", "soft") : ""),
      wrap("td", ...topicsOf.get(g.name)?.map(t => topicLink(t)) ?? []), make("td", g.state),
      make("td", number(g.members), "n wide"), make("td", g.lag_incomplete && !g.lag && !topicsOf.has(g.name) ? "–" : lagOf(g), "n")]);
  $("more-groups").hidden = !c.groups_omitted;
  setChildren($("more-groups"), c.groups_omitted ? [wrap("span", ...withCode(moreGroups(c.groups_omitted)))] : []);
  events(c);
}

const isRefusal = event => ["sign-in", "refusal", "limit", "missing"].includes(event.kind);

// A client that is refused tries again and again, so all refusals share one row.
function events(c) {
  const self = nameOf(c.nodes, c.node);
  const line = (tag, at, text) => wrap(tag, make("time", when(at)), make("bdi", self, "tag"), " ", make("span", text));
  const item = e => line("li", e.at, e.text);
  const refusals = c.events.filter(isRefusal), items = c.events.filter(e => !isRefusal(e)).map(item);
  if (refusals.length) {
    const summary = line("summary", refusals[0].at, "Refusals: " + count(refusals.length, "event"));
    const fold = wrap("details", summary, wrap("ol", ...refusals.map(item)));
    fold.open = $("events").querySelector("[open]") !== null;
    items.splice(c.events.indexOf(refusals[0]), 0, wrap("li", fold));
  }
  setChildren($("events"), items);
}

// What the running nodes require of other machines. A warning stays while it holds, so that its command can be copied.
function lock(report) {
  $("lock").closest("section").hidden = !report;
  if (!report) return;
  const lines = report.warnings.concat(report.closed || []);
  setChildren($("gaps"), lines.map(w => wrap("li", w.what + "; ", ...withCode(w.do))));
  const all = report.nodes.every(n => n.state === "running") ? "all nodes" : "all that answer";
  fill($("lock"), report.rows.map(r => ({...r, name: r.protocol + " " + r.requires})),
    r => [name(r.protocol, make("span", " " + r.ports, "soft")), make("td", r.requires), name(r.only || all)]);
}

// Of many topics the busiest are shown, and those that are looked for.
function topics(c) {
  const wanted = $("find").value.trim().toLowerCase();
  let list = c.topics.filter(t => t.name.toLowerCase().includes(wanted)), found = list.length;
  if (found > most) {
    const busy = new Set([...list].sort((a, b) => b.end - a.end).slice(0, most));
    list = list.filter(t => busy.has(t));
  }
  $("finder").hidden = c.topics.length <= most && !$("find").value;
  $("shown").hidden = found > 0 && list.length === found;
  const which = c.hasOnlyNames ? "The first " + most : "The " + most + " with the most records,";
  $("shown").textContent = !found ? "No topic is found." : which + " of " + found + ". Find others by name.";
  $("topic-list").classList.toggle("names", !!c.hasOnlyNames);
  const seconds = before ? (c.at - before.at) / 1000 : 0, ends = new Map(before ? before.topics.filter(t => !t.incomplete).map(t => [t.name, t.end]) : []);
  fill($("topics"), list, t => {
    const td = make("td", undefined, "name");
    td.append(topicLink(t.name));
    if (c.hasOnlyNames) return [td];
    const rate = seconds && ends.has(t.name) && !t.incomplete ? Math.max(0, (t.end - ends.get(t.name)) / seconds) : -1;
    return [td, make("td", number(t.records) + (t.incomplete ? "+?" : ""), "n wide"), make("td", rate < 0 ? "–" : number(Math.round(rate)), "n wide"),
      make("td", number(t.partitions), "n wide"), make("td", bytes(t.bytes ?? -1), "n"), oldest(t), make("td", retention(t), "n")];
  });
}
function oldest(t) {
  const td = make("td", t.oldest > 0 ? duration(Date.now() - t.oldest) : "–", "n");
  if (t.oldest > 0) td.title = new Date(t.oldest).toLocaleString();
  return td;
}
$("find").oninput = () => last && topics(last);

// showTopicNames lists the topics of a user who may not describe the cluster.
export function showTopicNames(names) {
  last = {topics: names.map(name => ({name, end: 0})), hasOnlyNames: true};
  topics(last);
}

// showCluster takes an answer of api/cluster.
export function showCluster(c) {
  before = last; last = c;
  show(c);
}
