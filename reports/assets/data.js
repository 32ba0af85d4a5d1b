'use strict';
// The data of the page. Its rows are packed.
const run = JSON.parse(document.getElementById('data').textContent);
const FIRST_FINAL = 1e6;
const COLOURS = ['ok', 'fail', 'info', 'ok']; // The last outcome is a mismatch.
const page = document.documentElement;
const element = id => document.getElementById(id);
const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
// The operations, and all events. Both are ordered by time, and have an array for each column.
let rows, events, textBytes;
const decoder = new TextDecoder();
const textOf = event => decoder.decode(textBytes.subarray(events.offset[event], events.offset[event] + events.size[event]));

const bytesOf = letters => new Uint8Array(letters.length).map((_, place) => letters.charCodeAt(place));
function inflate(text) {
  const bytes = Uint8Array.fromBase64?.(text) ?? bytesOf(atob(text));
  return new Response(new Response(bytes).body.pipeThrough(new DecompressionStream('gzip')));
}

async function unpack() {
  [rows, events] = await inflate(run.packed[0]).json();
  textBytes = new Uint8Array(await inflate(run.packed[1]).arrayBuffer());
  let end = 0;
  events.offset = events.size.map(size => (end += size + 1) - size - 1);
  rows.start = rows.event.map(event => events.at[event]);
  rows.took = rows.start.map((at, row) => 1e3 * (rows.end[row] - at));
}

// The place of the first number in an ascending array that is at least `least`.
function firstFrom(numbers, least) {
  let low = 0, high = numbers.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (numbers[middle] < least) low = middle + 1; else high = middle;
  }
  return low;
}

// Colours come from the style sheet. light-dark() is only resolved on an element, so a hidden one gets the colour.
const sample = document.createElement('i');
sample.hidden = true;
document.body.append(sample);
let known = {};
function colour(name) {
  if (!known[name]) {
    sample.style.color = 'var(--' + name + ')';
    known[name] = getComputedStyle(sample).color;
  }
  return known[name];
}
const faint = (name, alpha) => known[name + alpha] ??= colour(name).replace('rgb(', 'rgba(').replace(')', ',' + alpha + ')');
const forgetColours = () => { known = {}; };
