// live keeps the open page up to date: when the node says that something has
// changed, the page is asked for again and what differs is put into place.
import { feed } from "./feed.js";
import { morph } from "./morph.js";
import { offer, patchRows, withdraw } from "./rows.js";

const atLeast = 1000; // from one refresh to the next
const restFor = 4; // times what the last one took: a node with a million keys has other things to do
const maxRestSeconds = 4; // from a response to the next request, even if nothing is pushed
const staleAfterSeconds = 7; // without a response to a request
const requestTimeout = 15000;

const pill = document.getElementById("pill");
const label = document.getElementById("pill-text");
const pauseButton = document.getElementById("pause");
const source = pill ? location.href : new URL("../ui/help", import.meta.url); // a page without live updates needs only the health line

let paused = false;
let connected = null; // null: not yet known
let answers = true; // the last time that the page was asked for
let freshAt = Date.now();
let startedAt = -Infinity;
let took = 0;
let busy = false;
let again = false;
let timer = 0;
let seconds = 0; // since a request began or ended; counted, so that the time for which a tab is suspended is left out

export function follow() {
	if (!document.getElementById("health")) return;
	document.addEventListener("visibilitychange", () => document.hidden || refreshSoon());
	setInterval(tick, 1000);
	if (!pill) return;
	pauseButton.hidden = false;
	pauseButton.addEventListener("click", togglePause);
	feed(refreshSoon, (state) => {
		connected = state === "live";
		show();
	});
	show();
}

// tick notices a silent node, whose connections stay open.
function tick() {
	seconds++;
	if (busy && seconds >= staleAfterSeconds) answers = false;
	if (!busy && seconds >= maxRestSeconds) refreshSoon();
	show();
}

export function togglePause() {
	if (!pill) return;
	paused = !paused;
	pauseButton.textContent = paused ? "Resume" : "Pause";
	pauseButton.setAttribute("aria-pressed", String(paused));
	show();
	if (!paused) refreshSoon();
}

// refreshSoon coalesces: however much is pushed, a page is asked for once a
// second, and never while it is not looked at.
function refreshSoon() {
	if (paused || document.hidden || timer) return;
	if (busy) {
		again = true;
		return;
	}
	const period = Math.max(atLeast, Math.min(restFor * took, took + 1000 * maxRestSeconds));
	timer = setTimeout(refresh, Math.max(0, startedAt + period - performance.now()));
}

async function refresh() {
	timer = 0;
	if (paused) return;
	busy = true;
	connected ??= false;
	seconds = 0;
	startedAt = performance.now();
	const page = await ask();
	took = performance.now() - startedAt;
	seconds = 0;
	answers = page !== null;
	if (page && !paused) {
		apply(page);
		freshAt = Date.now();
	}
	busy = false;
	show();
	if (again) {
		again = false;
		refreshSoon();
	}
}

// ask returns the page as it is now, null if it can't be had.
async function ask() {
	try {
		const answer = await fetch(source, { headers: { Accept: "text/html" }, signal: AbortSignal.timeout(requestTimeout) });
		if (answer.status === 401) location.replace(location.pathname + location.search); // signed out, perhaps in another tab: the form leads back here
		if (!answer.ok) return null;
		const page = new DOMParser().parseFromString(await answer.text(), "text/html");
		return page.getElementById("health") ? page : null; // a proxy may respond with a page of its own
	} catch {
		return null; // the pill tells how old the page is
	}
}

function apply(page) {
	for (const part of document.querySelectorAll("[data-live=on]")) {
		const fresh = page.getElementById(part.id);
		if (fresh) applyPart(part, fresh);
	}
}

function applyPart(part, fresh) {
	const table = part.querySelector("table[data-rows]");
	const wanted = fresh.querySelector("table[data-rows]");
	if (!table || !wanted || table.tBodies[0].rows.length === 0) {
		morph(part, fresh);
		return;
	}
	const shown = table.tBodies[0];
	const full = wanted.tBodies[0].cloneNode(true);
	if (!patchRows(shown, wanted.tBodies[0])) {
		withdraw();
	} else {
		offer(table, () => morph(shown, full));
	}
	wanted.tBodies[0].replaceWith(shown.cloneNode(true)); // the rows are done
	const note = document.querySelector(".moved");
	if (note) wanted.closest(".scroll").before(note.cloneNode(true));
	morph(part, fresh);
}

function show() {
	document.getElementById("stale")?.toggleAttribute("hidden", answers); // a form forwarded to an older node has none
	if (!pill) return;
	if (connected === null && !paused) return; // the page says when it was made
	const age = Math.round((Date.now() - freshAt) / 1000);
	let state = "live";
	let words = age > maxRestSeconds + 1 ? `live · ${age} s old` : "live";
	if (paused) {
		state = "paused";
		words = `paused · ${age} s old`;
	} else if (!answers) {
		state = "lost";
		words = `reconnecting · ${age} s old`;
	} else if (!connected) {
		state = "asking"; // something between cuts WebSockets: it goes on, only slower
		words = `no live feed · ${age} s old`;
	}
	const elsewhere = document.getElementById("elsewhere"); // the same page on other nodes
	if (elsewhere) elsewhere.hidden = state !== "lost";
	if (pill.dataset.state !== state) {
		pill.dataset.state = state;
		label.setAttribute("role", "status");
	} else {
		label.removeAttribute("role"); // a change of state is announced, each second is not
	}
	if (label.textContent !== words) label.textContent = words;
}
