// The map of the leaders: nodes across, partitions down. Many partitions fold by topic, the unwell ones first.
import {$, button, count, make, number, row, setChildren, setItems, wrap} from "./text.js";
import {topicLink} from "./address.js";
import {colourOf, hasLeader, isOwn, nameOf, stateOf, states, symbol, trouble} from "./replicas.js";

const mostUnfolded = 24, firstRows = 16, moreRows = 100;
// No topic has these names.
const ownTopics = "edged’s own", allTopics = "all topics";

// rowsOf says how many rows the user has asked for, of each open fold and of the list of folds.
const rowsOf = new Map([[allTopics, firstRows]]);
let seen;

const worst = partitions => Math.max(0, ...partitions.map(trouble));

// showMap takes an answer of api/leaders.
export function showMap(answer) {
  seen = answer;
  const ofUsers = seen.partitions.filter(p => !isOwn(p)), own = seen.partitions.filter(isOwn);
  const rows = ofUsers.length > mostUnfolded
    ? foldsByTopic([...ofUsers, ...own])
    : [...ofUsers.map(partitionRow), ...foldsByTopic(own)];
  if (!rows.length) rows.push(wideRow("none", make("span", "There is no partition to show yet.", "soft")));
  setChildren($("map-nodes"), [make("th", count(seen.partitions.length, "partition")), ...seen.nodes.map(heading)]);
  setItems($("map-rows"), rows);
}

function heading(node) {
  const leads = seen.partitions.filter(p => p.leader === node.id).length;
  const role = node.witness ? "witness" : "leads " + number(leads);
  const th = wrap("th", make("b", nameOf(seen.nodes, node.id)), make("small", node.up ? role : "away"));
  th.scope = "col";
  th.className = node.up ? colourOf(seen.nodes, node.id) : "gone";
  if (node.id === seen.node) th.append(tag("answers", "This page shows the view of this node"));
  if (node.holds) th.append(tag("holds " + node.holds, "The shared address"));
  return th;
}

function tag(text, title) {
  const e = make("span", text, "tag");
  e.title = title;
  return e;
}

function cell(node, symbols) {
  const td = wrap("td", ...symbols);
  td.className = node.up ? colourOf(seen.nodes, node.id) : "gone";
  return td;
}

function partitionRow(p) {
  const name = p.topic + "/" + p.partition;
  const label = wrap("th", p.internal ? name : topicLink(p.topic, name, p.partition));
  label.scope = "row";
  if (!hasLeader(p)) label.append(make("small", "no leader", "bad"));
  return row(name, label, ...seen.nodes.map(node => {
    const state = stateOf(p, node);
    return cell(node, state ? [symbol(state)] : []);
  }));
}

function foldsByTopic(partitions) {
  const topics = new Map();
  for (const p of partitions) {
    const name = isOwn(p) ? ownTopics : p.topic;
    if (!topics.has(name)) topics.set(name, []);
    topics.get(name).push(p);
  }
  const sorted = [...topics.keys()].sort((a, b) => worst(topics.get(b)) - worst(topics.get(a)));
  return limited(allTopics, sorted, "topic", name => fold(name, topics.get(name)));
}

// fold returns a row that counts the replicas of each node, and the rows of the partitions if the fold is open.
function fold(name, partitions) {
  const toggle = button(name, {fold: name}, "fold");
  toggle.setAttribute("aria-expanded", rowsOf.has(name));
  const sum = row(name, wrap("th", toggle, health(partitions)), ...seen.nodes.map(node => {
    const counts = states.map(state => partitions.filter(p => stateOf(p, node) === state).length);
    return cell(node, states.flatMap((state, i) => counts[i] ? [symbol(state, number(counts[i]))] : []));
  }));
  sum.className = "sum";
  if (!rowsOf.has(name)) return [sum];
  const sorted = [...partitions].sort((a, b) => trouble(b) - trouble(a));
  return [sum, ...limited(name, sorted, "partition", partitionRow)];
}

function health(partitions) {
  const leaderless = partitions.filter(p => !hasLeader(p)).length, unwell = partitions.filter(trouble).length;
  const ofAll = " of " + number(partitions.length);
  if (leaderless) return make("small", number(leaderless) + ofAll + " without a leader", "bad");
  if (unwell) return make("small", number(unwell) + ofAll + " short of a replica", "warn");
  return make("small", count(partitions.length, "partition"));
}

// limited returns the rows of the first items, and a button for the others.
function limited(name, items, noun, draw) {
  const most = rowsOf.get(name), rows = items.slice(0, most).flatMap(draw);
  if (items.length <= most) return rows;
  return [...rows, wideRow("more of " + name, button(count(items.length - most, "more " + noun) + " …", {more: name}))];
}

function wideRow(id, content) {
  const td = wrap("td", content);
  td.colSpan = seen.nodes.length + 1;
  return row(id, td);
}

$("map-legend").append(...states.map(state => symbol(state)));
$("map-rows").onclick = e => {
  const {fold, more} = e.target.dataset;
  if (more) rowsOf.set(more, rowsOf.get(more) + moreRows);
  else if (rowsOf.has(fold)) rowsOf.delete(fold);
  else if (fold) rowsOf.set(fold, firstRows);
  showMap(seen);
};
