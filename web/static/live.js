// live keeps the open page up to date: when the node says that something has
// changed, the page is asked for again and what differs is put into place.
import { feed } from "./feed.js";
import { update } from "./lists.js";
import { guardTaps, recordMoves } from "./taps.js";

const atLeast = 1000; // from one refresh to the next
const restFor = 4; // times what the last one took: a node with a million keys has other things to do
const maxQuietSeconds = 4; // without a response or a push, before the node is asked
const staleAfterSeconds = 7; // without a response to a request
const requestTimeout = 120000;

const pill = document.getElementById("pill");
const label = document.getElementById("pill-text");
const pauseButton = document.getElementById("pause");
const cheapPage = new URL("../ui/help", import.meta.url);
const ownPath = document.querySelector(".theme [name=back]")?.value;
const source = pill ? location.href : `${cheapPage}?for=${encodeURIComponent(ownPath)}`; // a page without live updates needs only the banners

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
let quietSeconds = 0; // since a response or a push
let stalled = false; // nothing came for a while during the current request
let lastDuration = 0;
let probing = false;
let silent = false; // a probe has failed, and nothing has come since
let request = null; // aborts the request for the page

export function follow() {
	if (!document.getElementById("health")) return;
	document.addEventListener("visibilitychange", () => document.hidden || refreshSoon());
	setInterval(tick, 1000);
	if (!pill) return;
	guardTaps();
	pauseButton.hidden = false;
	pauseButton.addEventListener("click", togglePause);
	const notified = () => {
		if (connected) quietSeconds = 0;
		refreshSoon();
	};
	feed(notified, (state) => {
		connected = state === "live";
		show();
	});
	show();
}

// tick notices a silent node, whose connections stay open.
function tick() {
	seconds++;
	quietSeconds++;
	if (busy && seconds >= staleAfterSeconds) answers = false;
	if (busy && quietSeconds > maxQuietSeconds + 1) stalled = true;
	if (silent || ((busy || timer) && quietSeconds >= maxQuietSeconds)) probe();
	if (!busy && seconds >= maxQuietSeconds) refreshSoon();
	show();
}

// probe tells a silent node from a slow one, during a request for the page or the rest after it.
async function probe() {
	if (probing || paused || document.hidden) return;
	probing = true;
	if (await ask(cheapPage, AbortSignal.timeout(1000 * staleAfterSeconds))) heard();
	else silent = true;
	probing = false;
	show();
}

// heard notes a sign of life. After a silence it starts over: the request in flight may have lost its
// connection, and the time that it took says nothing about the cost of the page.
function heard() {
	quietSeconds = 0;
	if (!silent) return;
	silent = answers = false;
	request?.abort();
	clearTimeout(timer);
	timer = 0;
	startedAt = -Infinity;
	refreshSoon();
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
	const period = Math.max(atLeast, restFor * took);
	timer = setTimeout(refresh, Math.max(0, startedAt + period - performance.now()));
}

async function refresh() {
	timer = 0;
	if (paused) return;
	busy = true;
	connected ??= false;
	seconds = 0;
	const began = (startedAt = performance.now());
	request = new AbortController();
	const timeout = setTimeout(() => request.abort(), requestTimeout);
	const page = await ask(source, request.signal);
	clearTimeout(timeout);
	const duration = performance.now() - began;
	took = stalled || !page ? Math.min(duration, lastDuration) : duration; // a single stall or failure earns the node no rest
	lastDuration = duration;
	stalled = false;
	seconds = 0;
	if (page) {
		quietSeconds = 0;
		silent = false;
	}
	answers = page !== null;
	if (page && !paused) {
		recordMoves(() => update(page));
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
async function ask(url, signal) {
	try {
		const answer = await fetch(url, { headers: { Accept: "text/html" }, signal });
		if (answer.status === 401) location.replace(location.pathname + location.search); // signed out, perhaps in another tab: the form leads back here
		if (!answer.ok) return null;
		const page = new DOMParser().parseFromString(await answer.text(), "text/html");
		return page.getElementById("health") ? page : null; // a proxy may respond with a page of its own
	} catch {
		return null; // the pill tells how old the page is
	}
}

function show() {
	const stale = silent || !answers;
	document.getElementById("stale").toggleAttribute("hidden", !stale);
	if (!pill) return;
	if (connected === null && !paused) return; // the page says when it was made
	const age = Math.round((Date.now() - freshAt) / 1000);
	let state = "live";
	let words = age > maxQuietSeconds + 1 ? `live · ${age} s old` : "live";
	if (paused) {
		state = "paused";
		words = `paused · ${age} s old`;
	} else if (stale) {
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
