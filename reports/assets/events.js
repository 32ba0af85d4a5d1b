// The list of events. Only the rows near the visible ones are elements. Values become text nodes, never markup.
const REACH = 60;
const ESCAPE = /\x1b\[([\d;]*)[mK]/g;
const TERMINAL = ['muted', 'bad', 'good', 'warn', 'ok', 'info', 'cyan', ''];
const list = element('list');
// `matches` has the events that pass the filters, `shown` those of them in the time window, `first` is the place of the first row in `shown`.
let matches = [], shown = [], first = 0, selected = -1, searching = false, searchable = null, highlight = null;
const timeText = at => run.timed ? at.toFixed(3) + ' s' : 'event ' + at;
const inView = event => (view[0] <= 0 || events.at[event] >= view[0]) && (view[1] >= run.duration - 1e-6 || events.at[event] <= view[1]);
const kindBoxes = [...document.querySelectorAll('[name=kind]')], nodeBoxes = [...document.querySelectorAll('[name=node]')];

// All terms must match. A term is a word, a "phrase", or a process with its number. A minus before it excludes it.
function searchTerms() {
  return [...element('search').value.matchAll(/(-?)(?:"([^"]+)"?|(process \d+|\S+))/gi)].map(([, minus, phrase, word]) => {
    // Numbers match as a whole, so that k1 does not find k12.
    const source = (phrase ?? word).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replace(/\d$/, '$&(?!\\d)').replace(/^\d/, '(?<!\\d)$&');
    return { wanted: !minus, pattern: new RegExp(source, 'i') };
  });
}

function filterEvents() {
  const terms = searchTerms(), hidden = new Set(nodeBoxes.filter(box => !box.checked).map(box => box.value));
  // A search begins with all kinds of events, and its end restores the earlier choice.
  if (searching !== terms.length > 0) for (const box of kindBoxes) [box.before, box.checked] = [box.checked, !searching || box.before];
  searching = terms.length > 0;
  const kinds = kindBoxes.map(box => box.checked), counts = kinds.map(() => 0);
  if (searching) searchable ??= decoder.decode(textBytes).replace(ESCAPE, '').split('\n');
  const has = (event, pattern) => pattern.test(searchable[event]) || pattern.test(events.node[event]);
  highlight = new RegExp('(' + (terms.map(term => term.pattern.source).join('|') || '(?!)') + ')', 'i');
  matches = [];
  events.kind.forEach((kind, event) => {
    if (hidden.has(events.node[event]) || !terms.every(term => has(event, term.pattern) === term.wanted)) return;
    counts[kind]++;
    if (kinds[kind] || event === selected) matches.push(event);
  });
  kindBoxes.forEach((box, kind) => { box.parentNode.lastChild.textContent = counts[kind].toLocaleString('en'); });
  followZoom();
}

function followZoom() {
  shown = matches.filter(inView);
  const outside = matches.length - shown.length;
  element('hits').textContent = shown.length.toLocaleString('en') + ' shown' + (outside ? ', ' + outside.toLocaleString('en') + ' outside the zoom' : '');
  drawRows(inView(selected) ? selected : -1);
}

function rowOf(event) {
  const row = create('div', { id: 'event-' + event, event, role: 'option', ariaSelected: event === selected, className: 'kind' + events.kind[event] });
  const text = create('span', { className: events.tone[event] }), node = events.node[event];
  let className = '';
  textOf(event).split(ESCAPE).forEach((part, place) => {
    // Only the 16 basic colours are shown, because the themes have readable versions of them.
    if (place % 2) for (const code of part.replace(/\b[34]8;(5;\d+|2;\d+;\d+;\d+)/g, '39').split(';')) className = /^[39]\d$/.test(code) ? TERMINAL[code[1]] ?? '' : +code ? className : '';
    else text.append(...part.replaceAll('\x1b', '\\x1b').split(highlight).map((textContent, odd) => create(odd % 2 ? 'mark' : 'span', { textContent, className })));
  });
  row.append(create('span', { textContent: events.sure[event] ? timeText(events.at[event]) : '?' }),
    create('b', { textContent: node, className: ['ok', 'info', 'good', 'fail', 'cyan'][run.nodes.indexOf(node) % 5] ?? '' }), text);
  if (event === selected) row.append(create('p', { textContent: (events.details[event] + ' ' + callDetails(rows.event.indexOf(event))).trim() }));
  return row;
}

function callDetails(row) {
  if (row < 0) return '';
  const answer = rows.end[row] === null ? 'no answer' : 'answered at ' + timeText(rows.end[row]) + (run.timed ? ' after ' + +rows.took[row].toFixed(3) + ' ms' : '');
  return `Called at ${timeText(rows.start[row])}, ${answer}. Index ${events.id[rows.event[row]]} in the history.`;
}

// Puts an event, or the next one that is shown, `top` pixels below the upper edge.
function drawRows(event, top = 0.6 * list.clientHeight) {
  const place = Math.min(firstFrom(shown, event), shown.length - 1);
  first = Math.max(0, place - REACH);
  list.replaceChildren(...shown.slice(first, place + REACH).map(rowOf));
  list.setAttribute('aria-activedescendant', element('event-' + selected)?.id ?? '');
  const row = list.children[place - first];
  if (row) list.scrollTop = row.offsetTop - (row.event === selected ? Math.min(top, Math.max(0, list.clientHeight - row.offsetHeight)) : top);
  markTime(events.at[selected]);
}

const topOf = row => row ? row.offsetTop - list.scrollTop : undefined;
function scrolled() {
  const drawn = [...list.children], place = drawn.findLastIndex(row => row.offsetTop <= list.scrollTop);
  const nearEnd = list.scrollHeight - list.scrollTop < 1.3 * list.clientHeight && first + drawn.length < shown.length;
  if (place >= 0 && (nearEnd || (place < 10 && first > 0))) drawRows(drawn[place].event, topOf(drawn[place]));
}

// Selects a row without moving the list more than necessary.
function select(event) {
  if (event === undefined) return;
  selected = event;
  drawRows(event, Math.max(0, topOf(element('event-' + event)) ?? 0));
}

// Moves the page to an event, and undoes the filters that hide it.
function reveal(event) {
  if (!(event >= 0)) return;
  selected = event;
  if (!matches.includes(event)) element('search').value = '';
  for (const box of nodeBoxes) box.checked ||= box.value === events.node[event];
  if (!inView(event)) zoomTo(0, run.duration);
  filterEvents();
  element('events').scrollIntoView({ block: 'nearest' });
  list.focus({ preventScroll: true });
}
const eventWithId = id => Math.max(events.id.indexOf(id), events.id.indexOf(+id));
const eventAt = at => shown[firstFrom(shown, firstFrom(events.at, at))] ?? shown.at(-1);

function listKey(press) {
  const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, End: Infinity, Home: -Infinity }[press.key];
  if (!step || press.altKey) return;
  press.preventDefault();
  const place = step > 0 ? firstFrom(shown, selected + 1) - 1 : firstFrom(shown, selected);
  select(shown[Math.max(0, Math.min(shown.length - 1, place + step))]);
}

function startList() {
  selected = eventWithId(run.marked);
  list.role = 'listbox';
  list.addEventListener('scroll', scrolled);
  list.addEventListener('keydown', listKey);
  // New rows would lose the text that the reader has marked.
  list.addEventListener('click', ({ target }) => getSelection().isCollapsed && select(target.closest('[aria-selected=false]')?.event));
  element('filters').addEventListener('input', filterEvents);
  element('search').addEventListener('input', () => element('events').scrollIntoView({ block: 'nearest' }));
  document.querySelectorAll('[data-event],[data-at],[data-place]').forEach(link => link.addEventListener('click', click => {
    click.preventDefault();
    if (link.dataset.at) zoomTo(0, run.duration);
    reveal(link.dataset.at ? eventAt(+link.dataset.at) : +(link.dataset.place ?? eventWithId(link.dataset.event)));
  }));
  filterEvents();
  // Without a violation, the first fault or the start of the load says more than the logs of the start.
  if (selected < 0 && run.timed && rows.event.length) drawRows(run.faults.length ? eventWithId(run.faults[0].id) : firstFrom(events.at, 0), 0);
}
