// The first screen: a card for each device with its main values, the dead ones first.
import {$, count, duration, isHousekeeping, make, setChildren, setText} from "./text.js";
import {Poll, get, link, withTimeout} from "./address.js";

const valuesOnCard = 3, mostCards = 300;
let answer = null, failure = "";

// deviceOf returns the device that sends a key. Where several share the key, the address has to name one.
export function deviceOf({topic, key, device}) {
  const all = answer?.devices.filter(d => d.topic === topic && d.keys.includes(key)) ?? [];
  return all.length === 1 ? all[0] : all.find(d => d.id === device);
}
export const hasNoDevices = () => answer ? !answer.devices.length : failure !== "";

// keyLink returns a link to one of a device's keys, with a range that reaches back to its last message.
export function keyLink(d, key, ...children) {
  const a = make("a"), days = (answer.at - d.last_seen_ms) / 864e5;
  a.href = link({topic: d.topic, key, device: d.id, range: days > 28 ? "year" : days > 6 ? "month" : days > .8 ? "week" : "day"});
  a.append(...children);
  return a;
}

// The window gets the event "devices" after each answer.
export const devices = new Poll(async signal => {
  const began = Date.now();
  try {
    const r = await get("devices", withTimeout(signal)), got = await r.json();
    // Ages go by the node's clock, as the timestamps do.
    answer = {...got, devices: got.devices ?? [], at: Date.parse(r.headers.get("Date")) || began};
    failure = "";
  } catch (e) {
    if (signal.aborted) return 0;
    failure = "The devices cannot be read: " + e.message + ".";
  }
  draw();
  dispatchEvent(new Event("devices"));
  return Math.max(3000, 10 * (Date.now() - began));
});

function draw() {
  const all = answer?.devices ?? [], words = $("find-device").value.toLowerCase().split(/\s+/);
  const found = all.filter(d => words.every(w => (d.name + " " + d.id).toLowerCase().includes(w)));
  setChildren($("dead"), found.filter(d => d.dead).map(card));
  setChildren($("alive"), found.slice(0, mostCards).filter(d => !d.dead).map(card));
  $("device-tools").hidden = !all.length;
  setText($("h-devices"), (found.length < all.length ? found.length + " of " : "") + count(all.length, "device"));
  setText($("devices-note"), failure || (!answer.complete ? "Reading stored messages …" :
    found.length > mostCards ? "The first " + mostCards + " are shown. Find the others by name." :
    answer.truncated ? "Some devices are left out. Last values has their topics." : ""));
}
$("find-device").oninput = draw;

// zigbee2mqtt sends contact: true for a closed door.
const wordFor = ({field, text}) => field !== "contact" ? text : text === "true" ? "closed" : text === "false" ? "open" : text;

function card(d) {
  const li = make("li"), title = make("h3"), values = make("p"), foot = make("small");
  const all = d.values ?? [], main = all.filter((v, i) => !i || !isHousekeeping(v.field));
  title.append(keyLink(d, all[0]?.key ?? d.keys[0], make("bdi", d.name)));
  values.append(...main.slice(0, valuesOnCard).map(v =>
    keyLink(d, v.key, make("b", wordFor(v)), v.unit ? " " + v.unit : "", make("small", v.name.split(".").at(-1).replaceAll("_", " ")))));
  const age = duration(answer.at - d.last_seen_ms) + " ago";
  foot.append((d.dead ? "Last seen " : "") + age + (d.why ? ": " + d.why + ". " : ""));
  if (d.dead) {
    title.append(" ", make("span", "dead", "badge"));
    foot.append(Object.assign(make("button", "Forget"), {value: d.id}));
  }
  li.append(title, values, foot);
  return li;
}

$("dead").onclick = async ({target: {tagName, value: id}}) => {
  if (tagName !== "BUTTON" || !confirm("Forget " + id + "? Its history stays, and it returns with its next message.")) return;
  await get("devices?id=" + encodeURIComponent(id), undefined, "DELETE").catch(e => alert("The device is not forgotten: " + e.message + "."));
  devices.restart();
  devices.tick(true);
};
