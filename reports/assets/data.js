'use strict';
// The data of the page. Its rows are packed.
const run = JSON.parse(document.getElementById('data').textContent);
const FIRST_FINAL = 1e6;
const COLOURS = ['ok', 'fail', 'info'];
const page = document.documentElement;
const element = id => document.getElementById(id);
const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
// The operations, and all events. Both are ordered by time, and have an array for each column.
let rows, events;

async function unpack() {
  const letters = atob(run.packed), bytes = new Uint8Array(letters.length);
  for (let place = 0; place < bytes.length; place++) bytes[place] = letters.charCodeAt(place);
  [rows, events] = await new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip'))).json();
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
const faint = (name, alpha) => colour(name).replace('rgb(', 'rgba(').replace(')', ',' + alpha + ')');
const forgetColours = () => { known = {}; };
