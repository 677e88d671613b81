// The sentence at the top, the choice of the view, and the timer that refreshes it.
import {$, clock, count, explained, make, setChildren, setText, split, unmarked, withCode, wrap} from "./text.js";
import {address, isSignedOut, send} from "./address.js";
import {nameOf} from "./replicas.js";
import {showCluster, showTopicNames} from "./cluster.js";
import {refreshClients, showClients} from "./clients.js";
import {leaders} from "./leaders.js";
import {offerCluster, refreshTopic, showTopic} from "./topic.js";
import {offerTopics, refreshValues, showValues} from "./values.js";
import {refreshKey, showKey} from "./key.js";
import {devices, hasNoDevices} from "./devices.js";
import "./tiles.js";

const every = 2000, timeout = 10000;
const main = document.querySelector("main"), blank = main.cloneNode(true);

// site names the site in the browser's tab. Most clusters keep the default name, and then the host says more.
const defaultCluster = "edge";
let site = location.hostname;

// setTitle names what the view shows, so that tabs and bookmarks differ.
function setTitle() {
  const {topic, partition, record} = address();
  const ofTopic = record ? `${topic}/${partition}, offset ${record}` : topic;
  const subject = {key: $("key-name").textContent, topic: unmarked(ofTopic)}[view];
  const warning = $("sentence").className === "unwell" ? "⚠ " : "";
  document.title = warning + [subject, site, "edged"].filter(Boolean).join(" · ");
}

// say shows one sentence. The advice and the further problems are folded, so that a phone has room for the view.
function say(state, [sentence, advice], report = {}) {
  const more = report.more ?? [];
  setText($("sentence"), sentence);
  $("sentence").className = state;
  setTitle();
  const offers = [advice && (state === "well" ? "More" : "What to do"), more.length && count(more.length, "more problem")];
  setText($("further"), offers.filter(Boolean).join(" · "));
  $("advice").hidden = !offers.some(Boolean);
  const lines = more.map(problem => explained(report.findings, problem));
  if (advice) lines.unshift(explained(report.findings, report.sentence, advice));
  setChildren($("more"), lines.map(line => wrap("li", ...line)));
}

// The nodes may be well while a smoke detector has fired.
const aboutNodes = sentence => sentence
  .replace(/^All is well: 1 node,/, "The node is well:")
  .replace(/^All is well\b/, "The nodes are well");

// The node records each refusal, so the page asks for the cluster only until the first.
let seesCluster = true, hasAsked = false;
// viewer and cluster are the last answers of api/viewer and api/cluster.
let viewer, cluster, answeredAt = Date.now();
let isSilent = false, seesNothing = false;

class Silence extends Error {}

// read returns the node's answer with its text.
async function read(path) {
  try {
    const r = await send(path, {signal: AbortSignal.timeout(timeout)});
    return {ok: r.ok, status: r.status, text: await r.text()};
  } catch {
    throw new Silence();
  }
}

// With another user or other rights, the page starts over: no part keeps what it was given or refused before.
async function askViewer() {
  const r = await read("api/viewer");
  if (!r.ok) return;
  const now = JSON.parse(r.text), identity = v => JSON.stringify([v.user, v.may]);
  if (viewer && identity(viewer) !== identity(now)) location.reload();
  viewer = now;
  setText($("viewer"), now.user && "Signed in as " + now.user);
}

// ask returns what to say if the node does not know how the cluster is.
async function ask() {
  await askViewer();
  const r = await read(seesCluster ? "api/cluster" : "topics"), answer = JSON.parse(r.text);
  hasAsked = true;
  if (r.status === 403 && seesCluster) { // this user may still read some topics
    seesCluster = false;
    $("views").querySelector('[href="#view=cluster"]').style.display = "none";
    route();
    return document.hidden ? undefined : ask();
  }
  if (!r.ok) {
    const ready = await read("readyz");
    return ready.ok ? "This node cannot say how the cluster is: " + answer.message : "This node is not ready: " + ready.text;
  }
  answeredAt = Date.now();
  if (seesCluster) showSite(answer); else showNames(answer.filter(name => !name.startsWith("__")));
}

// showNames takes the topics of a user who may not describe the cluster.
function showNames(names) {
  say(viewer?.outage ? "unwell" : "", [viewer?.outage ?? ""]);
  seesNothing = !names.length;
  showTopicNames(names);
  offerTopics(names.map(name => ({name, end: 1})));
}

function showSite(c) {
  cluster = c;
  c.at = Date.now();
  site = c.cluster && c.cluster !== defaultCluster ? unmarked(c.cluster) : location.hostname;
  const namesClients = c.well && (c.dead_devices || c.turns_away); // A name may contain a full stop.
  const headline = namesClients ? [c.sentence] : split(aboutNodes(c.sentence));
  say(c.well && !namesClients ? "well" : "unwell", headline, c);
  setText($("cluster"), "edged · " + c.cluster);
  $("age").textContent = clock(c.at);
  showCluster(c);
  offerCluster(c);
  offerTopics(c.topics);
}

const linkTo = (href, text) => Object.assign(make("a", text), {href});

// In an outage the node cannot know that the site has no messages.
const isOutage = () => viewer?.outage || cluster?.findings?.some(f => ["leaderless", "no_metadata_leader"].includes(f.code));

// hint returns the line below the headline. A user who may not read messages gets the missing right in place of the
// advice to send the first message.
function hint() {
  if (isSilent) return otherPages().flatMap((a, i, all) => [i ? ", " : "The same page is on ", a, all[i + 1] ? "" : "."]);
  const refusal = view === "devices" && cluster?.refusal;
  if (refusal || cluster?.turns_away) return [refusal ? refusal + " " : "", linkTo("#view=clients", "Clients says what to do.")];
  const isWelcomed = !$("overview").hidden && !$("welcome").hidden;
  const needsRight = seesNothing || (viewer?.may.messages === false && isWelcomed);
  return needsRight ? withCode("To see devices and charts, your user needs: `edgectl acl allow USER read history:`") : [];
}

// otherPages returns links to this view on the other nodes. A loopback address leads there only from the same machine.
function otherPages() {
  const isLoopback = host => /^(127\.|localhost\b|\[::1\])/.test(host);
  return (cluster?.nodes ?? []).flatMap(n => {
    const host = cluster.pages?.[n.id], isNear = host && (!isLoopback(host) || isLoopback(location.host));
    if (!isNear || !n.up || n.witness || n.id === cluster.node) return [];
    return [linkTo(`${location.protocol}//${host}/${location.hash}`, nameOf(cluster.nodes, n.id))];
  });
}

function saySilence() {
  const name = cluster?.nodes.find(n => n.id === cluster.node)?.name ?? "This node";
  const since = cluster ? ` What you see is from ${clock(cluster.at)}.` : "";
  say("unwell", [name + " does not answer." + since, "Look at its power and its network."]);
}

// look asks once. Without an answer, all that the page shows is old.
async function look() {
  let isCurrent = false;
  try {
    const trouble = await ask();
    isSilent = false;
    if (trouble) say("unwell", split(trouble));
    isCurrent = !trouble;
  } catch (e) {
    isSilent = e instanceof Silence;
    if (isSilent) saySilence();
    else say("unwell", split("This page does not understand the answer of its node: " + e.message));
  }
  main.classList.toggle("outdated", !isCurrent);
}

// signOut leaves nothing of what the user has seen. The browser asks for the password when it loads the page again.
function signOut() {
  main.replaceWith(blank);
  site = location.hostname;
  say("unwell", [viewer?.user ? `Sign in again: the node no longer accepts the password of ${viewer.user}.` : "Sign in to see this site."]);
  $("views").hidden = true;
  $("sign-in").hidden = false;
  $("sign-in").onclick = () => location.reload();
}

// The page sends no request while it is hidden, and one for the cluster's state at a time.
let watching = false;
async function watch() {
  refresh();
  if (watching) return;
  watching = true;
  if (Date.now() - answeredAt > timeout) main.classList.add("outdated"); // The page was hidden.
  while (!document.hidden) {
    await look();
    refresh();
    await new Promise(done => setTimeout(done, every));
  }
  watching = false;
}

let view, scrolled = 0;

// refresh shows the parts of the view, and starts their requests that are due. Last values stand in for devices if there are none.
function refresh() {
  if (isSignedOut) return;
  $("devices").hidden = view !== "devices";
  $("overview").hidden = view !== "values" && !(view === "devices" && hasNoDevices());
  $("topic-list").hidden = view !== "topics";
  $("site").hidden = view !== "cluster";
  leaders.tick(view === "cluster" && hasAsked);
  refreshClients();
  refreshTopic();
  devices.tick(view === "devices" || view === "key");
  refreshValues();
  refreshKey();
  $("invitation").hidden = viewer?.may.messages === false || Boolean(isOutage());
  const words = hint();
  setChildren($("hint"), words.length ? [wrap("span", ...words)] : []);
  setTitle();
}

function viewOf(at) {
  if (at.topic !== undefined) {
    if (at.key !== undefined) return "key";
    return at.view === "topic" ? "topic" : "values";
  }
  if (at.view === "cluster" && seesCluster) return "cluster";
  return ["values", "topics", "clients"].includes(at.view) ? at.view : "devices";
}

function route() {
  if (isSignedOut) return;
  const at = address();
  if (view === "devices") scrolled = scrollY;
  view = viewOf(at);
  const tab = view === "topic" ? "topics" : view;
  for (const a of $("views").children) a.setAttribute("aria-current", a.hash === "#view=" + tab);
  $("views").hidden = view === "key";
  $("key").hidden = view !== "key";
  showKey(view === "key" ? at : null);
  $("topic-view").hidden = view !== "topic";
  showTopic(view === "topic" ? at : null);
  showClients(view === "clients" ? at : null);
  refresh();
  if (view !== "topic") showValues(at);
  if (view === "devices") scrollTo(0, scrolled);
}

history.scrollRestoration = "manual";
$("host").textContent = location.hostname;
window.addEventListener("devices", refresh);
window.addEventListener("signedout", signOut);
window.addEventListener("hashchange", route);
document.addEventListener("visibilitychange", watch);
route();
watch();
