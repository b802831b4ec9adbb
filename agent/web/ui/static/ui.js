// Keeps the live region of a page up to date through a WebSocket at the page's own address.
// biome-ignore-all lint/suspicious/noControlCharactersInRegex: This script finds them in the output of programs.
"use strict";

const silence = 1500; // ms without a message after which the page gives the server up
const banner = document.getElementById("connection");

// The server writes times in this zone.
// biome-ignore lint/suspicious/noDocumentCookie: The cookie must be set before the WebSocket opens, so at once.
document.cookie = `waypoint-zone=${Intl.DateTimeFormat().resolvedOptions().timeZone}; path=/; max-age=31536000; samesite=lax`;

// Connection opens a WebSocket again whenever it is lost or silent. Browsers then use another
// address of the host's name, so the new WebSocket may lead to another server.
class Connection {
	constructor({ query = () => "", open = () => {}, message }) {
		Object.assign(this, { query, open, message, attempts: 0 });
		this.connect();
	}

	// close keeps the connection closed until the next connect.
	close() {
		const { socket } = this;
		this.socket = null;
		clearTimeout(this.deadline);
		clearTimeout(this.retry);
		if (socket) socket.close();
	}

	connect() {
		this.close();
		const address = new URL(location.href);
		address.protocol = address.protocol === "https:" ? "wss:" : "ws:";
		address.hash = "";
		for (const [name, value] of new URLSearchParams(this.query())) address.searchParams.set(name, value);
		const socket = new WebSocket(address);
		this.socket = socket;
		socket.binaryType = "arraybuffer";
		const lost = () => {
			if (this.socket !== socket) return;
			this.close();
			this.attempts++;
			if (this.attempts > 2) this.tell("Connection lost. Connecting again…");
			this.retry = setTimeout(() => this.connect(), Math.min(100 * 2 ** this.attempts, 3000));
		};
		const wait = () => {
			clearTimeout(this.deadline);
			this.deadline = setTimeout(lost, silence);
		};
		wait();
		socket.onclose = lost;
		socket.onopen = () => this.open(socket);
		socket.onmessage = (event) => {
			if (this.socket !== socket) return;
			wait();
			this.attempts = 0;
			const message = typeof event.data === "string" ? JSON.parse(event.data) : event.data;
			if (message.login) {
				location.assign("/login?next=" + encodeURIComponent(location.pathname + location.search));
			}
			// An empty message is a heartbeat, which must not clear the error.
			if (event.data !== "{}") this.error = message.error;
			this.tell(plain(this.error || ""));
			this.message(message);
		};
	}

	send(message) {
		if (!this.socket || this.socket.readyState !== WebSocket.OPEN) return;
		this.socket.send(message instanceof Uint8Array ? message : JSON.stringify(message));
	}

	// tell shows a text in the banner, unless an error page already shows the same text.
	tell(text) {
		if (live.querySelector("[role=alert]")?.textContent.includes(text)) text = "";
		if (banner.textContent !== text) banner.textContent = text;
		banner.hidden = !text;
	}
}

// controls matches what isControl in controls.go matches.
const controls = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

// plain removes colors and other control sequences, and shows the control characters that are left.
function plain(text) {
	if (text.search(controls) < 0) return text;
	const escapeSequence = /\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\)|[()][0-9A-Z]|[=>])/g;
	const asHex = (character) => {
		const digits = character.charCodeAt(0).toString(16);
		return digits.length > 2 ? "\\u" + digits.padStart(4, "0") : "\\x" + digits.padStart(2, "0");
	};
	return text
		.replace(/\r$/gm, "")
		.replace(escapeSequence, "")
		.replace(controls, asHex);
}

// cleanOutputs applies plain to the output of programs that came with the page.
function cleanOutputs() {
	for (const output of document.querySelectorAll("pre.plain")) {
		const text = plain(output.textContent);
		if (text !== output.textContent) output.textContent = text;
	}
}
cleanOutputs();
document.querySelectorAll("pre.plain").forEach((log) => { log.scrollTop = log.scrollHeight; });

const live = document.getElementById("live");
// The error of a form must stay. An update would replace it with the page that has the same address.
const showsErrorOfForm = () => document.querySelector("[data-answers-form]") !== null;
if (!document.querySelector("[data-stream]") && !showsErrorOfForm()) {
	// An update leaves open what the user has opened.
	const callbacks = { beforeAttributeUpdated: (name) => name !== "open" };
	new Connection({
		message({ html }) {
			if (!html || showsErrorOfForm()) return;
			// The answer to a refused form brings a new live region.
			Idiomorph.morph(document.getElementById("live"), html, { morphStyle: "innerHTML", callbacks });
			cleanOutputs();
		},
	});
}

// The buttons of a submitted form are disabled, so that a second click does not submit the form twice.
document.addEventListener("submit", (event) => {
	if (event.defaultPrevented || "download" in event.target.dataset) return;
	if (event.target.dataset.confirm && !confirm(event.target.dataset.confirm)) return event.preventDefault();
	setTimeout(() => event.target.querySelectorAll("button").forEach((button) => { button.disabled = true; }));
});
addEventListener("pageshow", () => {
	document.querySelectorAll("form button:disabled").forEach((button) => { button.disabled = false; });
});

// A button with data-copy copies the text of the element that it names.
document.addEventListener("click", async (event) => {
	const button = event.target.closest("[data-copy]");
	if (!button) return;
	await navigator.clipboard.writeText(document.getElementById(button.dataset.copy).textContent);
	button.textContent = "Copied";
});
