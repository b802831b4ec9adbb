// Shows the merged log of an app's instances. Only the lines in view are elements. After a lost connection
// it goes on behind the last line of each instance. With a time chosen it begins in the servers' history, which
// they search.
"use strict";

const limit = 100000; // lines that are kept
const height = 18; // of a line, in px
const margin = 20; // lines above and below the view that are elements too
const context = 1000; // lines before a linked one

const log = document.getElementById("log");
const list = log.firstElementChild;
const filters = document.getElementById("filters");
const search = document.getElementById("search");
const followButton = document.getElementById("follow");
const count = document.getElementById("count");
const details = document.getElementById("line");

let lines = []; // oldest first
let shown = []; // those that the search finds
let after = {}; // instance to the number of its last line
let lost = {}; // instance to its last gap, which comes again after each lost connection
let dropped = 0;
let notice = "";
let following = !filters.elements.since.value; // else the page begins with the oldest lines
let reading = false; // the history
let searchLater = 0; // timer: the servers search when the user has stopped typing
let selected = null; // line
let anchor = null; // other end of the selection
let linked = null; // line or time in the address, until it has come
let elements = new Map(); // line to its element
let drawing = false;
let drawLater = 0; // timer: a busy log is drawn ten times a second
let placed = 0; // where drawNow has scrolled to
let reveal = false; // the selected line is to be scrolled into view

const [, id, seq] = /^#(\w+)-(\d+)$/.exec(location.hash) || [];
if (id) {
	linked = { id, seq: Number(seq) };
	after[id] = Math.max(0, linked.seq - context);
	const instance = filters.querySelector(`option[value="${id}"]`);
	if (instance && !new URLSearchParams(location.search).has("instance")) filters.elements.deployment.value = instance.dataset.deployment;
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
	if (gap && (fresh.length || lost[id] !== gap)) fresh.unshift({ id, time: fresh.length ? fresh[0].time : lines.findLast((line) => line.id === id)?.time, source: "gap", text: gap });
	if (gap) lost[id] = gap;
	return fresh;
}

function add(fresh) {
	for (const line of fresh) lines.push(line);
	const excess = lines.length - limit;
	if (excess > 0 && following) drop(excess);
	if (excess > 0 && !following) connection.close(); // until the user continues: nothing moves that is being read
	for (const line of fresh) if (matches(line)) shown.push(line);
	const found = linked && fresh.find((line) => linked.from ? line.time >= linked.from : line.id === linked.id && line.seq >= linked.seq);
	if (found) {
		if (linked.from || found.seq === linked.seq) select(found);
		else notice = "The line in the address is no longer kept.";
		linked = null;
	}
	drawLater ||= setTimeout(() => { drawLater = 0; draw(); }, 100);
}

function drop(excess) {
	const gone = new Set(lines.splice(0, excess));
	dropped += excess;
	const first = shown.findIndex((line) => !gone.has(line));
	shown.splice(0, first < 0 ? shown.length : first);
}

const matches = (line) => !search.value || line.source === "gap" && filters.elements.since.value || line.text.toLowerCase().includes(search.value.toLowerCase());

function draw() {
	if (!drawing) requestAnimationFrame(drawNow);
	drawing = true;
}

function drawNow() {
	drawing = false;
	list.style.paddingTop = 0; // it would keep the old height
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
	let next = list.firstChild; // elements that stay are not moved, so that text selected in them stays selected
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
	if (top < log.scrollTop || top + 2 * height > log.scrollTop + log.clientHeight) log.scrollTop = top - log.clientHeight / 2;
}

function row(line) {
	const element = document.createElement("div");
	const mark = { stderr: "!", entrypoint: "*", request: ">", gap: "▲" }[line.source] || "";
	element.setAttribute("role", "option");
	element.id = name(line);
	element.className = line.source || "";
	element.append(part("from clock", time(line).slice(11, 19)), part("from ms", time(line).slice(19, 23)), part("from id", line.id.slice(-6)), part("mark", mark), highlighted(line.text));
	if (mark) element.querySelector(".mark").title = line.source;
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
	for (let i; wanted && (i = text.toLowerCase().indexOf(wanted, at)) >= 0; at = i + wanted.length) {
		const mark = document.createElement("mark");
		mark.textContent = text.slice(i, i + wanted.length);
		element.append(text.slice(at, i), mark);
	}
	element.append(text.slice(at));
	return element;
}

const name = (line) => line.id + "-" + (line.seq || "gap" + line.time);
const time = (line) => line.time ? new Date(line.time).toISOString() : ""; // when the first lines were lost is not known
const written = (line) => `${time(line)} ${line.id.slice(-6)} ${line.text}`;

// describe shows the number of lines, and the selected line whole.
function describe() {
	const numbers = [shown.length.toLocaleString("en") + (search.value && !filters.elements.since.value ? ` of ${lines.length.toLocaleString("en")} lines` : " lines")];
	if (reading && connection.socket) numbers.push("reading the history…");
	if (dropped) numbers.push(`${dropped.toLocaleString("en")} older ones were dropped: the page keeps ${limit.toLocaleString("en")}`);
	if (!connection.socket && lines.length > limit) numbers.push("the page is full: press Continue for newer lines");
	if (notice) numbers.push(notice);
	count.textContent = numbers.join(" · ");
	followButton.textContent = following ? "Pause" : "Continue";
	details.hidden = !selected;
	if (!selected) return;
	details.firstElementChild.textContent = `${time(selected)} · instance ${selected.id}${selected.source ? " · " + selected.source : ""}`;
	details.lastElementChild.textContent = selected.text;
}

function follow(on) {
	following = on;
	if (on && !connection.socket) connection.connect();
	draw();
}

// range returns the places of the first and last selected line in shown.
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
	const end = log.scrollTop + log.clientHeight > log.scrollHeight - height;
	if (following ? !end && log.scrollTop < placed : end && !selected) follow(!following);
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
	elements.forEach((element) => element.remove());
	elements.clear();
	if (selected && shown.includes(selected)) select(selected);
	else if (selected) select(null);
	else draw();
	clearTimeout(searchLater);
	if (filters.elements.since.value) searchLater = setTimeout(() => restart(selected || linked), 400);
});

// The address has the other choices, so that it can be passed on.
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
	if (!linked || query.has("search")) query.delete("at"); // another choice begins with the newest lines
	const raw = document.getElementById("raw");
	raw.search = query;
	history.replaceState(null, "", location.pathname + (query.size ? "?" + query : "") + location.hash);
}
filters.addEventListener("submit", (event) => event.preventDefault());
filters.addEventListener("change", (event) => {
	if (event.target !== search) restart(null);
});

// restart asks for the lines that the choices select. A line that is given stays selected, and without a search the
// page begins shortly before it.
function restart(line) {
	clearTimeout(searchLater);
	linked = line?.seq && line.time && matches(line) ? line : null;
	choose();
	[lines, shown, after, dropped, notice, reading] = [[], [], {}, 0, "", false];
	select(null);
	log.scrollTop = placed = 0;
	follow(!filters.elements.since.value);
	connection.connect();
}
