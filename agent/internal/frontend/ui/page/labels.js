// The labels of the map. Each goes to the nearest free place, with a line unless that is beside its dot.

import {svg} from './dom.js';

/**
 * @typedef {{cx: number, cy: number, r: number}} Circle
 * @typedef {{text: string, at: Circle, look: string}} Label
 */

const cell = 6;      // of the grid that records which places are taken
const longest = 24;  // characters
const rings = 14;
const directions = [0, 8, 4, 12, 2, 6, 10, 14, 1, 3, 5, 7, 9, 11, 13, 15].map(n => n * Math.PI / 8); // beside the dot first

/**
 * Draws labels, the first ones in the best places. A label without a free place is left out.
 * @param {Label[]} labels
 * @param {Circle[]} circles all dots
 * @param {{x: number, y: number, width: number, height: number}} box of the picture
 * @param {number} size of the font
 * @returns {SVGElement[]}
 */
export function drawLabels(labels, circles, box, size) {
  /** @type {Set<number>} */
  const taken = new Set();
  /** @type {(x: number, y: number, width: number, height: number, test: (id: number) => unknown) => boolean} */
  const someCell = (x, y, width, height, test) => {
    for (let column = Math.floor(x / cell); column * cell < x + width; column++) {
      for (let line = Math.floor(y / cell); line * cell < y + height; line++) if (test(column * 4096 + line)) return true;
    }
    return false;
  };
  /** @type {(id: number) => boolean} */
  const take = id => !taken.add(id);
  for (const {cx, cy, r} of circles) someCell(cx - r, cy - r, 2 * r, 2 * r, take);

  return labels.flatMap(({text: whole, at, look}) => {
    const letters = [...whole], text = letters.length > longest ? letters.slice(0, longest - 1).join('') + '…' : whole;
    const width = 0.62 * size * Math.min(letters.length, longest), height = 1.1 * size;
    for (let i = 0; i < rings * directions.length; i++) {
      const ring = Math.floor(i / directions.length), angle = directions[i % directions.length];
      const reach = at.r + cell + ring * size, cos = Math.cos(angle), sin = Math.sin(angle);
      const end = {x: at.cx + reach * cos, y: at.cy + reach * sin};
      const side = Math.abs(cos) < 0.1 ? 0 : Math.sign(cos); // of the dot
      const x = end.x + (side - 1) * width / 2, y = end.y + (sin - 1) * height / 2;
      const inside = x >= box.x && y >= box.y && x + width <= box.x + box.width && y + height <= box.y + box.height;
      if (!inside || someCell(x, y, width, height, id => taken.has(id))) continue;
      someCell(x, y, width, height, take);
      return [svg('g.label.' + look, null,
        i > 1 && svg('line', {x1: at.cx, y1: at.cy, x2: end.x, y2: end.y}),
        svg('text', {x: end.x + 2 * side, y: y + 0.85 * size, 'font-size': size, 'text-anchor': ['end', 'middle', 'start'][side + 1]}, text))];
    }
    return [];
  });
}
