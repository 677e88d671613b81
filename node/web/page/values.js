// The last values of a topic: which topic, which of its keys, and when to ask again.
import {$, count, make, number, setChildren, setText, wrap} from "./text.js";
import {Poll, base, get, link, path, topicLink, withTimeout} from "./address.js";
import {drawTree, focusRow, setKeys} from "./tree.js";

const mostGuesses = 3, guessed = new Set();
let topic, chosen = false, offered = null, filled = [], guesses = [], answer = null, failure = "", onlyQuiet = false, opened;

// A search with a wildcard of MQTT goes to the node, so it also finds keys beyond the node's limit.
const search = () => $("search").value.trim();
const filter = () => /^(([^+#/]*|\+)\/)*([^+#/]*|\+|#)$/.test(search()) && /[+#]/.test(search()) ? search() : undefined;
let askedFilter;

const poll = new Poll(async signal => {
  const began = Date.now();
  try {
    const got = await (await get(path(topic, "keys", {key: askedFilter}), withTimeout(signal))).json();
    if (signal.aborted) return 0;
    answer = {...got, keys: got.keys ?? [], at: Date.now()};
    failure = "";
  } catch (e) {
    if (signal.aborted) return 0;
    failure = "The last values cannot be read: " + e.message + ".";
  }
  if (!chosen && !answer?.keys.length && guesses.length) {
    choose(guesses.shift());
    return 0;
  }
  select();
  if (failure) return 5000;
  if (!chosen && !answer.keys.length) return 30000;
  if (!answer.complete) setTimeout(refreshValues, 100 + answer.keys.length / 10);
  // Many keys and a slow node make the pause longer, so that an open page costs little.
  return !answer.complete ? 0 : Math.max(3000, 3 * answer.keys.length, 10 * (Date.now() - began));
});

function choose(name) {
  if (name !== topic) { answer = null; failure = ""; onlyQuiet = false }
  else if (filter() === askedFilter) return select();
  topic = name;
  askedFilter = filter();
  poll.restart();
  select();
  refreshValues();
}

// offerTopics takes the topics of the cluster. Unless the address names one, the page looks for keys in mqtt and the largest.
export function offerTopics(topics) {
  offered = topics.map(t => t.name);
  filled = topics.filter(t => t.end > 0).map(t => t.name);
  if (topic !== undefined && (chosen || answer?.keys.length)) return;
  const likely = topics.filter(t => t.end > 0 && !t.name.startsWith("__"))
    .sort((a, b) => (b.name === "mqtt") - (a.name === "mqtt") || b.end - a.end).slice(0, mostGuesses).map(t => t.name);
  const fresh = likely.filter(name => !guessed.has(name));
  fresh.forEach(name => guessed.add(name));
  if (!fresh.length) return;
  guesses = fresh.length > 1 || likely[0] !== fresh[0] ? [...fresh.slice(1), likely[0]] : []; // without keys, it waits at the first
  choose(fresh[0]);
}

// showValues follows the address. After the view of a key, the focus returns to its row.
export function showValues(at) {
  if (at.key !== undefined) { opened = at.key; return refreshValues() }
  $("search").value = at.find ?? "";
  if (at.topic !== undefined) chosen = true;
  choose(at.topic ?? topic);
  if (opened !== undefined) focusRow(opened); else if (at.topic !== undefined) scrollTo(0, 0);
  opened = undefined;
}

// valuesLink returns the address of a topic's last values, with the search that was typed there.
export const valuesLink = name => link({topic: name, find: name === topic && search() || undefined});

export function refreshValues() {
  const wanted = !$("overview").hidden;
  poll.tick(wanted && topic !== undefined);
  if (wanted && !document.hidden) draw();
}

let selected = [];
function select() {
  const words = askedFilter ? [] : search().toLowerCase().split(/\s+/).filter(Boolean);
  const matches = k => words.every(w => typeof k.key === "string" && k.key.toLowerCase().includes(w));
  if (!answer?.keys.some(k => k.quiet)) onlyQuiet = false;
  selected = (answer?.keys ?? []).filter(k => (k.quiet || !onlyQuiet) && matches(k));
  setKeys(topic, selected, search() + (onlyQuiet ? "\n" : ""));
  draw();
}

function draw() {
  const keys = answer?.keys ?? [], quiet = keys.filter(k => k.quiet).length;
  $("values").hidden = !chosen && !keys.length && !(failure && topic === "mqtt");
  $("welcome").hidden = !$("values").hidden || !offered || topic !== undefined && !answer && !failure;
  $("keyless").hidden = !$("values").hidden || !filled.length || !answer;
  setChildren($("keyless-topics"), filled.map(name => topicLink(name)));
  if ($("values").hidden) return;
  $("to-topic").href = link({view: "topic", topic});
  setChildren($("topic"), [...new Set([...offered ?? [], topic])].map(name => make("option", name)));
  if ($("topic").value !== topic) $("topic").value = topic;
  $("quiet").hidden = !quiet;
  setText($("quiet"), number(quiet) + " quiet");
  $("quiet").setAttribute("aria-pressed", onlyQuiet);
  drawTree(answer ? Date.now() - answer.at : 0);
  const href = base + path(topic, "records", {key: askedFilter, from: new Date(0).toISOString(), format: "csv",
    tz: Intl.DateTimeFormat().resolvedOptions().timeZone});
  const download = Object.assign(make("a", "CSV of their stored messages"), {href, download: ""});
  const csv = askedFilter && selected.length ? [" ", download] : [];
  setChildren($("keys-note"), [...wrap("span", failure || note(keys), ...csv).childNodes]);
}

function note(keys) {
  if (!answer) return "Reading …";
  const more = (answer.complete ? "" : " Reading older records …") +
    (answer.truncated ? " The topic has more keys. A search with + or # finds them, such as hall/#." : "");
  const wildcards = askedFilter ? " With a wildcard, letter case counts." : /[+#*]/.test(search()) ?
    " A wildcard is a whole level: + for one, as in home/+/door, or a last # for all, as in home/#." : "";
  if (!selected.length && search()) return "No key matches." + wildcards + more;
  if (!keys.length) return more || "This topic has no record with a key that you may read. Its own view also has those without a key.";
  return (selected.length < keys.length ? number(selected.length) + " of " : "") + count(keys.length, "key") + "." + more;
}

function changed(name) {
  chosen = true;
  history.replaceState(null, "", link({topic: name, find: search() || undefined}));
  choose(name);
}
$("topic").onchange = () => changed($("topic").value);
$("search").oninput = () => changed(topic);
$("search").onkeydown = e => { if (e.key === "ArrowDown" || e.key === "Enter") { e.preventDefault(); focusRow() } };
$("quiet").onclick = () => { onlyQuiet = !onlyQuiet; select() };
