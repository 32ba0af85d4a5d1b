// Buttons and keys for zoom, the themes, the copy buttons, and the table.
const zoom = {
  all: () => zoomTo(0, run.duration),
  // Centres on the violation if it is in view, else on the middle.
  in: () => {
    const quarter = (view[1] - view[0]) / 4, middle = (view[0] + view[1]) / 2;
    const seen = run.violation !== null && run.violation >= view[0] && run.violation <= view[1];
    const at = seen ? run.violation : middle;
    const from = Math.max(view[0], Math.min(view[1] - 2 * quarter, at - quarter));
    zoomTo(from, from + 2 * quarter);
  },
  out: () => { const half = (view[1] - view[0]) / 2; zoomTo(view[0] - half, view[1] + half); },
  left: () => { const step = (view[1] - view[0]) / 4; zoomTo(view[0] - step, view[1] - step); },
  right: () => { const step = (view[1] - view[0]) / 4; zoomTo(view[0] + step, view[1] + step); },
  violation: () => {
    if (run.violation === null) return;
    const around = run.timed ? 1 : 20;
    zoomTo(run.violation - 1.6 * around, run.violation + 0.9 * around);
    element('run').scrollIntoView();
  },
};

// Shows a period, with as much time before and after it, but at least `least`.
function zoomAround(from, to, least) {
  const room = Math.max(least, to - from);
  zoomTo(from - room, to + room);
}

const THEMES = ['auto', 'light', 'dark'];
let theme = 0;
function nextTheme() {
  theme = (theme + 1) % THEMES.length;
  if (theme) page.dataset.theme = THEMES[theme]; else delete page.dataset.theme;
  element('theme').textContent = 'Theme: ' + THEMES[theme];
  redraw();
}

async function copy(button) {
  const source = element(button.dataset.copy);
  try {
    await navigator.clipboard.writeText(source.textContent);
    button.textContent = 'Copied';
  } catch {
    getSelection().selectAllChildren(source);
    button.textContent = 'Selected';
  }
  setTimeout(() => { button.textContent = 'Copy'; }, 1500);
}

// The table shows 25 rows at a time, first those around the violation. Values become text nodes, never markup.
const PAGE = 25;
const COLUMNS = ['start', 'end', 'process', 'node', 'f', 'key', 'value', 'outcome'];

const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
const newButton = (textContent, onclick, more) => create('button', { type: 'button', textContent, onclick, ...more });

class Table {
  constructor(rows) {
    this.rows = rows;
    this.column = 0;
    this.direction = 1;
    this.body = document.querySelector('#table tbody');
    document.querySelectorAll('#table thead th').forEach((head, column) => {
      head.replaceChildren(newButton(head.textContent, () => this.sort(column)));
    });
    element('search').addEventListener('input', () => this.search());
    element('earlier').addEventListener('click', () => this.turn(-PAGE));
    element('later').addEventListener('click', () => this.turn(PAGE));
    this.search();
  }

  sort(column) {
    this.direction = column === this.column ? -this.direction : 1;
    this.column = column;
    this.search();
  }

  tokens(row) {
    const rows = this.rows;
    return [processName(rows.process[row]), rows.node[row], rows.f[row], rows.key[row], rows.value[row],
      OUTCOMES[rows.outcome[row]], run.wrong[rows.index[row]], rows.error[row]].join(' ').toLowerCase();
  }

  // Finds whole words. A search word of three letters or more also finds parts of words.
  search() {
    const wanted = element('search').value.toLowerCase().split(/\s+/).filter(Boolean);
    const rows = this.rows;
    if (wanted.length) this.words ??= rows.start.map((_, row) => this.tokens(row));
    const has = (text, word) => text.split(/[ ;[\]]/).includes(word) || (word.length > 2 && text.includes(word));
    this.found = [...rows.start.keys()].filter(row => wanted.every(word => has(this.words[row], word)));
    const values = rows[COLUMNS[this.column]];
    this.found.sort((one, other) => {
      // An operation without an end comes last.
      const a = values[one] ?? Infinity, b = values[other] ?? Infinity;
      return (a < b ? -1 : a > b ? 1 : one - other) * this.direction;
    });
    const culprit = this.found.findIndex(row => rows.index[row] === run.culprit);
    this.at = this.column === 0 && this.direction > 0 && culprit > 0 ? culprit - (PAGE >> 1) : 0;
    this.turn(0);
  }

  turn(step) {
    this.at = Math.max(0, Math.min(this.found.length - PAGE, this.at + step));
    const shown = this.found.slice(this.at, this.at + PAGE);
    this.body.replaceChildren(...shown.map(row => this.row(row)));
    const number = value => value.toLocaleString('en');
    element('hits').textContent = number(this.found.length) + ' of ' + number(run.total)
      + (shown.length < this.found.length ? ', ' + number(this.at + 1) + ' to ' + number(this.at + shown.length) + ' shown' : '');
    element('earlier').disabled = this.at === 0;
    element('later').disabled = this.at + PAGE >= this.found.length;
  }

  row(row) {
    const rows = this.rows, line = create('tr'), bad = run.wrong[rows.index[row]];
    const seconds = at => at === null ? 'never' : run.timed ? at.toFixed(3) + ' s' : 'event ' + at;
    const kind = rows.outcome[row];
    const ending = bad || OUTCOMES[kind] + (rows.error[row] ? ': ' + rows.error[row] : '');
    const cells = [seconds(rows.start[row]), seconds(rows.end[row]), processName(rows.process[row]), rows.node[row],
      rows.f[row], rows.key[row], rows.value[row], ending];
    if (plots.length) cells[0] = newButton(cells[0], () => this.show(row), { title: 'Show in the plots' });
    for (const content of cells) line.insertCell().append(content);
    line.lastChild.className = bad ? 'bad' : COLOURS[kind];
    if (bad) line.className = 'bad';
    return line;
  }

  show(row) {
    const from = this.rows.start[row], to = this.rows.end[row] ?? from + 1;
    zoomAround(from, to, run.timed ? 0.2 : 5);
    element('run').scrollIntoView();
  }
}

const KEYS = {
  v: zoom.violation, 0: zoom.all, '+': zoom.in, '=': zoom.in, '-': zoom.out, ArrowLeft: zoom.left,
  ArrowRight: zoom.right, t: nextTheme,
  '/': () => { element('search').focus(); element('operations').scrollIntoView(); },
};

function pressed(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.closest('input')) { if (event.key === 'Escape') event.target.blur(); return; }
  // An element with focus that scrolls sideways needs the arrow keys itself.
  if (event.key.startsWith('Arrow') && event.target.closest('[tabindex]')) return;
  const act = Object.hasOwn(KEYS, event.key) ? KEYS[event.key] : null;
  if (!act || (!plots.length && Object.values(zoom).includes(act))) return;
  event.preventDefault();
  act();
}

// On a narrow screen, scrolls each picture to the violation, which is at its right end.
function showViolations() {
  for (const figure of document.querySelectorAll('#why .wide')) {
    const bad = figure.querySelector('.bar.bad,.open.bad,.disk') || figure.querySelector('line.violation');
    if (bad) figure.scrollLeft += bad.getBoundingClientRect().left - figure.getBoundingClientRect().left - 90;
  }
}

async function begin() {
  page.classList.add('live');
  showViolations();
  element('theme').addEventListener('click', nextTheme);
  document.querySelectorAll('[data-copy]').forEach(button => button.addEventListener('click', () => copy(button)));
  document.querySelectorAll('[data-zoom]').forEach(button => button.addEventListener('click', () => zoom[button.dataset.zoom]()));
  document.querySelectorAll('[data-from]').forEach(button => button.addEventListener('click', () => zoomAround(+button.dataset.from, +button.dataset.to, 0.005)));
  addEventListener('keydown', pressed);
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redraw);
  let waiting = 0;
  addEventListener('resize', () => { clearTimeout(waiting); waiting = setTimeout(resize, 80); });
  const rows = await unpack(run.rows);
  if (element('plot-processes')) {
    drawPlots(rows);
    viewFromLink();
    addEventListener('hashchange', viewFromLink);
  }
  if (rows.count) new Table(rows);
}

// For browser tests: a promise that the page is ready, and the time window of each plot.
window.report = { ready: begin(), windows: () => plots.map(made => [made.scales.x.min, made.scales.x.max]) };
