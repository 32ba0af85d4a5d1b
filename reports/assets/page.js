// Buttons and keys for zoom, the themes and the copy buttons.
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
    const around = run.timed ? 1 : 20;
    if (run.violation !== null) zoomTo(run.violation - 1.6 * around, (run.confirmed ?? run.violation) + 0.9 * around);
    reveal(eventWithId(run.marked));
  },
  selected: () => selected >= 0 && zoomAround(events.at[selected], rows.end[rows.event.indexOf(selected)] ?? events.at[selected], run.timed ? 0.2 : 5),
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

// The name that a screen reader speaks must contain the visible text.
function showOnButton(button, text) {
  button.textContent = text;
  if (!button.ariaLabel) return;
  button.dataset.name ??= button.ariaLabel;
  const { name } = button.dataset;
  button.ariaLabel = name.includes(text) ? name : `${name}: ${text}`;
}

async function copy(button) {
  const source = element(button.dataset.copy);
  try {
    await navigator.clipboard.writeText(source.textContent);
    showOnButton(button, 'Copied');
  } catch {
    getSelection().selectAllChildren(source);
    showOnButton(button, 'Selected');
  }
  setTimeout(() => showOnButton(button, 'Copy'), 1500);
}

const KEYS = {
  v: zoom.violation, 0: zoom.all, '+': zoom.in, '=': zoom.in, '-': zoom.out, ArrowLeft: zoom.left,
  ArrowRight: zoom.right, z: zoom.selected, t: nextTheme,
  '/': () => { element('search').focus(); element('events').scrollIntoView({ block: 'nearest' }); },
};

function pressed(event) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.id === 'search') {
    if (['Escape', 'Enter', 'ArrowDown'].includes(event.key)) { event.preventDefault(); list.focus(); }
    return;
  }
  // An element with focus that scrolls sideways needs the arrow keys itself.
  if (event.key.startsWith('Arrow') && event.target.closest('[tabindex]:not(#list)')) return;
  const act = Object.hasOwn(KEYS, event.key) ? KEYS[event.key] : null;
  if (!act || (!plots.length && Object.values(zoom).includes(act))) return;
  event.preventDefault();
  act();
}

// On a narrow screen, scrolls each picture to the violation, which is at its right end.
function showViolations() {
  for (const figure of document.querySelectorAll('#why .wide')) {
    const bad = figure.querySelector('.bar.bad,.open.bad,.disk,.wrong') || figure.querySelector('line.violation');
    if (bad) figure.scrollLeft += bad.getBoundingClientRect().left - figure.getBoundingClientRect().left - 130;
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
  await unpack();
  if (element('plot-processes')) {
    drawPlots();
    viewFromLink();
    addEventListener('hashchange', viewFromLink);
  }
  startList();
}

// For browser tests: a promise that the page is ready, and the time window of each plot.
window.report = { ready: begin(), windows: () => plots.map(made => [made.scales.x.min, made.scales.x.max]) };
