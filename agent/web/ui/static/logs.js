// Shows the merged log of an app's instances. Only the lines in view are elements. After a lost connection, the
// page goes on after the last line of each instance. If the user chooses a time, the page begins in the servers'
// log history, and the servers do the searching.
"use strict";

const limit = 100000; // lines that are kept
const height = 18; // the height of a line, in px
const margin = 20; // lines above and below the view that are elements too
const context = 1000; // lines that are loaded before a linked line

const log = document.getElementById("log");
const list = log.firstElementChild;
const filters = document.getElementById("filters");
const search = document.getElementById("search");
const followButton = document.getElementById("follow");
const count = document.getElementById("count");
const details = document.getElementById("line");

let lines = []; // oldest first
let shown = []; // the lines that match the search
let after = {}; // by instance, the number of its last line
const lost = {}; // by instance, its last gap, which the server sends again after each lost connection
let dropped = 0;
let notice = "";
let following = !filters.elements.since.value; // With a time chosen, the page begins at the oldest lines instead.
let reading = false; // the servers are reading their log history
let searchLater = 0; // a timer: the servers search when the user has stopped typing
let selected = null; // the selected line
let anchor = null; // the line at the other end of the selection
let linked = null; // the line or time in the address, until that line has arrived
let elements = new Map(); // by line, its element
let drawing = false;
let drawLater = 0; // a timer: a busy log is drawn ten times a second
let placed = 0; // the position that drawNow has scrolled to
let reveal = false; // the selected line is to be scrolled into view

const [, id, seq] = /^#(\w+)-(\d+)$/.exec(location.hash) || [];
if (id) {
	linked = { id, seq: Number(seq) };
	after[id] = Math.max(0, linked.seq - context);
	const instance = filters.querySelector(`option[value="${id}"]`);
	const addressNamesInstance = new URLSearchParams(location.search).has("instance");
	if (instance && !addressNamesInstance) filters.elements.deployment.value = instance.dataset.deployment;
}
const from = Date.parse(new URLSearchParams(location.search).get("at"));
if (!linked && from) linked = { from };
choose();

const connection = new Connection({
	open: () => connection.send({ after }),
	message({ batches = [], notice: text, history: state }) {
		const fresh = batches.flatMap(newLines);
		if (fresh.length && !filters.elements.since.value) notice = "";
		if (text) notice = text;
		if (state) reading = state === "reading";
		if (fresh.length || text || state) add(fresh);
	},
});

function newLines({ id, gap, lines: sent = [] }) {
	const last = after[id] || 0;
	const fresh = sent.filter((line) => line.seq > last);
	for (const line of fresh) Object.assign(line, { id, text: plain(line.text) });
	if (fresh.length) after[id] = fresh.at(-1).seq;
	if (gap && (fresh.length || lost[id] !== gap)) {
		const neighbor = fresh.length ? fresh[0] : lines.findLast((line) => line.id === id);
		fresh.unshift({ id, time: neighbor?.time, source: "gap", text: gap });
	}
	if (gap) lost[id] = gap;
	return fresh;
}

function add(fresh) {
	for (const line of fresh) lines.push(line);
	const excess = lines.length - limit;
	if (excess > 0 && following) drop(excess);
	// A full page that is paused takes no more lines until the user continues, so that the text does not move.
	if (excess > 0 && !following) connection.close();
	for (const line of fresh) if (matches(line)) shown.push(line);
	const found = linked && fresh.find(reachesLink);
	if (found) {
		if (linked.from || found.seq === linked.seq) select(found);
		else notice = "The log line that this link points to is no longer kept.";
		linked = null;
	}
	if (drawLater) return;
	drawLater = setTimeout(() => {
		drawLater = 0;
		draw();
	}, 100);
}

// reachesLink reports whether a line is at or after the line or time in the address.
function reachesLink(line) {
	if (linked.from) return line.time >= linked.from;
	return line.id === linked.id && line.seq >= linked.seq;
}

function drop(excess) {
	const gone = new Set(lines.splice(0, excess));
	dropped += excess;
	const first = shown.findIndex((line) => !gone.has(line));
	shown.splice(0, first < 0 ? shown.length : first);
}

// matches reports whether the search shows a line.
function matches(line) {
	if (!search.value) return true;
	// In the log history a gap is always shown, because the lost lines might have matched.
	if (line.source === "gap" && filters.elements.since.value) return true;
	return line.text.toLowerCase().includes(search.value.toLowerCase());
}

function draw() {
	if (!drawing) requestAnimationFrame(drawNow);
	drawing = true;
}

function drawNow() {
	drawing = false;
	list.style.paddingTop = 0; // The old padding would keep the list from shrinking.
	list.style.height = shown.length * height + "px";
	if (following) log.scrollTop = shown.length * height;
	if (reveal) scrollToSelected();
	reveal = false;
	placed = log.scrollTop;
	const first = Math.max(0, Math.floor(log.scrollTop / height) - margin);
	const last = first + Math.ceil(log.clientHeight / height) + 2 * margin;
	const [from, to] = range();
	const view = new Map();
	shown.slice(first, last).forEach((line, i) => {
		const element = elements.get(line) || row(line);
		element.setAttribute("aria-selected", from <= first + i && first + i <= to);
		view.set(line, element);
	});
	for (const [line, element] of elements) if (!view.has(line)) element.remove();
	// Elements that stay are not moved, so that text selected in them stays selected.
	let next = list.firstChild;
	for (const element of view.values()) {
		if (element === next) next = next.nextSibling;
		else list.insertBefore(element, next);
	}
	list.style.paddingTop = first * height + "px";
	elements = view;
	if (view.has(selected)) log.setAttribute("aria-activedescendant", view.get(selected).id);
	else log.removeAttribute("aria-activedescendant");
	describe();
}

function scrollToSelected() {
	const top = shown.indexOf(selected) * height;
	const outOfView = top < log.scrollTop || top + 2 * height > log.scrollTop + log.clientHeight;
	if (outOfView) log.scrollTop = top - log.clientHeight / 2;
}

function row(line) {
	const element = document.createElement("div");
	const kind = { 4: "refused", 5: "failed" }[Math.floor(line.status / 100)] || line.source || "";
	const mark = { stderr: "!", entrypoint: "*", request: ">", refused: "▲", failed: "✕", gap: "▲" }[kind] || "";
	element.setAttribute("role", "option");
	element.id = name(line);
	element.className = kind;
	element.append(
		part("from clock", localTime(line).slice(11, 19)),
		part("from ms", localTime(line).slice(19, 23)),
		part("from id", line.id.slice(-6)),
		part("mark", mark),
		highlighted(line.text),
	);
	if (mark) element.querySelector(".mark").title = kind;
	element.line = line;
	return element;
}

function part(kind, text) {
	const element = document.createElement("span");
	element.className = kind;
	element.textContent = text;
	return element;
}

function highlighted(text) {
	const element = part("text", "");
	const wanted = search.value.toLowerCase();
	let at = 0;
	while (wanted) {
		const i = text.toLowerCase().indexOf(wanted, at);
		if (i < 0) break;
		const mark = document.createElement("mark");
		mark.textContent = text.slice(i, i + wanted.length);
		element.append(text.slice(at, i), mark);
		at = i + wanted.length;
	}
	element.append(text.slice(at));
	return element;
}

const name = (line) => line.id + "-" + (line.seq || "gap" + line.time);
// A gap before the first line of an instance has no time.
const time = (line) => line.time ? new Date(line.time).toISOString() : "";
// localTime is like time, in the reader's zone and without its name.
function localTime(line) {
	if (!line.time) return "";
	const offset = new Date(line.time).getTimezoneOffset() * 60000;
	return new Date(line.time - offset).toISOString().slice(0, 23).replace("T", " ");
}
const written = (line) => `${time(line)} ${line.id.slice(-6)} ${line.text}`;

// describe shows the number of lines, and the whole text of the selected line.
function describe() {
	const format = (number) => number.toLocaleString("en");
	const filteredHere = search.value && !filters.elements.since.value;
	const unit = (filteredHere ? lines : shown).length === 1 ? " line" : " lines";
	const numbers = [format(shown.length) + (filteredHere ? ` of ${format(lines.length)}` : "") + unit];
	if (reading && connection.socket) numbers.push("reading the history…");
	if (dropped) numbers.push(`${format(dropped)} older ones were dropped: the page keeps ${format(limit)}`);
	if (!connection.socket && lines.length > limit) numbers.push("the page is full: press Continue for newer lines");
	if (notice) numbers.push(notice);
	count.textContent = numbers.join(" · ");
	followButton.textContent = following ? "Pause" : "Continue";
	details.hidden = !selected;
	if (!selected) return;
	const source = selected.source ? " · " + selected.source : "";
	details.firstElementChild.textContent = `${localTime(selected)} · instance ${selected.id}${source}`;
	details.lastElementChild.textContent = selected.text;
}

function follow(on) {
	following = on;
	if (on && !connection.socket) connection.connect();
	draw();
}

// range returns the indexes in shown of the first and the last selected line.
function range() {
	if (!selected) return [-1, -2];
	const ends = [shown.indexOf(selected), shown.indexOf(anchor)];
	return [Math.min(...ends), Math.max(...ends)];
}

function select(line, extend = false) {
	selected = line || null;
	if (!extend || !anchor) anchor = selected;
	if (selected) {
		following = false;
		reveal = true;
		if (selected.seq) history.replaceState(null, "", "#" + name(selected));
	}
	draw();
}

log.addEventListener("scroll", () => {
	if (log.scrollTop === placed) return;
	const atEnd = log.scrollTop + log.clientHeight > log.scrollHeight - height;
	const scrolledUp = !atEnd && log.scrollTop < placed;
	if (following && scrolledUp) follow(false);
	else if (!following && atEnd && !selected) follow(true);
	draw();
});
log.addEventListener("click", (event) => {
	const element = event.target.closest("[role=option]");
	if (element && getSelection().isCollapsed) select(element.line, event.shiftKey);
});
log.addEventListener("selectstart", () => { following = false; });
new ResizeObserver(draw).observe(log);
followButton.addEventListener("click", () => follow(!following));

log.addEventListener("keydown", (event) => {
	const page = Math.floor(log.clientHeight / height) - 1;
	const steps = { ArrowUp: -1, ArrowDown: 1, PageUp: -page, PageDown: page, Home: -Infinity, End: Infinity };
	if ((event.ctrlKey || event.metaKey) && event.key === "a") {
		anchor = shown[0];
		select(shown.at(-1), true);
	} else if (event.key === "Escape") {
		select(null);
	} else if (event.key in steps && shown.length) {
		const at = selected ? shown.indexOf(selected) : Math.floor((log.scrollTop + log.clientHeight) / height);
		select(shown[Math.max(0, Math.min(shown.length - 1, at + steps[event.key]))], event.shiftKey);
		if (event.key === "End" && !event.shiftKey) follow(true);
	} else {
		return;
	}
	event.preventDefault();
});
document.addEventListener("keydown", (event) => {
	if (event.key !== "/" || event.target.matches("input, select, textarea")) return;
	event.preventDefault();
	search.focus();
});
document.addEventListener("copy", (event) => {
	if (!selected || !getSelection().isCollapsed || document.activeElement !== log) return;
	const [from, to] = range();
	event.clipboardData.setData("text/plain", shown.slice(from, to + 1).map(written).join("\n") + "\n");
	event.preventDefault();
});

search.addEventListener("input", () => {
	shown = lines.filter(matches);
	for (const element of elements.values()) element.remove();
	elements.clear();
	if (selected && shown.includes(selected)) select(selected);
	else if (selected) select(null);
	else draw();
	clearTimeout(searchLater);
	if (filters.elements.since.value) searchLater = setTimeout(() => restart(selected || linked), 400);
});

// choose writes the user's choices into the address, so that the address can be passed on.
function choose() {
	const query = new URLSearchParams(location.search);
	for (const [key, value] of new FormData(filters)) {
		if (value) query.set(key, value);
		else query.delete(key);
	}
	const past = filters.elements.since.value;
	filters.elements.deployment.options[0].text = past ? "All deployments" : "Serving deployment";
	if (past && search.value) query.set("search", search.value);
	else query.delete("search");
	if (linked?.time) query.set("at", time(linked));
	if (!linked || query.has("search")) query.delete("at"); // Any other choice begins with the newest lines.
	const raw = document.getElementById("raw");
	raw.search = query;
	history.replaceState(null, "", location.pathname + (query.size ? "?" + query : "") + location.hash);
}
filters.addEventListener("submit", (event) => event.preventDefault());
filters.addEventListener("change", (event) => {
	if (event.target !== search) restart(null);
});

// restart asks for the lines that the choices select. If a line is given, it stays selected, and without a search
// the page begins shortly before that line.
function restart(line) {
	clearTimeout(searchLater);
	linked = line?.seq && line.time && matches(line) ? line : null;
	choose();
	lines = [];
	shown = [];
	after = {};
	dropped = 0;
	notice = "";
	reading = false;
	select(null);
	placed = 0;
	log.scrollTop = 0;
	follow(!filters.elements.since.value);
	connection.connect();
}
