// Who was turned away, who uses Kafka, where the nodes listen, who is connected by MQTT, and which sessions are away.
import {$, count, make, number, setChildren, setText, when, withCode, wrap} from "./text.js";
import {Poll, link, query, send, topicLink, withTimeout} from "./address.js";

const pause = 3000, typingPause = 250, firstRefusals = 3, firstKafkaClients = 3;
const field = $("find-client"), typed = () => field.value.trim();
// The words before a fact are the page's own, so the node would not find a copied "user ann".
const search = () => typed().replace(/^(user|on|group|writes|reads) +/, "");
// With a topic in writes, the view has only the Kafka clients that write to that topic.
let isShown = false, showsAllRefusals = false, showsAllKafka = false, refused, kafkaListing, typing, writes;

const howToGrant = ", and no rule that denies reading. An admin gives rights with `edgectl acl allow`.";

// pollOf repeats the request of a part of the view. The node records each refusal, so the first one ends the requests.
// The page starts over when its user gets other rights.
function pollOf(part, url, draw, rights) {
  let isDenied = false;
  return new Poll(async signal => {
    if (isDenied) return Infinity;
    let failure = "";
    try {
      const r = await send(url(), {signal: withTimeout(signal, 15000)});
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

// rank moves a part in which a search has found nothing below the others, so that a phone shows the hits.
const rank = (part, found) => $(part).classList.toggle("unmatched", search() !== "" && !found);

const idsOf = r => [r.client, ...r.other_clients ?? []];
// The node names only the last of many ids, and does not know how often the others have come.
const lacksIDs = r => r.several_clients && r.count > idsOf(r).length;

function refusalEntry(r) {
  const times = lacksIDs(r) ? `and others, ${count(r.count, "time")} in all` : r.several_clients ? "once each" : count(r.count, "time");
  const facts = [...idsOf(r), times, userOf(r), r.protocol + " on " + r.node, "last " + when(r.last)];
  if (r.signed_in_since) return entry(r.address, facts, make("div", "Has signed in since. Before that: " + r.reason, "soft"));
  return entry(r.address, facts, make("div", r.reason, "bad"), wrap("div", ...withCode(r.advice)));
}

function drawRefusals(answer) {
  refused = answer;
  const wanted = search().toLowerCase();
  const matches = text => text.toLowerCase().includes(wanted);
  const textsOf = r => [r.address, r.user, ...idsOf(r), r.reason, r.protocol + " on " + r.node];
  const found = answer.refusals.filter(r => textsOf(r).some(matches))
    .sort((a, b) => Boolean(a.signed_in_since) - Boolean(b.signed_in_since));
  const shown = showsAllRefusals ? found : found.slice(0, firstRefusals);
  setChildren($("refusal-list"), shown.map(refusalEntry));
  rank("turned-away", found.length);
  $("all-refusals").hidden = shown.length === found.length;
  setText($("all-refusals"), "Show all " + number(found.length));
  const doubt = answer.refusals.some(lacksIDs) ? ", but a line names only the last of its ids." : ".";
  setText($("refusals-note"), found.length ? "" : wanted ? "No refusal matches" + doubt : "No client was turned away.");
  setText($("refusals-missing"), answer.missing.length ? `The refusals of ${answer.missing.sort().join(", ")} are missing.` : "");
}

// fill shows the entries of a list that the node has cut.
function fill(id, title, all, entries) {
  setText($("h-" + id), title + ": " + number(all) + (search() ? " found" : ""));
  setText($(id + "-note"), all > entries.length ? number(all - entries.length) + " more. Search for them." : "");
  setChildren($(id), entries);
}

function drawClients({nodes, clients, connected, sessions, away}) {
  nodes.sort((a, b) => (a.name > b.name) - (a.name < b.name));
  setChildren($("listeners"), nodes.flatMap(n => n.listeners ?? []).map(sentence => make("li", sentence)));
  setText($("roster-missing"), nodes.flatMap(n => n.missing ?? []).join(" "));
  fill("connected", "Connected by MQTT", connected, clients.map(c => entry(c.unnamed ? "(no id)" : c.client,
    [userOf(c), c.address, "on " + c.node_name, "MQTT " + c.protocol, c.websocket && "WebSocket", c.tls ? "TLS" : "no TLS",
      "since " + when(c.since)], filtersOf(c))));
  rank("mqtt", connected + away);
  fill("absent", "Sessions that are away", away, sessions.map(s => entry(s.client,
    [userOf(s), s.away_since && "since " + when(s.away_since),
      s.waiting_at_most >= 0 && "at most " + count(s.waiting_at_most, "message") + " waiting"], filtersOf(s))));
}

const errorOf = (e, title, cls) =>
  make("div", `${title}: ${e.text} (${count(e.count, "time")}, last ${when(e.last)})`, cls);

const topicsOf = (verb, topics, hasMore) => topics.length > 0 &&
  wrap("div", verb, ...topics.flatMap((topic, i) => [i ? ", " : " ", topicLink(topic)]), hasMore ? " and more" : "");

function kafkaEntry(c) {
  const {redirected, last_error: error} = c;
  // Each handover redirects a client once. Only a client that does not follow is in trouble.
  const isRedirect = error?.code === "NOT_LEADER_OR_FOLLOWER";
  const stay = c.connections ? "since " + when(c.since) : "left " + when(c.left);
  const lines = [redirected && errorOf(redirected, "Redirected again and again", "bad"),
    topicsOf("writes", c.writes, c.more_writes), topicsOf("reads", c.reads, c.more_reads),
    error && error.code !== redirected?.code && errorOf(error, ...isRedirect ? ["Last redirect", "soft"] : ["Last error", "warn"])];
  return entry(c.client || "(no id)", [userOf(c), c.host, "on " + c.nodes.join(", "), c.software, stay,
    ...c.groups.map(group => "group " + group)], ...lines.filter(Boolean));
}

function drawKafka(answer) {
  kafkaListing = answer;
  const {clients, found, missing} = answer, isCut = !showsAllKafka && !writes && clients.length > firstKafkaClients;
  fill("kafka-list", "Kafka clients" + (writes ? " that write to " + writes : ""), found,
    clients.slice(0, isCut ? firstKafkaClients : undefined).map(kafkaEntry));
  $("kafka-list-note").hidden = isCut;
  $("all-kafka").hidden = !isCut;
  setText($("all-kafka"), "Show all " + number(clients.length));
  rank("kafka", found);
  setText($("kafka-missing"), missing.join(" "));
}

const toSeeNames = ", your user needs the rights “read cluster:”, “describe '*'” and “read '#'”";
const kafka = pollOf("kafka", () => "api/kafka-clients?" + query({search: search(), topic: writes}), drawKafka,
  "To see Kafka clients" + toSeeNames);
const refusals = pollOf("refusals", () => "api/refusals", drawRefusals, "To see refusals and addresses" + toSeeNames);
const clients = pollOf("roster", () => "api/clients?search=" + encodeURIComponent(search()), drawClients,
  "To see MQTT clients, your user needs the right “read __mqtt”");

// refreshClients starts the requests that are due, or aborts them if the view is not shown.
export function refreshClients() {
  kafka.tick(isShown);
  refusals.tick(isShown && !writes);
  clients.tick(isShown && !writes);
}

// showClients takes the address of the view, or null for another view.
export function showClients(at) {
  isShown = at !== null;
  $("clients").hidden = !isShown;
  field.value = at?.search ?? "";
  if (writes !== at?.writes) $("kafka").hidden = true; // The list answers another question.
  writes = at?.writes;
  $("client-tools").hidden = $("turned-away").hidden = $("mqtt").hidden = Boolean(writes);
  for (const poll of [kafka, refusals, clients]) poll.restart();
}

field.oninput = () => {
  history.replaceState(null, "", link({view: "clients", search: typed() || undefined}));
  if (refused) drawRefusals(refused);
  kafka.restart(typingPause);
  clients.restart(typingPause);
  clearTimeout(typing);
  typing = setTimeout(refreshClients, typingPause + 10);
};
$("all-refusals").onclick = () => {
  showsAllRefusals = true;
  drawRefusals(refused);
};
$("all-kafka").onclick = () => {
  showsAllKafka = true;
  drawKafka(kafkaListing);
};
