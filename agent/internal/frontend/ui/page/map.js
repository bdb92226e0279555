// A map of the members: distances are round-trip times.

import {el, fill, link, List, svg} from './dom.js';
import {compare, countBy, distance, milliseconds, plural, statusOf, tone} from './model.js';
import {drawLabels} from './labels.js';
import {refreshCoordinates, state} from './state.js';

const width = 1000, height = 680, margin = 30;
const smallest = 2; // milliseconds across the map at least, so that noise in a fast network stays small
const colours = 8;  // further values of a tag are grey
const batch = 200;  // dots in a frame: 1,000 take up to 50 ms
const named = 24;   // members; in a larger cluster, only this agent, failed members and groups have labels
const narrow = matchMedia('(max-width: 900px)'); // the picture is then smaller, so its letters are larger

export function map(params) {
  const nameOf = event => event.target.dataset.name;
  const picture = svg('svg', {
    role: 'img', 'aria-label': 'Map of members by round-trip time', // the lists beside it are for the keyboard
    onclick: event => { if (nameOf(event)) location.hash = link('members', nameOf(event)); },
    onpointerover: event => { if (nameOf(event)) event.target.replaceChildren(svg('title', null, nameOf(event))); },
  });
  const select = el('select', {id: 'colour', onchange() {
    history.replaceState(null, '', link('map') + (select.value && '?' + new URLSearchParams({tag: select.value})));
    tag = select.value;
    update();
  }});
  const hint = el('p.hint', {role: 'status'}), legend = new List({key: g => g.value, row: legendRow, size: 20});
  const far = new List({key: m => m.name, row: farRow, size: 10});
  let tag = params.get('tag') ?? '', placed;
  const paint = painter(picture), names = svg('g');
  picture.append(names);

  const update = () => {
    refreshCoordinates();
    const members = [...state.members.values()].filter(m => m.status !== 'left' && state.coordinates.has(m.name));
    fill(select, ['', ...new Set([...tagKeys(members), tag].filter(Boolean))], keys => keys.map(key =>
      el('option', {value: key, selected: key === tag}, key ? `tag ${key}` : 'status')));
    const stamp = members.map(m => m.name).join('\n');
    if (placed?.coordinates !== state.coordinates || placed.stamp !== stamp) {
      placed = {coordinates: state.coordinates, stamp, circles: arrange(picture, members)};
      setTimeout(update); // the dots follow in another task, so that neither blocks the page
      return;
    }
    const own = state.coordinates.get(state.node);
    const rtt = m => m.name === state.node ? 0 : distance(own, state.coordinates.get(m.name));
    const value = m => tag ? m.tags?.[tag] ?? '(none)' : statusOf(m);
    const groups = Object.entries(countBy(members, value)).sort(([a, n], [b, k]) => k - n || compare(a, b));
    const colour = new Map(groups.map(([name], i) => [name, tag ? (i < colours ? 'c' + i : 'off') : tone(name)]));
    paint(new Map(members.map((m, i) => {
      const look = colour.get(value(m)) + (m.status === 'failed' ? ' failed' : '') + (m.name === state.node ? ' self' : '');
      return [m.name, {circle: placed.circles[i], look}];
    })));
    const times = Map.groupBy(members, value);
    const dots = members.map((m, i) => ({member: m, group: value(m), at: placed.circles[i]}));
    fill(names, [labels(dots, tag ? colour : new Map()), narrow.matches], ([list, small]) =>
      drawLabels(list, placed.circles, picture.viewBox.baseVal, small ? 30 : 19));
    const query = name => !tag ? name : name === '(none)' ? '' : `${tag}=${name}`;
    legend.update(groups.map(([name, n]) => ({
      value: name, n, colour: colour.get(name), query: query(name), rtt: milliseconds(median(times.get(name).map(rtt))),
    })));
    far.update(members.map(m => ({name: m.name, colour: colour.get(value(m)), ms: rtt(m)}))
      .sort((a, b) => b.ms - a.ms).slice(0, 10));
    const missing = [...state.members.values()].filter(m => m.status !== 'left').length - members.length;
    const text = members.length < 2 ? 'The agents have not measured their distances yet.'
      : 'Distances are round-trip times.' +
        (missing ? ` ${plural(missing, 'member has', 'members have')} not been measured yet.` : '');
    if (hint.textContent !== text) hint.textContent = text;
  };

  return {title: 'Map', update, node: el('section', null, el('h1', null, 'Map'),
    el('div.toolbar', null, el('label', {for: 'colour'}, 'Colour by'), select, hint),
    el('div.columns', null, el('div.map.card', null, picture), el('div', null,
      el('section.card', null, el('h2', null, 'Median round trip'), legend.node),
      el('section.card', null, el('h2', null, 'Farthest members'), far.node))))};
}

/**
 * Returns the labels of the map, the most important first.
 * @param {{member: {name: string, status: string}, group: string, at: import('./labels.js').Circle}[]} dots
 * @param {Map<string, string>} groups the colours of the values of a tag
 * @returns {import('./labels.js').Label[]}
 */
function labels(dots, groups) {
  /** @type {(dot: typeof dots[number]) => import('./labels.js').Label} */
  const name = ({member: m, at}) =>
    ({text: m.name === state.node ? `${m.name} (this agent)` : m.name, at, look: m.status === 'failed' ? 'bad' : 'plain'});
  const first = dots.filter(d => d.member.name === state.node).concat(dots.filter(d => d.member.status === 'failed'));
  if (dots.length <= named) return [...new Set([...first, ...dots])].map(name);
  const centres = [...groups].slice(0, colours).flatMap(([text, look]) => {
    const own = dots.filter(d => d.group === text).map(d => d.at);
    const x = median(own.map(at => at.cx)), y = median(own.map(at => at.cy));
    /** @type {(at: import('./labels.js').Circle) => number} */
    const away = at => Math.hypot(at.cx - x, at.cy - y);
    return [{text, look: look + '.group', at: own.reduce((a, b) => away(b) < away(a) ? b : a)}];
  });
  return centres.concat(first.slice(0, named / 2).map(name));
}

const legendRow = g => el('li', null, el('a.row.legend', {href: link('members') + '?' + new URLSearchParams({q: g.query})},
  el('span.swatch.' + g.colour), el('span.name', null, g.value), el('span', null, g.n),
  el('span.number', null, g.rtt)));

const farRow = m => el('li', null, el('a.row.legend', {href: link('members', m.name)},
  el('span.swatch.' + m.colour), el('span.name', null, m.name), el('span'),
  el('span.number', null, milliseconds(m.ms))));

const median = list => list.sort((a, b) => a - b)[Math.floor(list.length / 2)];

/** Returns the tags that divide the members into groups. */
function tagKeys(members) {
  const values = new Map();
  for (const m of members) {
    for (const [key, value] of Object.entries(m.tags ?? {})) values.set(key, (values.get(key) ?? new Set()).add(value));
  }
  const most = Math.max(colours, members.length / 4);
  return [...values].filter(([, set]) => set.size > 1 && set.size <= most).map(([key]) => key).sort(compare);
}

/** Returns a function that shows dots by name. It changes only those that differ, a batch in each frame. */
function painter(picture) {
  const dots = new Map();
  let frame;
  const step = wanted => {
    for (const [name, {node}] of dots) {
      if (wanted.has(name)) continue;
      node.remove();
      dots.delete(name);
    }
    let changed = 0;
    for (const [name, {circle, look}] of wanted) {
      const old = dots.get(name);
      if (old?.circle === circle && old.look === look) continue;
      if (++changed > batch) return paint(wanted);
      const node = svg('circle', {...circle, class: look, 'data-name': name});
      if (old) old.node.replaceWith(node);
      else picture.append(node);
      dots.set(name, {circle, look, node});
    }
  };
  const paint = wanted => {
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(() => step(wanted));
  };
  return paint;
}

/** Sets the scale of the picture, and returns the attributes of a circle for each member. */
function arrange(picture, members) {
  const points = project(members.map(m => state.coordinates.get(m.name).Vec));
  const range = axis => {
    const all = points.map(p => p[axis]);
    return [all.reduce((a, b) => Math.min(a, b), Infinity), all.reduce((a, b) => Math.max(a, b), -Infinity)];
  };
  const [[left, right], [top, bottom]] = [range(0), range(1)];
  const fit = (room, size) => (room - 2 * margin) / Math.max(size, smallest / 1000);
  const scale = Math.min(fit(width, right - left), fit(height, bottom - top));
  const radius = members.length <= 150 ? 8 : members.length <= 1500 ? 4 : 2.5;
  const free = places(2 * radius + 2, members.length);
  const box = [0, 0, width, height]; // grows if the dots need more space
  const circles = points.map(point => {
    const [x, y] = free(
      width / 2 + (point[0] - (left + right) / 2) * scale,
      height / 2 + (point[1] - (top + bottom) / 2) * scale);
    const edge = radius + margin;
    box[0] = Math.min(box[0], x - edge);
    box[1] = Math.min(box[1], y - edge);
    box[2] = Math.max(box[2], x + edge);
    box[3] = Math.max(box[3], y + edge);
    return {cx: x, cy: y, r: radius};
  });
  picture.setAttribute('viewBox', [box[0], box[1], box[2] - box[0], box[3] - box[1]].join(' '));
  picture.querySelector('.ruler')?.remove();
  picture.prepend(ruler(scale, box[0] + margin, box[3] - margin / 2));
  return circles;
}

/** Draws a line with its length in milliseconds: a round number. */
function ruler(scale, x, y) {
  const most = 200 / scale * 1000, power = 10 ** Math.floor(Math.log10(most));
  const ms = [5, 2, 1].map(n => n * power).find(n => n <= most);
  const end = x + ms / 1000 * scale;
  return svg('g.ruler', null, svg('path', {d: `M${x} ${y - 5}v5H${end}v-5`}),
    svg('text', {x: end + 8, y}, `${+ms.toPrecision(1)} ms`));
}

/**
 * Projects points onto the two directions in which they differ most (principal components), so that
 * large distances stay visible.
 */
function project(points) {
  const size = points[0]?.length ?? 0;
  const mean = Array.from({length: size}, (_, i) => points.reduce((sum, p) => sum + p[i], 0) / points.length);
  const centred = points.map(p => p.map((x, i) => x - mean[i]));
  const dot = (a, b) => a.reduce((sum, x, i) => sum + x * b[i], 0);
  const matrix = mean.map((_, i) => mean.map((_, j) => centred.reduce((sum, p) => sum + p[i] * p[j], 0)));
  const axes = [];
  for (let n = 0; n < 2; n++) {
    let axis = mean.map((_, i) => 1 / (i + 1 + n)); // always the same start, so that the map does not flip
    for (let round = 0; round < 60; round++) {
      let next = matrix.map(row => dot(row, axis));
      for (const other of axes) {
        const part = dot(next, other);
        next = next.map((x, i) => x - part * other[i]);
      }
      const length = Math.hypot(...next);
      if (length === 0) break;
      axis = next.map(x => x / length);
    }
    axes.push(axis);
  }
  return centred.map(p => axes.map(axis => dot(p, axis)));
}

/** Returns a function that finds the nearest free place of a grid, so that no dot hides another. */
function places(cell, count) {
  const taken = new Set(), next = new Map();
  const spiral = []; // places of the grid by their distance from the centre
  const reach = Math.ceil(Math.sqrt(count / Math.PI));
  for (let x = -reach; x <= reach; x++) for (let y = -reach; y <= reach; y++) spiral.push([x, y, x * x + y * y]);
  spiral.sort((a, b) => a[2] - b[2]);
  const id = (column, line) => column * 4096 + line;
  return (x, y) => {
    const column = Math.round(x / cell), line = Math.round(y / cell), start = id(column, line);
    for (let i = next.get(start) ?? 0; i < spiral.length; i++) {
      const place = [column + spiral[i][0], line + spiral[i][1]];
      if (taken.has(id(place[0], place[1]))) continue;
      taken.add(id(place[0], place[1]));
      next.set(start, i + 1);
      return [place[0] * cell, place[1] * cell];
    }
    return [x, y];
  };
}
