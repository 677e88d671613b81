// The rows of records. A row that is opened fetches its record, and shows the key, the headers and the value.
import {$, bytes, make, plain, when, wrap} from "./text.js";
import {get, link, path} from "./address.js";
import {withCode} from "./advice.js";

// The node sends no more than mostBytes of a value.
const mostBytes = 1 << 20, lineLetters = 300, lineHeaders = 4, mostHeaders = 200, mostDepth = 16;
const rows = new WeakMap();

// drawRecords leaves the rows that are there alone, so that they stay open.
export function drawRecords(records, at) {
  const list = $("records");
  for (const r of records) if (!rows.has(r)) rows.set(r, rowOf(r, at));
  const wanted = records.map(r => rows.get(r));
  for (const old of [...list.children]) if (!wanted.includes(old)) old.remove();
  wanted.forEach((e, i) => { if (list.children[i] !== e) list.insertBefore(e, list.children[i] ?? null) });
}

// Control characters and overrides of the direction would hide or reorder text, so they are written as escapes.
const invisible = /[\0-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;
const escaped = letter => "\\u" + letter.charCodeAt(0).toString(16).padStart(4, "0");

function content(value, most, absent = "null") {
  if (value === null || value === "") return make("em", value === null ? absent : "empty", "soft");
  const text = plain(value);
  return make("bdi", text.slice(0, most).replace(invisible, escaped) + (text.length > most ? " …" : ""));
}

const header = (h, most) => wrap("span", content(h.key, most), ": ", content(h.value, most));

function rowOf(r, {topic, id, record}) {
  const headers = (r.headers ?? []).slice(0, lineHeaders).map(h => header(h, lineLetters));
  if (r.headers?.length > lineHeaders) headers.push(make("span", `${r.headers.length - lineHeaders} more`));
  const e = wrap("details", wrap("summary", make("span", String(r.partition)), make("span", String(r.offset)),
    make("time", when(r.timestamp)), wrap("b", content(r.key, lineLetters, "no key")),
    wrap("code", content(r.value, lineLetters)), wrap("small", ...headers)));
  const place = {id, partition: r.partition, record: r.offset};
  const body = make("div"), a = make("a", "Link to this record");
  a.href = link({view: "topic", topic, ...place});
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

// indented changes only the space between the tokens of JSON, because parsed numbers lose digits.
function indented(text) {
  if (typeof text !== "string") return text;
  try { JSON.parse(text) } catch { return text }
  let depth = 0;
  const line = step => "\n" + "  ".repeat(Math.min(depth += step, mostDepth));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[{[]\s*[\]}]|[{}[\],:]|\s+/g, token => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    return token === ":" ? ": " : token.trim();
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
  const cut = size > mostBytes ? ", cut here at " + bytes(mostBytes) + "; `edgectl consume` prints all" : "";
  add("Size", bytes(size), ...withCode(cut));
  return list;
}
