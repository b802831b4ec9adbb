// Runs a command in an instance and shows its terminal. The page keeps the offsets of input and output, so
// that the session goes on where it was after a server is lost.
"use strict";

const block = 31 << 10; // bytes of the largest message
const unacknowledged = 224 << 10; // bytes of input that may be on their way
const patience = 15000; // ms after which a session without a connection has ended

// xterm.js adds <style> elements, which the page's policy allows with its nonce.
const { nonce } = document.currentScript;
const createElement = document.createElement;
document.createElement = function (...what) {
	const element = createElement.apply(this, what);
	if (what[0] === "style") element.nonce = nonce;
	return element;
};

const start = document.getElementById("start");
const button = start.querySelector("button");
const note = document.getElementById("session");
const place = document.getElementById("terminal");
const terminal = new Terminal({
	fontFamily: '"Geist Mono", monospace',
	fontSize: 13,
	minimumContrastRatio: 4.5,
	scrollback: 10000,
	screenReaderMode: true,
});
const fit = new FitAddon.FitAddon();
let session = null; // the session of the command that runs

const connection = new Connection({
	open() {
		if (!session) return;
		session.ready = false;
		if (!session.id) {
			end("The connection was lost while the command was starting. " +
				"Check whether it ran before you start it again.");
		} else if (Date.now() - session.seen > patience) {
			end("The connection was lost, which ended the session.");
		} else {
			const { id, instance, command, output } = session;
			connection.send({ open: { session: id, instance, command, size: size(), output } });
		}
	},
	message(message) {
		if (!session) return;
		if (message.session) opened(message);
		if (message.notice) terminal.writeln(message.notice);
		if (message.failure) return end(message.failure);
		if (!session.ready) return; // The message belongs to the previous command.
		session.seen = Date.now();
		if (message instanceof ArrayBuffer) return print(session, message);
		if (message.input !== undefined) acknowledged(message.input);
		if (message.exit !== undefined) {
			connection.send({ ack: { stdout: session.output, exit: true } });
			end(`The command exited with code ${message.exit}.`);
		}
	},
});

function opened(message) {
	Object.assign(session, {
		id: message.session,
		instance: message.instance,
		sent: message.input,
		acked: 0,
		ready: true,
		seen: Date.now(),
	});
	connection.send({ size: size() });
	note.textContent = `Runs in ${message.instance.slice(-6)}. Leaving the page stops the command. Press F6 to move the focus out of the terminal.`;
}

// print acknowledges output only once it is shown, so that output comes no faster than the page can show it.
function print(from, data) {
	from.output += data.byteLength;
	terminal.write(new Uint8Array(data), () => {
		from.shown += data.byteLength;
		if (from !== session || from.shown - from.acked < block) return;
		from.acked = from.shown;
		connection.send({ ack: { stdout: from.acked } });
	});
}

function acknowledged(offset) {
	session.input = session.input.subarray(offset - session.start);
	session.start = offset;
	sendInput();
}

function type(data) {
	if (!session) return;
	const input = new Uint8Array(session.input.length + data.length);
	input.set(session.input);
	input.set(data, session.input.length);
	session.input = input;
	sendInput();
}

function sendInput() {
	while (session.ready) {
		const from = session.sent - session.start; // This many bytes have been sent but not acknowledged.
		if (from >= session.input.length || from >= unacknowledged) return;
		const data = session.input.subarray(from, from + block);
		connection.send(data);
		session.sent += data.length;
	}
}

function end(text) {
	session = null;
	note.textContent = plain(text);
	terminal.options.disableStdin = true;
	button.focus();
}

const size = () => ({ rows: terminal.rows, columns: terminal.cols });

start.addEventListener("submit", (event) => {
	event.preventDefault();
	if (!connection.socket || connection.socket.readyState !== WebSocket.OPEN) {
		note.textContent = "There is no connection yet. Try again.";
		return;
	}
	const instance = start.elements.instance.value;
	const command = start.elements.command.value;
	session = { instance, command, output: 0, shown: 0, acked: 0, input: new Uint8Array(), start: 0, sent: 0 };
	terminal.reset();
	terminal.options.disableStdin = false;
	terminal.focus();
	connection.send({ open: { instance, command, size: size() } });
	note.textContent = "Starting…";
	button.textContent = "Start again";
});

// The browser asks before it leaves a running session, because a shell's keys, such as Ctrl-W, can close the tab.
addEventListener("beforeunload", (event) => { if (session) event.preventDefault(); });

const dark = matchMedia("(prefers-color-scheme: dark)");
function colors() {
	const style = getComputedStyle(document.documentElement);
	const color = (name) => style.getPropertyValue(name).trim();
	terminal.options.theme = {
		background: color("--surface"),
		foreground: color("--text"),
		cursor: color("--accent"),
		selectionBackground: color("--control"),
	};
}
dark.addEventListener("change", colors);
colors();

terminal.loadAddon(fit);
// xterm.js measures the font once, when it is opened.
document.fonts.load("13px \"Geist Mono\"").finally(() => {
	terminal.open(place);
	new ResizeObserver(() => fit.fit()).observe(place);
});
terminal.attachCustomKeyEventHandler((event) => {
	if (event.key !== "F6") return true;
	event.preventDefault();
	button.focus();
	return false;
});
terminal.onData((text) => type(new TextEncoder().encode(text)));
terminal.onBinary((text) => type(Uint8Array.from(text, (character) => character.charCodeAt(0))));
terminal.onResize(() => { if (session) connection.send({ size: size() }); });
