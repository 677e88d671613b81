// The records of a topic: which page of them to ask for, and following the newest.
import {$, count, setText} from "./text.js";
import {Poll, get, link, path, withTimeout} from "./address.js";
import {drawRecords} from "./record.js";

// These are the node's limits for one request.
const pageSize = 50, mostPartitions = 256;
// The note names so many ranges of deleted offsets.
const mostGaps = 3;
const form = $("seek"), fields = form.elements;

// at is the address of the view, and range has the parameters that choose the page. The page has the records from the
// offsets "from" up to the offsets "before", oldest first.
let at, range, page = null, following = false;

const offsets = byPartition => Object.entries(byPartition).map(pair => pair.join(":")).join();

export const records = new Poll(async signal => {
  const began = Date.now();
  const wanted = {partition: at.partition, key: at.filter, ...(page ? {from: offsets(page.before)} : range)};
  try {
    const answer = await (await get("api/" + path(at.topic, "records", wanted), withTimeout(signal))).json();
    const got = {deleted: [], ...answer.page, records: inOrder(answer.records)};
    if (got.error) throw new Error(got.error);
    page = page ? joined(page, got) : got;
  } catch (e) {
    if (signal.aborted) return 0;
    setText($("records-note"), "The records cannot be read: " + e.message + ".");
    return e.isRefusal ? Infinity : 5000;
  }
  draw();
  return following ? Math.min(10000, 500 + 5 * (Date.now() - began)) : Infinity;
});

// inOrder sorts by time, but keeps the order of each partition even if a producer's clock went back.
function inOrder(list) {
  const latest = new Map();
  return list.map(({record, size}) => {
    latest.set(record.partition, Math.max(record.timestamp, latest.get(record.partition) ?? 0));
    return {...record, size, rank: latest.get(record.partition)};
  }).sort((a, b) => a.rank - b.rank);
}

const isBehind = (record, gap) => record.partition === gap.partition && record.offset >= gap.offset;

// joined adds new records to a page, and drops as many of its oldest.
function joined(old, got) {
  if (got.records.length >= pageSize || got.unfinished) return got;
  const all = [...old.records, ...got.records], dropped = all.slice(0, -pageSize), from = {...got.from, ...old.from};
  for (const r of dropped) from[r.partition] = r.offset + 1;
  const deleted = [...old.deleted, ...got.deleted].filter(gap => !dropped.some(r => isBehind(r, gap)));
  return {...old, from, deleted, waiting: got.waiting,
    before: {...old.before, ...got.before}, records: all.slice(-pageSize),
    older: old.older || dropped.length > 0, skipped: old.skipped + got.skipped, leaderless: got.leaderless};
}

function draw() {
  const list = page?.records ?? [];
  drawRecords(at.start ? list : [...list].reverse());
  $("older").disabled = !page?.older;
  $("newer").disabled = !page || following;
  $("follow").setAttribute("aria-pressed", following);
  setText($("follow"), following ? "Following" : "Follow");
  setText($("records-note"), page ? note() : "Reading …");
}

function note() {
  const order = at.start ? "oldest" : "newest";
  const none = at.filter ? "No record here has this key." : "There is no record here.";
  return [
    page.records.length ? `${count(page.records.length, "record")}, ${order} first.` : none,
    page.unfinished && `The search has paused; ${range.oldest ? "Newer" : "Older"} continues it.`,
    page.skipped && `${count(page.skipped, "record")} cannot be read.`,
    ...page.deleted.slice(-mostGaps).map(gap =>
      `Offsets ${gap.offset} to ${gap.offset + gap.count - 1} of partition ${gap.partition} are deleted.`),
    page.deleted.length > mostGaps && "Further offsets are deleted too.",
    page.waiting && "Newer records wait for an open transaction.",
    page.leaderless && `Left out: ${count(page.leaderless, "partition")} without a leader.`,
  ].filter(Boolean).join(" ");
}

function turnTo(parameters, follows = false) {
  range = parameters;
  following = follows;
  page = null;
  draw();
  records.restart();
  records.tick(true);
}

// showRecords follows the address: #view=topic&topic=readings&partition=0&start=offset&offset=120&filter=hall.
export function showRecords(address, partitions) {
  at = {...address};
  const options = Array.from({length: partitions}, (_, p) => new Option(p, p));
  if (partitions <= mostPartitions) options.unshift(new Option("All", ""));
  else at.partition ??= "0";
  fields.partition.replaceChildren(...options);
  for (const name of ["partition", "start", "offset", "time", "filter"]) fields[name].value = at[name] ?? "";
  showFields();
  if (at.start) turnTo({oldest: true, offset: at.offset, time: at.time && new Date(at.time).getTime()});
  else turnTo({}, true);
}

function showFields() {
  for (const name of ["offset", "time"]) {
    fields[name].disabled = fields.start.value !== name;
    fields[name].parentElement.hidden = fields[name].disabled;
  }
}

function pause() {
  if (!following) return;
  following = false;
  if (page) records.restart(Infinity);
  draw();
}

form.onsubmit = e => {
  e.preventDefault();
  const filled = [...new FormData(form)].filter(([, value]) => value !== "");
  history.replaceState(null, "", link({view: "topic", topic: at.topic, ...Object.fromEntries(filled)}));
  dispatchEvent(new Event("hashchange"));
};
fields.partition.onchange = fields.start.onchange = () => {
  showFields();
  if (form.checkValidity()) form.requestSubmit();
};
$("older").onclick = () => turnTo({before: offsets(page.from)});
$("newer").onclick = () => turnTo({from: offsets(page.before), oldest: true});
$("follow").onclick = () => {
  if (following) return pause();
  fields.start.value = "";
  fields.start.onchange();
};
// A record that the user opens must not scroll away.
$("records").onclick = pause;
