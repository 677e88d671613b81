// Who was turned away, where the nodes listen, who is connected by MQTT, and which sessions are away.
import {$, count, make, number, setChildren, setText, when, withCode, wrap} from "./text.js";
import {Poll, link, withTimeout} from "./address.js";

const pause = 3000, typingPause = 250, firstRefusals = 3;
const field = $("find-client"), search = () => field.value.trim();
let isShown = false, showsAllRefusals = false, refused, typing;

const howToGrant = ", and no rule that denies reading. An admin gives rights with `edgectl acl allow`.";

// pollOf repeats the request of a part of the view. The node records each refusal, so the first one ends the requests.
function pollOf(part, url, draw, rights) {
  let isDenied = false;
  return new Poll(async signal => {
    if (isDenied) return Infinity;
    let failure = "";
    try {
      const r = await fetch(url(), {signal: withTimeout(signal, 15000)});
      isDenied = r.status === 403;
      const answer = await r.json();
      if (r.ok) draw(answer); else failure = isDenied ? rights + howToGrant : answer.message;
    } catch {
      if (signal.aborted) return 0;
      failure = "The node does not answer.";
    }
    const words = isDenied ? withCode(failure) : [failure];
    setChildren($(part + "-failure"), failure ? [wrap("span", ...words)] : []);
    $(part).hidden = failure !== "";
    return pause;
  });
}

// entry returns an item of a list. Each fact is isolated, so that a name cannot reorder the facts beside it.
function entry(name, facts, ...lines) {
  const shown = facts.filter(Boolean).map(fact => make("bdi", fact));
  return wrap("li", wrap("div", wrap("b", make("bdi", name)), ...shown), ...lines);
}

const userOf = c => c.user && "user " + c.user;

function filtersOf(c) {
  const more = c.more_filters ? ["and " + number(c.more_filters) + " more"] : [];
  return wrap("div", ...[...c.filters, ...more].map(filter => make("bdi", filter, "tag")));
}

function drawRefusals(answer) {
  refused = answer;
  const wanted = search().toLowerCase();
  const matches = text => text.toLowerCase().includes(wanted);
  const found = answer.refusals.filter(r => [r.address, r.user, r.client, r.reason].some(matches));
  const shown = showsAllRefusals ? found : found.slice(0, firstRefusals);
  setChildren($("refusal-list"), shown.map(r => entry(r.address,
    [r.client, userOf(r), r.protocol + " on " + r.node, count(r.count, "time"), "last " + when(r.last)],
    make("div", r.reason, "bad"), wrap("div", ...withCode(r.advice)))));
  $("all-refusals").hidden = shown.length === found.length;
  setText($("all-refusals"), "Show all " + number(found.length));
  const none = found.length ? "" : wanted ? "No refusal matches. " : "No client was turned away. ";
  const missing = answer.missing.length ? "The refusals of " + answer.missing.sort().join(", ") + " are missing." : "";
  setText($("refusals-note"), none + missing);
}

// fill shows the entries of a list that the node has cut.
function fill(id, title, all, entries) {
  setText($("h-" + id), title + ": " + number(all) + (search() ? " found" : ""));
  setText($(id + "-note"), all > entries.length ? number(all - entries.length) + " more. Search for them." : "");
  setChildren($(id), entries);
}

function drawClients({nodes, clients, connected, sessions, away}) {
  nodes.sort((a, b) => (a.name > b.name) - (a.name < b.name));
  setChildren($("listeners"), nodes.flatMap(n =>
    n.missing ? make("li", n.missing, "warn") : n.listeners.map(sentence => make("li", sentence))));
  fill("connected", "Connected", connected, clients.map(c => entry(c.unnamed ? "(no id)" : c.client,
    [userOf(c), c.address, "on " + c.node_name, "MQTT " + c.protocol, c.websocket && "WebSocket", c.tls ? "TLS" : "no TLS",
      "since " + when(c.since)], filtersOf(c))));
  fill("absent", "Sessions that are away", away, sessions.map(s => entry(s.client,
    [userOf(s), s.away_since && "since " + when(s.away_since),
      s.waiting_at_most >= 0 && "at most " + count(s.waiting_at_most, "message") + " waiting"], filtersOf(s))));
}

const refusals = pollOf("refusals", () => "api/refusals", drawRefusals,
  "To see refusals and addresses, your user needs the rights “read cluster:”, “describe '*'” and “read '#'”");
const clients = pollOf("roster", () => "api/clients?search=" + encodeURIComponent(search()), drawClients,
  "To see clients, your user needs the right “read __mqtt”");

// refreshClients starts the requests that are due, or aborts them if the view is not shown.
export function refreshClients() {
  refusals.tick(isShown);
  clients.tick(isShown);
}

// showClients takes the address of the view, or null for another view.
export function showClients(at) {
  isShown = at !== null;
  $("clients").hidden = !isShown;
  field.value = at?.search ?? "";
  refusals.restart();
  clients.restart();
}

field.oninput = () => {
  history.replaceState(null, "", link({view: "clients", search: search() || undefined}));
  if (refused) drawRefusals(refused);
  clients.restart(typingPause);
  clearTimeout(typing);
  typing = setTimeout(refreshClients, typingPause + 10);
};
$("all-refusals").onclick = () => {
  showsAllRefusals = true;
  drawRefusals(refused);
};
