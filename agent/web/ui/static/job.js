// Shows the output of a job as it comes. After a lost connection, the page goes on at the offset that it has reached.
"use strict";

const output = document.querySelector("[data-stream=job]");
const at = { attempt: 0, offset: 0 };

new Connection({
	query: () => at,
	message({ html, output: part }) {
		if (html) Idiomorph.morph(live, html, { morphStyle: "innerHTML" });
		const next = html && live.querySelector("a[data-next]"); // the page that follows the job
		if (next) location.replace(next.href);
		if (!part) return;
		if (part.attempt !== at.attempt) output.textContent = "";
		const follows = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
		output.append(plain(part.text));
		at.attempt = part.attempt;
		at.offset = part.next;
		if (follows) output.scrollTop = output.scrollHeight;
	},
});
