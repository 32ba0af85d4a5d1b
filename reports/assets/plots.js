// The plots. All of them show the same time window.
const plots = [];
let view = [0, run.duration];
const font = size => size + 'px system-ui,"Noto Sans","DejaVu Sans",sans-serif';
const ratio = () => devicePixelRatio || 1;
const plotWidth = () => Math.max(280, document.querySelector('.plots').clientWidth);

function setView(from, to) {
  const width = Math.min(run.duration, Math.max(run.timed ? 0.002 : 2, to - from));
  from = Math.max(0, Math.min(run.duration - width, from));
  view = [from, from + width];
  for (const plot of plots) plot.setScale('x', { min: view[0], max: view[1] });
  const digits = !run.timed ? 0 : width < 2 ? 3 : 1;
  const words = view.map(at => at.toFixed(digits)).join(' – ');
  element('window').textContent = run.timed ? words + ' s' : 'events ' + words;
  followZoom();
}

// Draws a line at the selected event. It is an element, because painting all operations again is slow.
function markTime(at) {
  for (const { marker } of plots) {
    marker.hidden = !(at >= view[0] && at <= view[1]);
    marker.style.left = 100 * (at - view[0]) / (view[1] - view[0]) + '%';
  }
}

// Also puts the window into the address, so that a link can contain it. Some viewers forbid this.
function zoomTo(from, to) {
  setView(from, to);
  const whole = view[0] === 0 && view[1] === run.duration;
  if (whole && !location.hash.startsWith('#t=')) return;
  const mark = whole ? location.pathname : '#t=' + view[0].toFixed(3) + '-' + view[1].toFixed(3);
  try { history.replaceState(null, '', mark); } catch { return; }
}

function viewFromLink() {
  const found = /^#t=([\d.]+)-([\d.]+)$/.exec(location.hash);
  if (found && +found[1] < +found[2]) setView(+found[1], +found[2]);
}

// Makes a hook that draws inside the plot. It restores the canvas context, because all hooks of a plot share it.
const clipped = draw => plot => {
  const context = plot.ctx, box = plot.bbox;
  context.save();
  context.beginPath();
  context.rect(box.left, box.top, box.width, box.height);
  context.clip();
  context.font = font(12 * ratio());
  context.textBaseline = 'middle';
  context.textAlign = 'left';
  context.setLineDash([]);
  draw(plot, context, box, ratio());
  context.restore();
};

// Writes the text if at least 12 letters fit, else the short text if it fits. Returns whether the text was written in full.
function fitted(context, words, x, y, room, short = '') {
  const wide = text => context.measureText(text).width, whole = words;
  while (words.length > 12 && wide(words) > room) words = words.slice(0, -2) + '…';
  if (wide(words) > room || (words !== whole && words.length < 12)) words = short;
  if (words && wide(words) <= room) context.fillText(words, x, y);
  return words === whole;
}

// While a fault heals, its band is only an outline.
function shadeFaults(plot, context, box, scale) {
  context.setLineDash([2 * scale, 4 * scale]);
  context.lineWidth = scale;
  for (const fault of run.faults) {
    const [left, healing, right] = [fault.from, fault.healing, fault.to].map(at => plot.valToPos(at, 'x', true));
    context.fillStyle = faint(fault.colour, run.tint);
    context.fillRect(left, box.top, Math.max(healing - left, 2), box.height);
    context.strokeStyle = faint(fault.colour, 0.7);
    if (right - healing > 2) lane(plot, fault.healing, fault.to, 1, (x, width) => context.strokeRect(x, box.top + scale, width, box.height - 2 * scale));
  }
}

function markViolation(plot, context, box, scale) {
  if (run.violation === null) return;
  const x = plot.valToPos(run.violation, 'x', true);
  context.fillStyle = colour('bad');
  context.fillRect(x - scale, box.top, 2 * scale, box.height);
}

const WHOLE = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6];
const axis = more => ({
  stroke: () => colour('mut'), grid: { stroke: () => faint('line', 0.6), width: 1 },
  ticks: { stroke: () => colour('line'), width: 1 }, font: font(12), ...more,
});

// `draw` paints below the line of the violation, and `above` over it.
// `pick` returns the event at a time and a height. `slack` is the time of a few pixels.
function plot(id, height, series, data, { y = {}, scale = {}, draw = null, above = null, pick = null } = {}) {
  const made = new uPlot({
    width: plotWidth(), height, legend: { show: false }, padding: [8, 22, 0, 0],
    cursor: {
      y: false, points: { show: false },
      drag: { x: true, y: false, setScale: false },
      sync: { key: 'run', setSeries: false, filters: { pub: kind => kind === 'mousemove' || kind === 'mouseleave' } },
      bind: { dblclick: () => () => zoomTo(0, run.duration) },
    },
    hooks: {
      drawClear: [clipped(shadeFaults)],
      draw: [draw, markViolation, above].filter(Boolean).map(clipped),
      setSelect: [self => {
        const { left, width } = self.select;
        if (width < 3) return;
        const from = self.posToVal(left, 'x'), to = self.posToVal(left + width, 'x');
        self.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
        zoomTo(from, to);
      }],
    },
    scales: { x: { time: false, min: 0, max: run.duration, auto: false }, y: { auto: false, ...scale } },
    axes: [
      axis({ size: 30, gap: 3, space: (_, __, from, to) => to - from < 2 ? 80 : 50, ...(run.timed ? {} : { incrs: WHOLE }), values: (_, at) => at.map(value => +value.toFixed(6) + (run.timed ? ' s' : '')) }),
      axis({ size: 84, gap: 6, ...y }),
    ],
    series: [{}, ...series],
  }, data, element(id));
  made.marker = made.over.appendChild(create('div', { className: 'marker' }));
  let pressedX = 0, waiting = 0;
  made.over.addEventListener('mousedown', ({ clientX }) => { pressedX = clientX; clearTimeout(waiting); });
  made.over.addEventListener('mouseup', ({ clientX, offsetX, offsetY, detail, button }) => {
    if (button || detail > 1 || Math.abs(clientX - pressedX) >= 3) return;
    const at = made.posToVal(offsetX, 'x'), slack = made.posToVal(offsetX + 4, 'x') - at;
    // The page must not scroll away between the two clicks of a double click.
    waiting = setTimeout(() => reveal(pick?.(at, made.posToVal(offsetY, 'y'), slack) ?? eventAt(at)), 300);
  });
  plots.push(made);
}

// The event of the operation with the smallest distance, if that is below 1.
function nearest(distance) {
  const best = rows.event.reduce((best, _, row) => distance(row) < distance(best) ? row : best, 0);
  return distance(best) < 1 ? rows.event[best] : null;
}

// For plots with their own drawing: uPlot needs a series, so it gets an invisible one.
const silent = [{ paths: () => null, points: { show: false } }];
const nothing = () => [[0, run.duration], [null, null]];
const rowAxis = names => ({
  splits: () => names.map((_, row) => row), values: () => names, grid: { show: false }, ticks: { show: false },
});

// Whether a pixel has no mark of this kind yet. In a long run, most marks would cover each other.
const isFirstAt = (painted, x, y, kind) => painted.size < painted.add(x << 15 | y << 2 | kind).size;

function lane(plot, from, to, row, draw) {
  const box = plot.bbox;
  const left = Math.max(box.left - 2, plot.valToPos(from, 'x', true));
  const right = Math.min(box.left + box.width + 2, plot.valToPos(to, 'x', true));
  if (right <= box.left || left >= box.left + box.width) return;
  draw(left, Math.max(right - left, 1), plot.valToPos(row, 'y', true));
}

// The probability of the violation. Rows for the labels of the jumps are above 100 %.
function probabilityPlot() {
  const { points, outline, rises, labels } = run.curve;
  const ROW = 18, CURVE = 130, above = labels.length * ROW + 8;
  plot('plot-probability', above + CURVE + 46, silent, nothing(), {
    scale: { range: () => [-8 / CURVE, 1 + above / CURVE] },
    y: { splits: () => [0, 0.5, 1], values: () => ['0%', '50%', '100%'] },
    draw: (self, context, box, scale) => {
      const x = at => self.valToPos(at, 'x', true), y = share => self.valToPos(share, 'y', true);
      const bottom = box.top + box.height;
      context.fillStyle = faint('info', 0.16);
      for (const [from, to] of rises) {
        const width = Math.max(x(to) - x(from), 3 * scale);
        context.fillRect(x(to) - width, y(1), width, bottom - y(1));
      }
      context.fillStyle = colour('info');
      labels.forEach(([, , at], row) => context.fillRect(x(at) - 0.75 * scale, box.top + row * ROW * scale, 1.5 * scale, box.height));
      const band = new Path2D(), line = new Path2D(), intervals = new Path2D(), dots = new Path2D();
      for (const [at, share, , high] of outline) {
        band.lineTo(x(at), y(high));
        line.lineTo(x(at), y(share));
      }
      for (const [at, , low] of [...outline].reverse()) band.lineTo(x(at), y(low));
      for (const [at, share, low, high] of points) {
        intervals.rect(x(at) - scale / 2, y(high), scale, y(low) - y(high));
        dots.moveTo(x(at), y(share));
        dots.arc(x(at), y(share), 3 * scale, 0, 2 * Math.PI);
      }
      for (const [path, alpha] of [[band, 0.18], [intervals, 0.55], [dots, 1]]) {
        context.fillStyle = faint('ok', alpha);
        context.fill(path);
      }
      context.strokeStyle = colour('ok');
      context.lineWidth = 1.8 * scale;
      context.stroke(line);
    },
    // A label is beside its line if there is room. Otherwise it moves left, and covers the line.
    above: (self, context, box, scale) => labels.forEach(([from, to, trigger, words], row) => {
      if (to < view[0] || from > view[1]) return;
      const right = box.left + box.width, gap = 6 * scale, y = box.top + (row + 0.5) * ROW * scale;
      const at = Math.max(box.left, Math.min(right, self.valToPos(trigger, 'x', true)));
      const wide = Math.min(context.measureText(words).width, box.width - 2 * gap);
      const left = at + gap + wide <= right ? at + gap : Math.max(box.left + gap, at - gap - wide);
      context.fillStyle = colour('bg');
      context.fillRect(left - 2 * scale, y - 8 * scale, wide + 4 * scale, 16 * scale);
      context.fillStyle = colour('fg');
      fitted(context, words, left, y, wide + 1);
    }),
  });
}

function copiesPlot() {
  const { nodes, dots } = run.copies, every = 1 + Math.floor(nodes / 8);
  const counts = [...Array(nodes + 1).keys()].filter(count => count % every === 0);
  const majority = [[0, ...dots.map(dot => dot[0]), run.duration], [dots[0], ...dots, dots.at(-1)].map(dot => dot[3])];
  plot('plot-copies', 46 + 18 * counts.length, [stepped('fg', [5, 4], 1)], majority, {
    scale: { range: () => [-0.5, nodes + 0.5] },
    y: { splits: () => counts, values: () => counts.map(count => count + (count === 1 ? ' disk' : ' disks')) },
    pick: (at, y, slack) => {
      const dot = dots.find(([time, synced]) => Math.abs(time - at) <= slack && synced === Math.round(y));
      return dot && eventWithId(dot[4]) >= 0 ? eventWithId(dot[4]) : null;
    },
    draw: (self, context, box, scale) => {
      const enough = new Path2D(), few = new Path2D(), unsynced = new Path2D(), half = 2 * scale;
      for (const [at, synced, written, needed] of dots) {
        if (at < view[0] || at > view[1]) continue;
        const x = self.valToPos(at, 'x', true), y = self.valToPos(synced, 'y', true);
        if (written > synced) unsynced.rect(x - half, self.valToPos(written, 'y', true) - half, 2 * half, 2 * half);
        if (synced >= needed) enough.rect(x - half, y - half, 2 * half, 2 * half);
        else { few.moveTo(x, y + 2 * half); few.lineTo(x - 2 * half, y - 2 * half); few.lineTo(x + 2 * half, y - 2 * half); }
      }
      context.strokeStyle = faint('mut', 0.6);
      context.lineWidth = scale;
      context.stroke(unsynced);
      for (const [path, name] of [[enough, 'good'], [few, 'bad']]) {
        context.fillStyle = colour(name);
        context.fill(path);
      }
    },
  });
}

// The row of a walk's steps. A number is left out if it would touch the one before it.
function drawSteps(plot, context, row, scale) {
  let free = -Infinity;
  run.steps.forEach(([number, from, to], place) => lane(plot, from, to, row, (x, width, y) => {
    context.fillStyle = faint('mut', place % 2 ? 0.25 : 0.6);
    context.fillRect(x, y - 12 * scale, width, 8 * scale);
    if (x < free) return;
    context.fillStyle = colour('fg');
    context.fillText(number, x, y + 6 * scale);
    free = x + context.measureText(number).width + 14 * scale;
  }));
}

function nodesPlot() {
  const names = run.steps.length ? [...run.nodes, 'step'] : run.nodes;
  const levels = 1 + Math.max(-1, ...run.faults.map(fault => fault.level));
  const rivals = run.rivals.length ? 1 : 0;
  const above = levels * 56 / 32 + (levels ? 0.2 : 0) + rivals;
  const height = levels * 56 + (names.length + rivals) * 32 + 52;
  plot('plot-nodes', height, silent, nothing(), {
    scale: { dir: -1, range: () => [-0.5 - above, names.length - 0.5] },
    y: rowAxis(names),
    pick: (at, y, slack) => {
      const level = Math.floor((y + 0.5 + above) * 32 / 56);
      const fault = run.faults.find(fault => fault.level === level && fault.from - slack <= at && at <= fault.to + slack);
      const step = run.steps.findIndex(([, from, to]) => from <= at && at <= to);
      return fault ? eventWithId(fault.id) : step >= 0 ? eventWithId('step' + step) : null;
    },
    draw: (self, context, box, scale) => {
      for (const fault of run.faults) lane(self, fault.from, fault.healing, 0, (x, width) => {
        const top = box.top + (2 + fault.level * 56) * scale;
        const after = run.faults.find(other => other.level === fault.level && other.from > fault.from);
        const end = after ? self.valToPos(after.from, 'x', true) : box.left + box.width;
        context.fillStyle = colour(fault.colour);
        context.fillRect(x, top, Math.max(width, 2 * scale), 5 * scale);
        context.fillStyle = colour('fg');
        [fault.name, fault.words, fault.who].every((words, line) => fitted(context, words, x + 3 * scale,
          top + (14 + line * 15) * scale, Math.min(end, box.left + box.width) - x - 6 * scale, line ? '' : fault.id));
      });
      drawSteps(self, context, run.nodes.length, scale);
      context.fillStyle = colour('away');
      for (const [node, from, to] of run.absences) {
        lane(self, from, to, run.nodes.indexOf(node), (x, width, y) => context.fillRect(x, y - 14 * scale, width, 28 * scale));
      }
      for (const [node, role, term, from, to, sure] of run.roles) {
        lane(self, from, to, run.nodes.indexOf(node), (x, width, y) =>
          drawRole(context, scale, sure ? role : 'unsure', term, x, width, y));
      }
      let free = box.left;
      run.rivals.forEach(([words, from, to], place) => lane(self, from, to, -1, (x, width, y) => {
        const after = run.rivals[place + 1], ink = colour('warn');
        const next = after ? Math.min(box.left + box.width, self.valToPos(after[1], 'x', true)) : box.left + box.width;
        width = Math.max(width, 3 * scale);
        context.fillStyle = context.strokeStyle = ink;
        context.lineWidth = 2 * scale;
        context.fillRect(x, y - 10 * scale, width, 20 * scale);
        context.strokeRect(x, y + 18 * scale, width, run.nodes.length * 32 * scale - 4 * scale);
        const wide = context.measureText(words).width + 12 * scale;
        const beside = next - x - width >= wide;
        if (beside) context.fillText(words, x + width + 6 * scale, y);
        else if (x - free >= wide) context.fillText(words, x - wide + 6 * scale, y);
        free = x + width + (beside ? wide : 0);
      }));
    },
  });
}

function drawRole(context, scale, role, term, x, width, y) {
  // Hundreds of narrow outlines would hide the leaders.
  if (run.steps.length && width < 12 * scale && role !== 'leader' && role !== 'down') return;
  const numbered = term ? 'term ' + term : '';
  const [height, line, ink, words, short, dash] = {
    leader: [20, 'ok', 'bg', numbered ? 'leader, ' + numbered : 'leader', numbered, []],
    candidate: [12, 'mut', 'fg', numbered ? 'candidate, ' + numbered : 'candidate', numbered, [3, 3]],
    down: [16, 'process', 'process', '✕ down', '✕', []],
    unsure: [12, 'mut', 'fg', '', '', [1, 4]],
  }[role] || [12, 'mut', 'fg', '', '', []];
  const box = [x, y - height / 2 * scale, Math.max(width, 2 * scale), height * scale];
  context.fillStyle = context.strokeStyle = colour(line);
  context.lineWidth = (role === 'down' ? 2 : 1) * scale;
  context.setLineDash(dash.map(length => length * scale));
  if (role === 'leader') context.fillRect(...box); else context.strokeRect(...box);
  context.setLineDash([]);
  context.fillStyle = colour(ink);
  fitted(context, words, x + 5 * scale, y, width - 8 * scale, short);
}

const stepped = (stroke, dash, width = 1.5) => ({
  stroke: () => colour(stroke), width, dash, points: { show: false }, paths: uPlot.paths.stepped({ align: 1 }),
});
// Repeats the last value, so that the line reaches the end of the run.
const steps = values => [...values, values.length ? values[values.length - 1] : null];
const stepTimes = () => [...run.buckets.start, run.duration];

function latencyPlot() {
  const [low, high] = run.latency;
  const powers = [];
  for (let power = low; power <= high * 1.001; power *= 10) powers.push(power);
  const words = value => value >= 1000 ? value / 1000 + ' s' : value + ' ms';
  plot('plot-latency', 260, [stepped('fg', []), stepped('fg', [5, 4], 1.3)],
    [stepTimes(), steps(run.buckets.p50), steps(run.buckets.p99)], {
      scale: { distr: 3, range: () => [low, high * 1.6] },
      pick: (at, y, slack) => nearest(row => Math.hypot((rows.start[row] - at) / slack, 4 * Math.log((rows.end[row] === null ? 1.25 * high : rows.took[row] || low) / y))),
      y: { splits: () => powers, values: () => powers.map(power => words(+power.toPrecision(3))) },
      draw: (self, context, box, scale) => {
        const first = firstFrom(rows.start, view[0]), last = firstFrom(rows.start, view[1]);
        const painted = new Set(), marks = COLOURS.map(() => new Path2D());
        for (let row = first; row < last; row++) {
          const kind = rows.outcome[row], mark = marks[kind], x = self.valToPos(rows.start[row], 'x', true);
          const y = rows.end[row] === null ? box.top + 9 * scale
            : self.valToPos(Math.max(low, rows.took[row]), 'y', true);
          if (!isFirstAt(painted, x / 2, y / 2, kind)) continue;
          if (kind === 0) mark.rect(x - 1.4 * scale, y - 1.4 * scale, 2.8 * scale, 2.8 * scale);
          else if (kind === 3) {
            mark.moveTo(x + 2.4 * scale, y); mark.arc(x, y, 2.4 * scale, 0, 2 * Math.PI);
          } else if (kind === 1) {
            mark.moveTo(x - 3 * scale, y - 3 * scale); mark.lineTo(x + 3 * scale, y + 3 * scale);
            mark.moveTo(x + 3 * scale, y - 3 * scale); mark.lineTo(x - 3 * scale, y + 3 * scale);
          } else {
            mark.moveTo(x, y - 4 * scale); mark.lineTo(x + 3.6 * scale, y + 3 * scale);
            mark.lineTo(x - 3.6 * scale, y + 3 * scale); mark.closePath();
          }
        }
        context.fillStyle = faint('ok', 0.55);
        context.fill(marks[0]);
        context.strokeStyle = colour('ok');
        context.lineWidth = scale;
        context.stroke(marks[3]);
        context.strokeStyle = colour('fail');
        context.lineWidth = 1.4 * scale;
        context.stroke(marks[1]);
        context.fillStyle = colour('info');
        context.fill(marks[2]);
      },
    });
}

function ratePlot() {
  const most = Math.max(1, ...run.buckets.rates.flat());
  plot('plot-rate', 150, [stepped('ok', [], 2), stepped('fail', [6, 3], 2), stepped('info', [2, 3], 2)],
    [stepTimes(), ...run.buckets.rates.map(steps)], { scale: { range: () => [0, most * 1.1] } });
}

// Each node has a strip for the calls that it has served, and below it one for the others.
function calledPlot() {
  const nodeOf = row => events.node[rows.event[row]];
  const nodes = [...new Set(rows.event.map(event => events.node[event]))].filter(Boolean).sort(new Intl.Collator('en', { numeric: true }).compare);
  const place = new Map(nodes.map((node, row) => [node, row])), pitch = Math.min(26, 560 / nodes.length);
  const endOf = row => rows.end[row] ?? rows.start[row];
  plot('plot-called', nodes.length * pitch + 48, silent, nothing(), {
    scale: { dir: -1, range: () => [-0.6, nodes.length - 0.4] },
    y: rowAxis(nodes.map((node, row) => row % Math.ceil(12 / pitch) ? '' : node)),
    pick: (at, y, slack) => nearest(row => nodeOf(row) === nodes[Math.round(y)] ? Math.abs(endOf(row) - at) / slack : 1),
    draw: (self, context, box, scale) => {
      const painted = new Set(), high = 0.38 * pitch * scale;
      rows.outcome.forEach((kind, row) => place.has(nodeOf(row)) && lane(self, endOf(row), endOf(row), place.get(nodeOf(row)), (x, _, y) => {
        if (!isFirstAt(painted, x, y, kind)) return;
        context.fillStyle = colour(COLOURS[kind]);
        context.fillRect(x - scale, COLOURS[kind] === 'ok' ? y - high : y, 2 * scale, high);
      }));
    },
  });
}

function processesPlot() {
  const laneOf = process => process >= FIRST_FINAL ? FIRST_FINAL : run.lanes ? process % run.lanes : process;
  const lanes = [...new Set(rows.process.map(laneOf))].sort((one, other) => one - other);
  const place = new Map(lanes.map((process, row) => [process, row]));
  const pitch = Math.max(5, Math.min(20, 560 / Math.max(1, lanes.length)));
  const nameOf = process => process === FIRST_FINAL ? 'final client' : run.lanes ? `${process}, ${process + run.lanes}, …` : 'process ' + process;
  const names = lanes.map((process, row) => row % Math.ceil(12 / pitch) ? '' : nameOf(process));
  // An operation without an end is drawn until the next call of its client.
  const until = new Array(rows.start.length), next = new Map();
  for (let row = rows.start.length - 1; row >= 0; row--) {
    const where = laneOf(rows.process[row]);
    until[row] = rows.end[row] ?? next.get(where) ?? run.duration;
    next.set(where, rows.start[row]);
  }
  const longest = rows.start.reduce((most, at, row) => Math.max(most, until[row] - at), 0);
  plot('plot-processes', lanes.length * pitch + 48, silent, nothing(), {
    scale: { dir: -1, range: () => [-0.7, lanes.length - 0.3] },
    y: rowAxis(names),
    pick: (at, y, slack) => nearest(row => laneOf(rows.process[row]) === lanes[Math.round(y)] ? Math.max(rows.start[row] - at, at - until[row]) / slack : 1),
    draw: (self, context, box, scale) => {
      // For each row, where its last label ends. Operations of one row can overlap.
      const labelled = new Map();
      const painted = new Set(), high = pitch * 0.7 * scale, last = firstFrom(rows.start, view[1]);
      for (let row = firstFrom(rows.start, view[0] - longest); row < last; row++) {
        const kind = rows.outcome[row], event = rows.event[row], bad = events.tone[event] === 'bad', marked = bad || !events.kind[event];
        lane(self, rows.start[row], until[row], place.get(laneOf(rows.process[row])), (x, width, y) => {
          if (width <= 2 && !marked && !isFirstAt(painted, x, y, kind)) return;
          const top = kind === 1 ? y : y - high / 2, tall = kind === 1 ? high / 2 : high;
          context.setLineDash(kind === 2 ? [3 * scale, 2 * scale] : []);
          context.fillStyle = bad ? colour('badbg') : faint(COLOURS[kind], kind === 2 ? run.tint : run.mark);
          context.fillRect(x, top, width, tall);
          context.strokeStyle = colour(bad ? 'bad' : COLOURS[kind]);
          context.lineWidth = (marked ? 2.5 : 0.8) * scale;
          if (width > 2 * scale || bad || COLOURS[kind] !== 'ok') context.strokeRect(x, top, width, tall);
          if (pitch >= 12 && width > 44 * scale && kind !== 1 && !(labelled.get(y) > x)) {
            const node = events.node[event], words = textOf(event).slice(0, 200).replace(/(process \d+|final client): /, () => node && node + ': ');
            context.fillStyle = colour('fg');
            fitted(context, words, x + 4 * scale, y, width - 6 * scale);
            labelled.set(y, x + Math.min(width, context.measureText(words).width + 8 * scale));
          }
        });
      }
    },
  });
}

// The data has only the nodes whose clock was wrong.
function clocksPlot() {
  const nodes = Object.keys(run.clocks);
  const samples = nodes.map(node => [0, 1].map(column => run.clocks[node].map(sample => sample[column])));
  const all = samples.flatMap(([, offsets]) => offsets);
  const low = Math.min(0, ...all), high = Math.max(0, ...all), room = Math.max(0.01, (high - low) * 0.15);
  const furthest = nodes.map(node => run.clocks[node].reduce((most, one) => Math.abs(one[1]) > Math.abs(most[1]) ? one : most));
  plot('plot-clocks', 140, nodes.map(() => ({ ...stepped('clock', [], 2), spanGaps: true })), uPlot.join(samples), {
    scale: { range: () => [low - room, high + room] },
    y: { values: (_, at) => at.map(value => (value > 0 ? '+' : '') + +value.toFixed(3) + ' s') },
    draw: (self, context, box, scale) => {
      context.fillStyle = colour('fg');
      furthest.forEach(([at, off], number) => {
        if (at < view[0] || at > view[1]) return;
        const y = self.valToPos(off, 'y', true) + (off > 0 ? 9 : -9) * scale;
        context.fillText(nodes[number] + ' ' + (off > 0 ? '+' : '') + +off.toFixed(3) + ' s', self.valToPos(at, 'x', true) + 4 * scale, y);
      });
    },
  });
}

function drawPlots() {
  page.classList.add('plotted');
  if (element('plot-probability')) probabilityPlot();
  if (element('plot-copies')) copiesPlot();
  if (element('plot-nodes')) nodesPlot();
  if (run.timed) {
    latencyPlot();
    ratePlot();
  }
  if (element('plot-called')) calledPlot();
  processesPlot();
  if (element('plot-clocks')) clocksPlot();
  setView(0, run.duration);
}
const redraw = () => { forgetColours(); for (const made of plots) made.redraw(false, true); };
const resize = () => { for (const made of plots) made.setSize({ width: plotWidth(), height: made.height }); };
