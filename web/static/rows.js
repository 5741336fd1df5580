// A list of rows must not jump while somebody reads it: rows that stand on the
// page change where they are, and one that should stand elsewhere, or is new,
// waits until the reader has left the list.
import { morph } from "./morph.js";

// patchRows brings the rows of a table up to date in their places, and says
// whether the list as it should be is another one.
export function patchRows(from, to) {
	const wanted = new Map();
	for (const row of to?.rows ?? []) wanted.set(row.dataset.id, row);
	const before = [...from.rows].map((row) => ({ row, copy: row.cloneNode(true), height: row.offsetHeight }));
	for (const row of from.rows) {
		const fresh = wanted.get(row.dataset.id);
		row.classList.toggle("gone", !fresh);
		const isSelected = !getSelection().isCollapsed && getSelection().containsNode(row, true);
		if (fresh?.cells.length === row.cells.length && !isSelected) morph(row, fresh);
	}
	const resized = before.filter(({ row, height }) => row.offsetHeight !== height);
	for (const { row, copy } of resized) morph(row, copy);
	return !to || resized.length > 0 || order(from) !== order(to);
}

function order(body) {
	return [...body.rows].map((row) => row.dataset.id).join("\n");
}
