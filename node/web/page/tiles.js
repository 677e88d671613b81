// The first screen: the tiles of the devices with their curves, and the folds that hold most of them.
import {$, count, decimalsOf, make, number, setItems, setText, shape, unmarked, wrap} from "./text.js";
import {get, path} from "./address.js";
import {
  aboutFailedChange, chartedValues, failure, forget, isOld, keyLink, lastSeen, listing, mainValues, ownAge,
  searchAgain, topicOf, watch, watchButton, whereIs,
} from "./devices.js";
import {bucketsOf, runs} from "./chart.js";

// The place of each device on the first screen.

// Up to mostUnfolded devices, only the hidden devices are folded. Beyond that, a list that is longer than its limit is.
const mostDead = 6, mostLate = 3, mostUnfolded = 40;

const order = new Intl.Collator(undefined, {numeric: true}).compare;
const firstLevel = key => key.split("/").find(Boolean) ?? "";

function groupBy(devices, nameOf) {
  const groups = new Map();
  for (const d of devices) {
    const name = nameOf(d);
    if (!groups.has(name)) groups.set(name, []);
    groups.get(name).push(d);
  }
  return groups;
}

// foldsOf returns a fold for each room, for each first level that several devices share, each site, and the rest.
function foldsOf(all) {
  const sorted = groups => [...groups].sort(([a], [b]) => order(a, b)), devices = all.filter(d => !d.at_site);
  const sites = sorted(groupBy(all.filter(d => d.at_site), d => d.at_site));
  const rooms = sorted(groupBy(devices.filter(d => d.room), d => d.room));
  const levels = sorted(groupBy(devices.filter(d => !d.room), d => d.keys.map(firstLevel).sort().at(-1) ?? ""));
  const isShared = ([name, members]) => name !== "" && members.length > 1;
  const others = levels.filter(level => !isShared(level)).flatMap(([, members]) => members);
  return [
    ...rooms.map(([title, devices]) => ({id: "room:" + title, title, devices})),
    ...levels.filter(isShared).map(([level, devices]) => ({id: "level:" + level, title: level + "/", devices})),
    ...sites.map(([title, devices]) => ({id: "site:" + title, title, devices})),
    {id: "others", title: "Others", devices: others},
  ];
}

function placeOf(d) {
  if (d.dead) return d.site ? "unwell" : "dead";
  if (d.choices.hidden) return "hidden";
  if (d.choices.pinned) return "pinned";
  if (d.site) return "sites";
  return d.late ? "late" : "rest";
}

// arrange returns the lists {id, title, devices} from top to bottom. A list with a title is a fold.
// A search folds nothing, and also shows hidden devices.
function arrange(devices, isSearch) {
  const places = groupBy([...devices].sort((a, b) => order(a.name, b.name)), placeOf);
  const [unwell, dead, pinned, sites, late, rest, hidden] =
    ["unwell", "dead", "pinned", "sites", "late", "rest", "hidden"].map(place => places.get(place) ?? []);
  const folds = !isSearch && devices.length - hidden.length > mostUnfolded;
  const deadShown = folds ? mostDead : Infinity, foldsSites = folds && sites.length > mostUnfolded;
  sites.sort((a, b) => b.late - a.late);
  const foldsLate = folds && late.length > mostLate, foldsRest = folds && rest.length > mostUnfolded;
  return [
    {id: "unwell", devices: unwell.slice(0, deadShown)},
    {id: "more-unwell", title: "Also unwell", devices: unwell.slice(deadShown)},
    {id: "dead", devices: dead.slice(0, deadShown)},
    {id: "more-dead", title: "Also dead", devices: dead.slice(deadShown)},
    {id: "pinned", devices: pinned},
    {id: "sites", title: foldsSites ? "Sites" : undefined, devices: sites},
    {id: "late", title: foldsLate ? "Late" : undefined, devices: late},
    ...(foldsRest ? foldsOf(rest) : [{id: "rest", devices: rest}]),
    {id: "hidden", title: isSearch ? undefined : "Hidden", devices: hidden},
  ].filter(list => list.devices.length);
}

const mostTiles = 300, mostHints = 8, mostRemembered = 200;
const storeName = "edged.folds";

// open holds the ids of the open folds. A browser that allows no storage keeps them until the page is closed.
const open = new Set();
try { JSON.parse(localStorage.getItem(storeName)).forEach(id => open.add(id)) } catch {}

function toggle(id) {
  if (!open.delete(id)) open.add(id);
  try { localStorage.setItem(storeName, JSON.stringify([...open].slice(-mostRemembered))) } catch {}
  draw();
}

// refusal is the node's reason for not changing a device: {id, text}.
let refusal = null;

// Two log topics may each have a device with the same id.
const idOf = d => d.topic + " " + d.id;

function draw() {
  const all = listing?.devices ?? [], words = $("find-device").value.toLowerCase().split(/\s+/).filter(Boolean);
  const found = all.filter(d => {
    const text = [d.name, d.id, d.room, ...d.keys].join(" ").toLowerCase();
    return words.every(word => text.includes(word));
  });
  const focused = document.activeElement.closest("#lists li");
  setItems($("lists"), arrange(found, words.length > 0).map(list));
  if (focused && !$("lists").contains(document.activeElement)) follow(focused.dataset.id);
  const total = listing?.total ?? 0;
  $("device-tools").hidden = !total;
  setText($("h-devices"), (words.length ? number(found.length) + " of " : "") + count(total, "device"));
  setText($("devices-note"), failure || note());
}

// follow gives the focus back to a device that has moved to another list.
function follow(id) {
  const item = [...$("lists").querySelectorAll("li")].find(li => li.dataset.id === id);
  (item?.querySelector("a") ?? $("h-devices")).focus({preventScroll: true});
}

const more = n => number(n) + " more. Find them by name.";

function note() {
  if (!listing.complete) return "Reading stored messages … Until then, the values are old.";
  if (listing.omitted) return more(listing.omitted);
  return listing.truncated ? "Some devices are left out. Last values has their topics." : "";
}

function list({id, title, devices}) {
  const e = make("div"), head = make("h2"), items = make("ul", undefined, id === "late" ? "rows" : "tiles");
  const ranked = [...devices].sort((a, b) => b.watched - a.watched || b.messages - a.messages);
  const kept = new Set(ranked.slice(0, mostTiles));
  const shown = title === undefined || open.has(id) ? devices.filter(d => kept.has(d)) : [];
  const isCut = shown.length > 0 && shown.length < devices.length;
  e.dataset.id = id;
  if (title !== undefined) head.append(foldButton(id, title, devices));
  items.append(...shown.map(d => id === "late" ? lateRow(d) : tile(d, title)));
  e.append(head, items, make("p", isCut ? more(devices.length - mostTiles) : "", "soft"));
  return e;
}

function foldButton(id, title, devices) {
  const button = make("button", undefined, "fold"), hints = make("span", undefined, "hints");
  const current = devices.filter(d => !isOld(d)), old = devices.filter(isOld);
  button.setAttribute("aria-expanded", open.has(id));
  if (!open.has(id)) hints.append(...[...current, ...old].slice(0, mostHints).map(d => hint(d, title)));
  button.append(make("bdi", title), " ", make("span", number(devices.length), "count"), " ", hints);
  return button;
}

// hint names a device of a closed fold, with its first value unless that value is old.
function hint(d, title) {
  const e = make("span"), [v] = mainValues(d), prefix = title.toLowerCase().replace(/[^/]$/, "$& ");
  const repeatsTitle = d.name.toLowerCase().startsWith(prefix);
  e.append(make("bdi", repeatsTitle ? d.name.slice(prefix.length) : d.name), " ");
  if (v && !d.old && !v.old) e.append(make("b", v.shown + (v.unit ? " " + v.unit : "")), " ");
  return e;
}

// item returns a tile or a row. Each has the same parts in every state, so that a change of state keeps the focus.
function item(d, ...parts) {
  const li = make("li", undefined, d.dead ? "dead" : isOld(d) ? "old" : ""), title = make("h3"), actions = make("div");
  const key = (chartedValues(d)[0] ?? d.values?.[0])?.key ?? d.keys[0];
  const state = d.dead ? (d.site ? "unwell" : "dead") : d.late ? "late" : d.offline ? "offline" : "";
  li.dataset.id = idOf(d);
  title.append(keyLink(d, key, make("bdi", d.name)), " ", make("span", state, "badge"));
  actions.append(...watchButton(d));
  if (d.dead && listing.may_change) actions.append(make("button", "Forget", "forget"));
  const refused = make("small", refusal?.id === idOf(d) ? refusal.text : "", "refusal");
  refused.setAttribute("role", "alert");
  li.append(title, ...parts, actions, refused);
  return li;
}

const seenAndWhy = d => "Last seen " + lastSeen(d) + (d.why ? ": " + d.why + "." : "");
const joined = (...texts) => texts.filter(Boolean).join(" · ");
const lateRow = d => item(d, make("small", joined(whereIs(d), seenAndWhy(d))));

// shortName returns the last part of a value's name. The number of a channel keeps the part before it, as in Power.1.
const shortName = v => v.name.match(/[^.]*(\.\d+)?$/)[0].replaceAll("_", " ");

// labelOf adds to a short name what tells a value from its namesakes on the tile, such as the name of its probe.
function labelOf(v, all) {
  const partsOf = each => [...each.key.split("/"), ...each.field.split(".")];
  const namesakes = all.filter(other => other !== v && shortName(other) === shortName(v)).map(partsOf);
  const own = partsOf(v).find((part, i) => namesakes.some(other => other[i] !== part));
  return shortName(v) + (own ? " " + own : "");
}

const countsDead = v => v.field === "dead_devices" && v.text !== "0";
const tellsOfDead = (d, v) =>
  Boolean(d.site) && ["problems", "dead_devices"].includes(v.field) && d.values.some(countsDead);

function tile(d, foldTitle) {
  const values = make("p"), where = whereIs(d, foldTitle);
  values.append(...mainValues(d).map(v => {
    const a = keyLink(d, v.key, (d.old || v.old) && v.shown !== "missing" ? "was " : "", make("b", v.shown), v.unit ? " " + v.unit : "");
    a.append(make("small", labelOf(v, mainValues(d)) + ownAge(d, v)));
    a.title = unmarked(v.text);
    a.firstElementChild.classList.toggle("warn", tellsOfDead(d, v));
    return a;
  }));
  const seen = d.old || d.why || d.not_heard ? joined(where, seenAndWhy(d)) : joined(lastSeen(d), where);
  const eye = Object.assign(make("span", "", "eye"), {role: "img", title: "watched"});
  return item(d, values, wrap("div", ...slotOf(d)), wrap("small", seen, d.watched && !d.dead ? eye : ""));
}

$("lists").onclick = async ({target}) => {
  const button = target.closest("button"), id = button?.closest("[data-id]").dataset.id;
  if (!button) return;
  if (button.matches(".fold")) return toggle(id);
  const d = listing.devices.find(each => idOf(each) === id);
  refusal = null;
  try {
    await (button.matches(".forget") ? forget(d) : watch(d));
  } catch (e) {
    refusal = {id, text: aboutFailedChange(e)};
  }
  draw();
};
$("find-device").oninput = () => { searchAgain(); draw() };
addEventListener("devices", draw);

// The curve of a tile has the hourly means of the last day, for the first main value that is a number.

// A round reads each curve at most once, and all its answers share the budget. The next round begins after a pause.
const budget = 3000, pause = 5 * 60e3, day = 864e5, mostCurves = 1000;
let roundBegan = 0, lastAnswer = 0, left = 0, isReading = false;

// curves holds {asked, line, text} by the id of a slot, the oldest first.
const curves = new Map();

// slotOf returns a tile's place for a curve, which has its size without one. A key with a wildcard has no curve.
function slotOf(d) {
  const v = mainValues(d).find(v => v.shown && isFinite(v.shown));
  if (!v || /[+#]/.test(v.key) || listing.at - d.last_seen_ms > day) return [];
  return [slot(JSON.stringify([topicOf(d, v.key), v.key, v.field, v.name, v.unit ?? "", v.scale]))];
}

function slot(id) {
  const {line = "", text = ""} = curves.get(id) ?? {};
  const e = shape("svg", {"data-id": id, viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img",
    "aria-label": text, "aria-hidden": !text});
  e.append(shape("path", {d: line}));
  return e;
}

async function readCurve([topic, key, field, name, unit, scale], signal) {
  const answer = await (await get(path(topic, "series", {key, step: "curve"}), signal)).text();
  const data = JSON.parse(answer.trim().split("\n").at(-1)), {from, to} = data;
  const rounded = n => +n.toFixed(decimalsOf(n));
  const hours = bucketsOf(data, field, scale ?? 1).map(b => ({...b, mean: rounded(b.mean)}));
  const means = hours.map(h => h.mean), least = Math.min(...means), most = Math.max(...means);
  const y = mean => least < most ? 100 * (most - mean) / (most - least) : 50;
  const point = ({start, mean}) => [100 * (start - from) / (to - from), y(mean)];
  // The last hour of a run is a dash, so a single hour shows.
  const line = runs(hours, day / 24, 0).map(run => `M${run.map(point).join("L")}h4`).join("");
  const last = means.at(-1) + (unit ? " " + unit : "");
  const text = `${name}, hourly means of the last day: from ${means[0]} to ${last}, lowest ${least}, highest ${most}`;
  return {line, text: unmarked(text)};
}

function isOnScreen(e) {
  const {top, bottom} = e.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

async function readNext() {
  if (isReading || document.hidden) return;
  const began = Date.now(), asked = e => curves.get(e.dataset.id)?.asked ?? 0;
  if (began - lastAnswer >= pause) {
    roundBegan = began;
    left = budget;
  }
  const due = [...document.querySelectorAll("#lists svg")].filter(e => asked(e) < roundBegan && isOnScreen(e));
  const [next] = due.sort((a, b) => asked(a) - asked(b));
  if (!next || left <= 0) return;
  isReading = true;
  // A curve that fails is left out. A curve that the budget cuts short stays as it was.
  const {id} = next.dataset, signal = AbortSignal.timeout(left);
  const curve = await readCurve(JSON.parse(id), signal).catch(() => signal.aborted && curves.get(id));
  isReading = false;
  lastAnswer = Date.now();
  left = signal.aborted ? 0 : left - (lastAnswer - began);
  curves.delete(id);
  curves.set(id, {...curve, asked: began});
  if (curves.size > mostCurves) curves.delete(curves.keys().next().value);
  next.replaceWith(slot(id));
  readNext();
}
setInterval(readNext, 500);
