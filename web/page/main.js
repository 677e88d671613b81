// The sentence at the top, the choice of the view, and the timer that refreshes it.
import {$, clock, count, explained, setChildren, setText, split, unmarked, withCode, wrap} from "./text.js";
import {address} from "./address.js";
import {showCluster, showTopicNames} from "./cluster.js";
import {refreshClients, showClients} from "./clients.js";
import {leaders} from "./leaders.js";
import {offerCluster, refreshTopic, showTopic} from "./topic.js";
import {offerTopics, refreshValues, showValues} from "./values.js";
import {refreshKey, showKey} from "./key.js";
import {devices, hasNoDevices} from "./devices.js";
import "./tiles.js";

const every = 2000;

// site names the site in the browser's tab. Most clusters keep the default name, and then the host says more.
const defaultCluster = "edge";
let site = location.hostname;

// say shows one sentence. The advice and the further problems are folded, so that a phone has room for the view.
function say(state, [sentence, advice], cluster = {}) {
  const more = cluster.more ?? [];
  setText($("sentence"), sentence);
  $("sentence").className = state;
  const key = address().key === undefined ? "" : unmarked(address().key) + " · ";
  document.title = (state === "unwell" ? "⚠ " : "") + key + site + " · edged";
  const offers = [advice && (state === "well" ? "More" : "What to do"), more.length && count(more.length, "more problem")];
  setText($("further"), offers.filter(Boolean).join(" · "));
  $("advice").hidden = !offers.some(Boolean);
  const lines = more.map(problem => explained(cluster.findings, problem));
  if (advice) lines.unshift(explained(cluster.findings, cluster.sentence, advice));
  setChildren($("more"), lines.map(line => wrap("li", ...line)));
}

// The nodes may be well while a smoke detector has fired.
const aboutNodes = sentence => sentence
  .replace(/^All is well: 1 node,/, "The node is well:")
  .replace(/^All is well\b/, "The nodes are well");

// The node records each refusal, so the page asks for the cluster only until the first.
let seesCluster = true, hasAsked = false;

// ask returns what to say if the node does not know how the cluster is.
async function ask() {
  const get = path => fetch(path, {signal: AbortSignal.timeout(10000)});
  let r;
  try {
    r = await get(seesCluster ? "api/cluster" : "topics");
  } catch {
    return "This node does not answer. Look at its power and its network; any other node has the same page.";
  }
  const c = await r.json();
  hasAsked = true;
  if (r.status === 403 && seesCluster) { // this user may still read some topics
    seesCluster = false;
    $("views").querySelector('[href="#view=cluster"]').style.display = "none";
    route();
    return document.hidden ? undefined : ask();
  }
  if (r.ok && !seesCluster) {
    const names = c.filter(name => !name.startsWith("__"));
    say("", [""]);
    const hint = withCode("To see devices and charts, your user needs: `edgectl acl allow USER read history:`");
    setChildren($("hint"), names.length ? [] : [wrap("span", ...hint)]);
    showTopicNames(names);
    offerTopics(names.map(name => ({name, end: 1})));
    return;
  }
  if (!r.ok) {
    const ready = await get("readyz"), why = await ready.text();
    return ready.ok ? "This node cannot say how the cluster is: " + c.message : "This node is not ready: " + why;
  }
  c.at = Date.now();
  site = c.cluster && c.cluster !== defaultCluster ? unmarked(c.cluster) : location.hostname;
  const namesDevices = c.well && c.dead_devices; // A name may contain a full stop.
  const headline = namesDevices ? [c.sentence] : split(aboutNodes(c.sentence));
  say(c.well && !c.dead_devices ? "well" : "unwell", headline, c);
  setText($("cluster"), "edged · " + c.cluster);
  $("age").textContent = clock(c.at);
  showCluster(c);
  offerCluster(c);
  offerTopics(c.topics);
}

// The page sends no request while it is hidden, and one for the cluster's state at a time.
let watching = false;
async function watch() {
  refresh();
  if (watching) return;
  watching = true;
  while (!document.hidden) {
    const trouble = await ask().catch(e => "This page does not understand the answer of its node: " + e.message);
    if (trouble) say("unwell", split(trouble));
    refresh();
    await new Promise(done => setTimeout(done, every));
  }
  watching = false;
}

let view, scrolled = 0;

// refresh shows the parts of the view, and starts their requests that are due. Last values stand in for devices if there are none.
function refresh() {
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
window.addEventListener("hashchange", route);
document.addEventListener("visibilitychange", watch);
route();
watch();
