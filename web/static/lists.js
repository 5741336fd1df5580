// Applies a refresh to the page. While the reader is in one of its lists (data-list), all of them
// keep their rows, and any other change that would move that list waits too.
import { morph } from "./morph.js";
import { patchRows } from "./rows.js";
import { isTouched, usesTouch } from "./taps.js";

/** The parts of a page that never wait, because they warn that the rest may be wrong. */
const warnings = "#health, #stale";

/** @param {Document} page the page as it is now; it is modified */
export function update(page) {
	const anchor = allLists(document).find(isInUse);
	let isBehind = false;
	for (const part of document.querySelectorAll("[data-live=on]")) {
		const fresh = page.getElementById(part.id);
		if (!fresh || (isTouched() && !part.matches(warnings))) continue;
		if (anchor && !part.matches(warnings)) {
			isBehind = updateAround(anchor, part, fresh) || isBehind;
		} else {
			for (const row of part.querySelectorAll("tr.gone")) row.classList.remove("gone");
			morph(part, fresh);
		}
	}
	document.getElementById("list-held")?.toggleAttribute("hidden", !isBehind);
}

/**
 * @param {ParentNode} root
 * @returns {HTMLElement[]}
 */
function allLists(root) {
	return [...root.querySelectorAll("[data-list]")];
}

/**
 * The focus moves with its row, so it holds only the long lists (data-focus-holds), where that row
 * could leave the screen. After a tap, :hover stays on although no pointer is there.
 *
 * @param {HTMLElement} list
 * @returns {boolean}
 */
function isInUse(list) {
	const selection = getSelection();
	const isPointedAt = !usesTouch() && list.matches(":hover");
	const hasFocus = "focusHolds" in list.dataset && list.contains(document.activeElement);
	const isSelected = !selection.isCollapsed && selection.containsNode(list, true);
	return list.querySelector("tbody tr, li, figure") !== null && (isPointedAt || hasFocus || isSelected);
}

/**
 * Updates part as far as that leaves anchor where it is.
 *
 * @param {HTMLElement} anchor
 * @param {Element} part
 * @param {Element} fresh
 * @returns {boolean} whether a change was held back
 */
function updateAround(anchor, part, fresh) {
	const pairs = allLists(part).map((list) => [list, fresh.querySelector(`[data-list="${list.dataset.list}"]`)]);
	const isBehind = pairs.map(([list, wanted]) => updateInPlace(list, wanted)).includes(true);
	if (pairs.some(([, wanted]) => !wanted)) return true;
	for (const [list, wanted] of pairs) wanted.replaceWith(list.cloneNode(true));

	const before = part.cloneNode(true);
	const top = anchor.getBoundingClientRect().top;
	morph(part, fresh);
	if (Math.abs(anchor.getBoundingClientRect().top - top) < 1) return isBehind;
	morph(part, before);
	return true;
}

/**
 * @param {HTMLElement} list
 * @param {Element | null} wanted null if the list has disappeared
 * @returns {boolean} whether list still differs from wanted
 */
function updateInPlace(list, wanted) {
	const table = list.querySelector("table");
	if (!table) return list.textContent !== wanted?.textContent;
	fixColumnWidths(table);
	return patchRows(table.tBodies[0], wanted?.querySelector("tbody"));
}

/**
 * The next full update removes these styles.
 *
 * @param {HTMLTableElement} table
 */
function fixColumnWidths(table) {
	if (table.style.tableLayout) return;
	const widths = [...table.tHead.rows[0].cells].map((cell) => [cell, cell.getBoundingClientRect().width]);
	for (const [cell, width] of widths) cell.style.width = `${width}px`;
	table.style.tableLayout = "fixed";
}
