// Sends forms without leaving their page, so that what was entered stays if no server answers.
"use strict";

const patience = 15000; // ms after which the page gives a silent server up, unless the form has data-patience
const main = document.getElementById("main");

// refuse says why a form was not sent. Its fields stay as they are.
function refuse(form, text) {
	let alert = form.querySelector("[role=alert]");
	if (!alert) {
		alert = document.createElement("p");
		alert.className = "banner failure";
		alert.setAttribute("role", "alert");
		form.prepend(alert);
	}
	alert.textContent = text;
	setTimeout(() => form.querySelectorAll("button").forEach((button) => { button.disabled = false; }));
}

document.addEventListener("submit", async (event) => {
	const form = event.target;
	if (event.defaultPrevented || form.method !== "post" || !main.contains(form)) return;
	event.preventDefault();
	try {
		const answer = await fetch(location.href, {
			method: "POST",
			body: new URLSearchParams(new FormData(form, event.submitter)),
			signal: AbortSignal.timeout(Number(form.dataset.patience) || patience),
		});
		if (answer.redirected) return location.assign(answer.url);
		if (answer.status === 401) {
			return refuse(form, "Your session has ended. Log in in another tab, and then try again here.");
		}
		const page = new DOMParser().parseFromString(await answer.text(), "text/html");
		main.replaceChildren(...page.getElementById("main").childNodes);
		(main.querySelector("[role=alert], [data-focus]") || main).focus();
	} catch {
		refuse(form, "No server responded. What you entered is still here: try again.");
	}
});
