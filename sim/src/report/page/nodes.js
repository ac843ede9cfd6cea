// The lanes of the nodes that run programs: their faults and their notes.

const NOTE_ROWS = 3; // notes that are close to each other use further rows
const NOTE_WIDTH_MAX = 420;

const nodeText = (record) => records.text[record].replace(/^node \S+ (notes )?/, "");

function paintNodes(pen) {
  pen.textAlign = "left";
  for (const lane of lanes.filter((some) => some.sort === "node")) {
    if (view.shown.faults) for (const fault of lane.node.faults) paintNodeFault(pen, lane, fault);
    paintNotes(pen, lane);
  }
  pen.globalAlpha = 1;
}

function paintNodeFault(pen, lane, [sort, begin, end]) {
  if (timeOf[begin] > view.to || orEnd(end) < view.from) return;
  const [x0, y] = [xOf(timeOf[begin]), laneTop(lane)];
  const x1 = Math.max(xOf(orEnd(end)), x0 + 2);
  const both = end === null ? [begin] : [begin, end];
  pen.globalAlpha = strength(...both);
  paintBand(pen, { sort }, x0, y, x1, lane.height);
  const from = Math.max(x0, GUTTER) + 4;
  pen.fillStyle = colours[sort];
  if (x1 - from > 44) pen.fillText(clipped(pen, nodeText(begin), x1 - from - 6), from, y + 9);
  hit(x0 - 2, y, x1 + 2, y + 14, both, `${lane.label}, ${duration(orEnd(end) - timeOf[begin])}`);
  drawn += 1;
}

// Each note has a tick. Its text is shown if one of the rows has room.
function paintNotes(pen, lane) {
  const rowHeight = (lane.height - 16) / NOTE_ROWS;
  const free = new Array(NOTE_ROWS).fill(-Infinity);
  let lastTick = -Infinity;
  for (const record of lane.node.marks) {
    if (timeOf[record] < view.from || timeOf[record] > view.to) continue;
    const x = xOf(timeOf[record]);
    const row = free.findIndex((from) => from <= x);
    if (row < 0 && x - lastTick < 1.5) continue;
    lastTick = x;
    const y = row < 0 ? laneTop(lane) + lane.height - 2 : laneTop(lane) + 14 + (row + 0.5) * rowHeight;
    pen.globalAlpha = strength(record);
    pen.fillStyle = violating.has(record) ? colours.violation : colours.text;
    const half = row < 0 ? 2 : 5;
    pen.fillRect(x - 0.75, y - half, 1.5, 2 * half);
    if (row >= 0) {
      const text = clipped(pen, nodeText(record), NOTE_WIDTH_MAX);
      const width = pen.measureText(text).width + 4;
      const isLeft = x + width > view.width && x - width >= Math.max(free[row], GUTTER);
      pen.fillText(text, isLeft ? x - width : x + 4, y);
      free[row] = x + (isLeft ? 0 : width) + 8;
    }
    hit(x - 3, y - half, x + 3, y + half, [record], lane.label);
    drawn += 1;
  }
}
