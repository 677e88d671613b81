// The records of a topic: which page of them to ask for, following the newest, and the search for a text.
import {$, button, bytes, count, escaped, make, number, plain, setText, when, withCode, wrap} from "./text.js";
import {Poll, address, get, link, path, withTimeout} from "./address.js";

// These are the node's limits for one request.
const pageSize = 50, mostPartitions = 256;
// The note names so many ranges of deleted offsets.
const mostGaps = 3;
const form = $("seek"), fields = form.elements;

// at is the address of the view. The page has the records from the offsets "from" up to the offsets "before", oldest
// first. While isRunning is true, the view follows the newest records, or searches back for a text.
let at, topicID, page = null, isRunning = false, isRemade = false;
// noPlace has a dash for each partition. The dash stays in an address if the partition had no leader to tell an offset.
let noPlace;
// left is the list from which the reader has gone to a single record.
let left;

const offsets = byPartition => Object.entries({...noPlace, ...byPartition}).map(pair => pair.join(":")).join();
const sum = byPartition => Object.values(byPartition).reduce((a, b) => a + b, 0);
const ms = time => time && Math.max(1, new Date(time).getTime());
// A field has a time of the browser's zone. The address has it in UTC, so that a link is the same for every reader.
const inUTC = time => new Date(time).toJSON().replace(".000", "");
const inZone = time => new Date(ms(time) - new Date(time).getTimezoneOffset() * 60e3).toJSON()?.slice(0, 19);
const isTime = field => field.type === "datetime-local";
// A field named "contains" would hide the form's own method of that name.
const parameterOf = field => field.name === "text" ? "contains" : field.name;
const isPinned = () => at.from && at.before;
const canSearchOn = () => !page || (page.left > 0 && (isPinned() || page.records.length < pageSize));

// range returns the parameters that choose the records of the next request.
function range() {
  const {record, from, before, offset} = at;
  if (page) return at.contains ? {from, before: offsets(page.from)} : {from: offsets(page.before)};
  if (record || before) return {record, from, before};
  return {from, oldest: from ? true : at.start, offset, time: ms(at.time)};
}

export const records = new Poll(async signal => {
  const began = Date.now(), {partition, contains, id = topicID} = at;
  // With a key, no page has the late records from before the chosen time.
  const since = ms(at.since ?? (at.filter && at.time)), until = ms(at.until);
  if (since > until) return refuse("The times are swapped: From is later than To.");
  const chosen = {id, partition, key: at.filter, contains, since, until};
  try {
    do {
      const url = "api/" + path(at.topic, "records", {...chosen, ...range()});
      const answer = await (await get(url, withTimeout(signal))).json();
      const list = answer.records.map(({record, ...about}) => ({...record, ...about}));
      const got = {deleted: [], passed: 0, isForward: range().oldest, ...answer.page, records: inOrder(list)};
      if (got.error) throw new Error(got.error);
      page = page ? (contains ? extended : joined)(page, got) : got;
      if (contains) isRunning = canSearchOn();
      // Without a start or a bound, an address asks for the newest records, whichever those are.
      if (!isRunning && (at.from || at.before || (at.start && list.length))) pin();
      draw();
    } while (contains && isRunning);
  } catch (e) {
    if (signal.aborted) return 0;
    const why = `The record${at.record ? "" : "s"} cannot be read: ${e.message}.`;
    if (e.isRefusal) return refuse(why);
    draw(why);
    return 5000;
  }
  return isRunning ? Math.min(10000, 500 + 5 * (Date.now() - began)) : Infinity;
});

function refuse(why) {
  isRunning = false;
  draw(why);
  return Infinity;
}

// unread adds up what two answers could not read.
const unread = (old, got) =>
  ({skipped: old.skipped + got.skipped, first_skipped: old.first_skipped ?? got.first_skipped});

// extended adds the older records that a search has found to its page. A pinned page does not return to a partition.
const extended = (old, got) => ({...got, ...unread(old, got), before: {...got.before, ...old.before},
  leaderless: got.leaderless || (isPinned() && old.leaderless),
  deleted: [...got.deleted, ...old.deleted], records: [...got.records, ...old.records]});

// inOrder sorts by time, but keeps the order of each partition even if a producer's clock went back.
function inOrder(list) {
  const latest = new Map();
  for (const r of list) {
    r.rank = Math.max(r.timestamp, latest.get(r.partition) ?? 0);
    latest.set(r.partition, r.rank);
  }
  return list.sort((a, b) => a.rank - b.rank);
}

const isBehind = (record, gap) => record.partition === gap.partition && record.offset >= gap.offset;

// joined adds new records to a page, and drops as many of its oldest.
// "passed" counts the offsets that came between two requests, and had no room on the page.
function joined(old, got) {
  const partitions = Object.keys(got.before), known = partitions.filter(p => p in old.before);
  const all = [...old.records, ...got.records];
  // A partition that was left out from the start comes with records of any age.
  if (known.length < partitions.length) inOrder(all);
  const dropped = all.splice(0, got.unfinished ? old.records.length : all.length - pageSize);
  const from = {...got.from, ...old.from}, jumps = known.filter(p => got.from[p] > old.before[p]);
  for (const r of dropped) from[r.partition] = r.offset + 1;
  for (const p of jumps) from[p] = Math.max(from[p], got.from[p]);
  const gone = sum(got.deleted.filter(gap => gap.partition in old.before).map(gap => gap.count));
  const passed = old.passed + Math.max(0, sum(jumps.map(p => got.from[p] - old.before[p])) - gone);
  const deleted = [...old.deleted, ...got.deleted].filter(gap => !dropped.some(r => isBehind(r, gap)));
  return {...old, ...unread(old, got), from, deleted, passed, waiting: got.waiting,
    before: {...old.before, ...got.before}, records: all,
    older: old.older || dropped.length + got.left > 0, leaderless: got.leaderless};
}

function draw(failure) {
  const list = page?.records ?? [];
  drawRecords(at.start ? list : [...list].reverse(), {...at, id: topicID});
  for (const b of older) b.disabled = !page?.older;
  for (const b of newer) Object.assign(b, {disabled: !page || isRunning, hidden: !!at.contains});
  below.hidden = !list.length;
  $("follow").disabled = at.contains && !canSearchOn();
  $("follow").setAttribute("aria-pressed", isRunning);
  setText($("follow"), (at.contains ? ["Continue", "Stop"] : ["Follow", "Following"])[+isRunning]);
  setText($("records-note"), failure ?? (page ? note() : at.contains && !isRunning ? "Stopped." : "Reading …"));
}

// A page that was pinned without a partition stays without that partition.
const lacking = () => page.leaderless || +at.lacks || 0;

function progress() {
  const goesOn = "Older continues the search.";
  if (!page.left) {
    if (lacking() || page.skipped) return "Not all records were searched.";
    return page.older ? goesOn : "The search is complete.";
  }
  const searched = sum(page.before) - sum(page.from);
  const end = isRunning ? " …" : canSearchOn() ? "." : "; " + goesOn;
  return `Searched ${number(searched)} of ${count(searched + page.left, "offset")}${end}`;
}

function whyEmpty() {
  if (at.contains) return at.before && !page.older ? "No older record has this text." : "Nothing found.";
  const isBehindEnd = at.offset && !at.before && !page.waiting && !page.leaderless &&
    Object.values(page.before).every(end => end <= at.offset);
  if (isBehindEnd) return `The log ends before offset ${at.offset}.`;
  return at.filter ? "No record here has this key." : "There is no record here.";
}

function note() {
  if (at.record) return "";
  const order = at.start ? "oldest" : "newest", first = page.first_skipped;
  const paused = `The search has paused; ${page.isForward ? "Newer" : "Older"} continues it.`;
  return [
    isRemade && "The topic was deleted and made again.",
    page.records.length ? `${count(page.records.length, "record")}, ${order} first.` : whyEmpty(),
    at.contains ? progress() : page.unfinished && paused,
    page.passed && `Following has passed over ${count(page.passed, "offset")}; see Older.`,
    first && `${count(page.skipped, "record")} cannot be read${at.contains ? " whole" : ""}` +
      `${page.skipped > 1 ? ", such as" : ":"} offset ${first.offset} of partition ${first.partition}.`,
    ...page.deleted.slice(-mostGaps).map(gap =>
      `Offsets ${gap.offset} to ${gap.offset + gap.count - 1} of partition ${gap.partition} are deleted.`),
    page.deleted.length > mostGaps && "Further offsets are deleted too.",
    page.waiting && "Newer records wait for an open transaction.",
    lacking() && `Left out: ${count(lacking(), "partition")} ` +
      (page.leaderless ? "without a leader." : "that had no leader when this page was first shown."),
  ].filter(Boolean).join(" ");
}

// offerPartitions leaves the rest of the form alone, in which the user may be typing.
export function offerPartitions(partitions) {
  const options = partitions.map((_, p) => new Option(p, p));
  if (partitions.length <= mostPartitions) options.unshift(new Option("All", ""));
  else at.partition ??= "0";
  fields.partition.replaceChildren(...options);
  fields.partition.value = at.partition ?? "";
}

// showRecords follows the address: #view=topic&topic=readings&partition=0&start=offset&offset=120&filter=hall. A page
// adds from and before, a search contains, and a single record its offset as record. With these, id names the topic.
export function showRecords({id, partitions}) {
  const topic = at?.topic;
  at = address();
  isRemade = topic === at.topic && id !== topicID && !at.id;
  topicID = id;
  offerPartitions(partitions);
  noPlace = at.partition ? {[at.partition]: "-"} : partitions.map(() => "-");
  for (const field of fields) {
    const value = at[parameterOf(field)];
    field.value = (isTime(field) ? inZone(value) : value) ?? "";
  }
  showFields();
  $("topic-parts").classList.toggle("one", !!at.record);
  $("all-records").href = link({view: "topic", topic: at.topic});
  const back = left?.hash === location.hash && left.id === id ? left : null;
  if (!at.record) left = null;
  page = back?.page;
  isRunning = !back && (!!at.contains || !(at.start || at.record || at.from || at.before));
  draw();
  if (back) scrollTo(0, back.scrollY);
  records.restart(back ? Infinity : 0);
  records.tick(true);
}

function showFields() {
  const isSearch = fields.text.value !== "", start = isSearch ? "" : fields.start.value;
  const shown = {start: !isSearch, since: isSearch, until: isSearch,
    offset: start === "offset", time: start === "time"};
  for (const name in shown) fields[name].parentElement.hidden = fields[name].disabled = !shown[name];
}

// pin writes the bounds of the page into the address, so that a bookmark has these records and no others.
function pin() {
  if (isPinned()) return;
  // Deleted offsets stay within the bounds, so that the address names them again.
  const from = {...page.from};
  for (const gap of page.deleted) from[gap.partition] = Math.min(from[gap.partition], gap.offset);
  const bounds = {from: offsets(from), before: offsets(page.before), lacks: page.leaderless || undefined};
  history.replaceState(null, "", link({...at, id: topicID, ...bounds}));
}

function go(parts) {
  const hash = link(parts);
  if (hash !== location.hash) history.pushState(null, "", hash);
  dispatchEvent(new Event("hashchange"));
}

function pause() {
  if (!isRunning) return;
  isRunning = false;
  if (page || at.contains) records.restart(Infinity);
  if (page && !at.contains) pin();
  draw();
}

// valueOf keeps a time that the user has not changed, because the field cannot tell the repeated hours of autumn apart.
function valueOf(field) {
  if (!isTime(field)) return field.value;
  const old = at[field.name];
  return inUTC(ms(field.value) === ms(inZone(old)) ? old : field.value);
}

for (const field of fields) if (isTime(field)) field.max = "9999-12-30T00:00";
form.onsubmit = e => {
  e.preventDefault();
  const filled = Object.fromEntries([...fields].filter(field => field.value !== "" && !field.disabled)
    .map(field => [parameterOf(field), valueOf(field)]));
  go({view: "topic", topic: at.topic, ...filled, id: (filled.start || filled.contains) && topicID});
};
fields.text.oninput = showFields;
// The field would turn a line break into a space. A phone's keyboard inserts a copied text without the event "paste".
fields.text.onpaste = fields.text.onbeforeinput = e => {
  const text = e.clipboardData?.getData("text") ?? e.data, field = e.target;
  if (!text?.includes("\n")) return;
  e.preventDefault();
  const lines = text.replace(/^[\r\n]+|[\r\n]+$|\r/g, "");
  field.setRangeText(oneLine(lines), field.selectionStart, field.selectionEnd, "end");
  showFields();
};
fields.partition.onchange = fields.start.onchange = () => {
  showFields();
  if (form.checkValidity()) form.requestSubmit();
};

// turner returns a button that turns the page, and a copy of that button for the end of the list.
function turner(above, bounds) {
  const copy = button(above.textContent, {}, "control");
  above.onclick = () => go({...at, id: topicID, from: undefined, before: undefined, lacks: undefined, ...bounds()});
  copy.onclick = () => {
    above.onclick();
    above.closest(".bar").scrollIntoView();
  };
  return [above, copy];
}
const older = turner($("older"), () => ({before: offsets(page.from)}));
const newer = turner($("newer"), () => ({from: offsets(page.before)}));
const below = make("div", undefined, "bar");
below.append(wrap("div", older[1], " ", newer[1]));
$("records").after(below);
$("follow").onclick = () => {
  if (isRunning) return pause();
  if (at.contains) {
    isRunning = true;
    draw();
    records.restart();
    return records.tick(true);
  }
  fields.start.value = "";
  fields.start.onchange();
};
// A record that the user opens must not scroll away. A search adds its records below, and goes on.
$("records").onclick = () => { if (!at.contains) pause() };

// The rows of records. A row that is opened fetches its record, and shows the key, the headers and the value.

// The node sends no more than mostBytes of a value.
const mostBytes = 1 << 20, lineLetters = 300, lineHeaders = 4, mostHeaders = 200, mostDepth = 16, mostBadShare = .25;
const rows = new WeakMap();

// drawRecords leaves the rows that are there alone, so that they stay open.
function drawRecords(records, at) {
  const list = $("records");
  for (const r of records) if (!rows.has(r)) rows.set(r, rowOf(r, at));
  const wanted = records.map(r => rows.get(r));
  for (const old of [...list.children]) if (!wanted.includes(old)) old.remove();
  wanted.forEach((e, i) => { if (list.children[i] !== e) list.insertBefore(e, list.children[i] ?? null) });
}

// Control characters and overrides of the direction would hide or reorder text, so they are written as escapes.
const invisible = /[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;
// A browser copies a no-break space as a plain space. The node's search undoes these escapes, and the sign of oneLine.
const visible = text => text.replace(invisible, escaped).replaceAll("\xa0", escaped);
const oneLine = text => text.replaceAll("\n", "⏎");

// asText returns the text of a value that has only a few bytes that are not UTF-8, as a text in Latin-1 has.
function asText(value) {
  if (!value?.base64) return undefined;
  const text = new TextDecoder().decode(Uint8Array.from(atob(value.base64), byte => byte.charCodeAt(0)));
  const isText = text.search(invisible) < 0 && text.split("\ufffd").length - 1 <= text.length * mostBadShare;
  return isText ? text : undefined;
}

// marked returns the part of a record in which a search has found its text. A dot stands for a control character.
function marked({before, match, after}) {
  const dotted = text => oneLine(text).replace(invisible, "·");
  return wrap("bdi", dotted(before), make("mark", dotted(match)), dotted(after));
}

function content(value, most, absent = "null") {
  if (value === null || value === "") return make("em", value === null ? absent : "empty", "soft");
  const text = asText(value) ?? plain(value), start = visible(text.slice(0, most)) + (text.length > most ? " …" : "");
  return make("bdi", most === lineLetters ? oneLine(start) : start);
}

const header = (h, most) => wrap("span", content(h.key, most), ": ", content(h.value, most));

function rowOf(r, {topic, id, record}) {
  const headers = (r.headers ?? []).slice(0, lineHeaders).map(h => header(h, lineLetters));
  if (r.headers?.length > lineHeaders) headers.push(make("span", `${r.headers.length - lineHeaders} more`));
  if (r.excerpt?.part === "header") headers.splice(0, Infinity, wrap("span", marked(r.excerpt)));
  const cell = (part, absent) => r.excerpt?.part === part ? marked(r.excerpt) : content(r[part], lineLetters, absent);
  const e = wrap("details", wrap("summary", make("span", String(r.partition)), make("span", String(r.offset)),
    make("time", when(r.timestamp)), wrap("b", cell("key", "no key")),
    wrap("code", cell("value")), wrap("small", ...headers)));
  const place = {id, partition: r.partition, record: r.offset};
  const body = make("div"), a = make("a", "Link to this record");
  a.href = link({view: "topic", topic, ...place});
  a.onclick = () => { left = {hash: location.hash, id, page, scrollY} };
  e.append(body);
  e.open = record !== undefined;
  e.ontoggle = async () => {
    if (record) return body.replaceChildren(whole(r, r.size));
    if (!e.open) return body.replaceChildren();
    body.replaceChildren("Reading …");
    try {
      const [got] = (await (await get("api/" + path(topic, "records", place))).json()).records;
      body.replaceChildren(a, whole(got.record, got.size));
    } catch (error) {
      body.replaceChildren(make("p", "The record cannot be read: " + error.message + "."));
    }
  };
  return e;
}

// indented changes only the space between the tokens of JSON, because parsed numbers lose digits. The node's search
// lays out JSON in the same way.
function indented(text) {
  if (typeof text !== "string") return text;
  try { JSON.parse(text) } catch { return text }
  let depth = 0;
  const line = step => "\n" + "  ".repeat(Math.min(depth += step, mostDepth));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[\]}]|[{}[\],:]|\s+/g, token => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    return token === ":" ? ": " : token[0] === '"' ? token : token.replace(/\s/g, "");
  });
}

function whole(r, size) {
  const list = make("dl"), add = (name, ...parts) => list.append(make("dt", name), wrap("dd", ...parts));
  const headers = r.headers ?? [];
  add("Time", new Date(r.timestamp).toJSON() ?? String(r.timestamp));
  add("Key", content(r.key, mostBytes, "no key"));
  for (const h of headers.slice(0, mostHeaders)) add("Header", header(h, mostBytes));
  if (headers.length > mostHeaders) add("Header", `and ${headers.length - mostHeaders} more`);
  add("Value", content(indented(r.value), Infinity));
  if (asText(r.value)) add("Bytes", plain(r.value));
  const cut = size > mostBytes ? ", cut here at " + bytes(mostBytes) + "; `edgectl consume` prints all" : "";
  add("Size", bytes(size), ...withCode(cut));
  return list;
}
