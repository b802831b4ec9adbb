// Adds the proof of a passkey to a form before it is sent. The form's data-passkey is "create" or "get", and its
// data-challenge is the address that returns the challenge.

/** @param {string} text in base64url */
function decodeBase64URL(text) {
	const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
	return Uint8Array.from(binary, (character) => character.charCodeAt(0));
}

/** @param {ArrayBuffer} buffer */
function encodeBase64URL(buffer) {
	const text = btoa(String.fromCharCode(...new Uint8Array(buffer)));
	return text.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/**
 * credentialJSON does what PublicKeyCredential.toJSON does, which the credentials of some password managers lack.
 * @param {PublicKeyCredential} credential
 */
function credentialJSON(credential) {
	/** @type {Record<string, string>} */
	const response = {};
	for (const name of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]) {
		const value = Reflect.get(credential.response, name);
		if (value) response[name] = encodeBase64URL(value);
	}
	return JSON.stringify({ id: credential.id, rawId: encodeBase64URL(credential.rawId), type: credential.type, response });
}

/**
 * prove asks the server for a challenge and the browser for a passkey, and returns the form's new fields.
 * @param {HTMLFormElement} form
 */
async function prove(form) {
	if (!window.PublicKeyCredential) throw new Error("This browser does not support passkeys. Use another browser, or a token.");
	const link = form.elements.namedItem("link");
	const body = new URLSearchParams(link instanceof HTMLInputElement ? { link: link.value } : {});
	const response = await fetch(form.dataset.challenge ?? "", { method: "POST", body });
	if (response.status === 401) throw new Error("Your session has ended. Log in again.");
	if (!response.ok) throw new Error(await response.text());
	const { options, ticket } = await response.json();
	options.challenge = decodeBase64URL(options.challenge);
	if (options.user) options.user.id = decodeBase64URL(options.user.id);
	for (const registered of options.excludeCredentials ?? []) registered.id = decodeBase64URL(registered.id);
	const request = { publicKey: options };
	const isNew = form.dataset.passkey === "create";
	const credential = await (isNew ? navigator.credentials.create(request) : navigator.credentials.get(request));
	return { ticket, credential: credentialJSON(/** @type {PublicKeyCredential} */ (credential)) };
}

/** @param {unknown} error */
function explain(error) {
	if (!(error instanceof Error)) return String(error);
	/** @type {Record<string, string>} */
	const texts = {
		NotAllowedError: "No passkey was used: the prompt was canceled, or it timed out. Try again.",
		InvalidStateError: "This device has a passkey for your account already. Use another device or a security key.",
		TypeError: "No server responded. Try again.",
	};
	return texts[error.name] ?? error.message;
}

for (const form of document.querySelectorAll("form[data-passkey]")) {
	if (!(form instanceof HTMLFormElement)) continue;
	const alert = Object.assign(document.createElement("p"), { className: "banner failure", role: "alert" });
	form.addEventListener("submit", async (event) => {
		event.preventDefault();
		alert.remove();
		try {
			for (const [name, value] of Object.entries(await prove(form))) {
				form.querySelector(`input[name=${name}]`)?.remove();
				form.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
			}
			form.submit();
		} catch (error) {
			alert.textContent = explain(error);
			form.prepend(alert);
		}
	});
}
