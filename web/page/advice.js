// Advice with its commands set as code. A client's text must never look like a command that edged recommends.
import {make} from "./text.js";

// The node puts the names that clients choose in quotes.
const quoted = /"(?:[^"\\]|\\.)*"/.source;
// A command stands in backticks, or reaches from a colon to the end of its clause.
const marked = /`[^`]+`/.source;
const bare = /: (?:sudo|edgectl|journalctl) [^"`]+?(?=[.,;](?: |$)| \(| (?:and|on|or) |$)/.source;
const pieces = new RegExp(`(${quoted}|${marked}|${bare})`);
const clause = new RegExp(`^((?:${quoted}|[^"])*?)[.;] (.*)`, "s");

// withCode returns the children that show edged's own advice. It is not for a field that can hold a client's text.
export const withCode = advice => advice.split(pieces).flatMap((piece, i) => {
  if (i % 2 === 0 || piece[0] === '"') return piece;
  return piece[0] === "`" ? make("code", piece.slice(1, -1), "command") : [": ", make("code", piece.slice(2), "command")];
});

// The node's advice is written for a terminal, which has no map.
const forPage = text => text.replace("type: edgectl partition list", "look at the map in Cluster.");

// explained returns the children that show a problem, or the given end of it. Only a finding's next step is advice.
export function explained(findings, problem, text = problem) {
  const step = findings?.find(f => f.do && problem.includes(f.what) && text.endsWith(f.do))?.do;
  return step ? [text.slice(0, -step.length), ...withCode(forPage(step))] : [forPage(text)];
}

// split returns the first clause of a problem as a sentence, and the rest. No clause ends within quotes.
export function split(problem) {
  const [, first, rest] = problem.match(clause) ?? [];
  return first ? [first + ".", rest] : [problem];
}
