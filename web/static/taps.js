// A finger gives no warning before it lands, so a link can move away just before a tap and leave
// another row's link in its place. Such a tap is ignored, and the page keeps still for the next one.

const reactionMillis = 1000; // from aiming at a link to touching it
const stillMillis = 3000; // after the finger has lifted

/** @type {WeakMap<Element, number>} when each link last moved or appeared */
const movedAt = new WeakMap();

let isTouchPointer = false;
let touchedAt = -Infinity;
let liftedAt = -Infinity; // Infinity while a finger is down

export function guardTaps() {
	const main = document.getElementById("main");
	for (const type of ["pointerdown", "pointermove"]) {
		document.addEventListener(type, (event) => (isTouchPointer = event.pointerType === "touch"));
	}
	main.addEventListener("touchstart", handleTouchStart, { passive: true });
	for (const type of ["touchend", "touchcancel"]) {
		main.addEventListener(type, () => (liftedAt = performance.now()));
	}
	main.addEventListener("click", handleClick);
}

/** @param {TouchEvent} event */
function handleTouchStart(event) {
	touchedAt = event.timeStamp;
	liftedAt = Infinity;
}

/** @param {MouseEvent} event */
function handleClick(event) {
	const isTap = isTouchPointer && event.detail > 0;
	const link = event.target.closest("a");
	if (!isTap || !movedAt.has(link) || movedAt.get(link) < touchedAt - reactionMillis) return;
	event.preventDefault();
	const note = document.getElementById("tap-again");
	note.hidden = false;
	setTimeout(() => (note.hidden = true), stillMillis);
}

/** @returns {boolean} whether the pointer that was used last is a finger */
export function usesTouch() {
	return isTouchPointer;
}

/** @returns {boolean} whether the page must keep still for a finger */
export function isTouched() {
	return performance.now() < liftedAt + stillMillis;
}

/**
 * Runs change, and records the links that it adds or moves.
 *
 * @param {() => void} change
 */
export function recordMoves(change) {
	const before = linkBoxes();
	change();
	const after = linkBoxes();
	const now = performance.now();
	for (const [link, box] of after) {
		if (!before.has(link) || !coversCenter(box, before.get(link))) movedAt.set(link, now);
	}
}

/** @returns {Map<Element, DOMRect>} */
function linkBoxes() {
	return new Map([...document.querySelectorAll("main a")].map((link) => [link, link.getBoundingClientRect()]));
}

/**
 * @param {DOMRect} box
 * @param {DOMRect} other
 * @returns {boolean}
 */
function coversCenter(box, other) {
	const x = other.left + other.width / 2;
	const y = other.top + other.height / 2;
	return box.left <= x && x <= box.right && box.top <= y && y <= box.bottom;
}
