// morph makes one element like another and touches only what differs, so that
// focus, selection and scroll positions stay. Both are of this program's own
// pages; nothing is ever parsed from a text that a client chose.

export function morph(from, to) {
	copyAttributes(from, to);
	if (from.matches("input, select, textarea")) return; // what is typed belongs to who types
	morphChildren(from, to);
}

function copyAttributes(from, to) {
	for (const { name } of [...from.attributes]) {
		if (!to.hasAttribute(name) && !kept(from, name)) from.removeAttribute(name);
	}
	for (const { name, value } of to.attributes) {
		if (from.getAttribute(name) !== value && !kept(from, name)) from.setAttribute(name, value);
	}
}

// kept are attributes that modules have set.
function kept(element, name) {
	return name === "class" && element.matches("tr.at");
}

function keyOf(node) {
	if (node.nodeType !== Node.ELEMENT_NODE) return "";
	return node.dataset.id || node.id || (node.matches("a.name") ? node.getAttribute("href") : "");
}

function morphChildren(from, to) {
	const pairs = pairChildren(from, to);
	const staying = new Set(pairs.values());
	for (const child of [...from.childNodes]) {
		if (!staying.has(child)) child.remove();
	}
	let at = from.firstChild;
	for (const [wanted, old] of pairs) {
		if (!old) {
			from.insertBefore(document.importNode(wanted, true), at);
			continue;
		}
		// A node that is moved loses the focus, so the others are moved around that one.
		if (old === at || old.contains(document.activeElement)) at = old.nextSibling;
		else from.insertBefore(old, at);
		change(old, wanted);
	}
}

// pairChildren maps each child of to to the first unused child of from with the same name and key, if any.
function pairChildren(from, to) {
	const identity = (node) => `${node.nodeName} ${keyOf(node)}`;
	const unused = new Map();
	for (const child of from.childNodes) {
		const id = identity(child);
		if (!unused.has(id)) unused.set(id, []);
		unused.get(id).push(child);
	}
	return new Map([...to.childNodes].map((wanted) => [wanted, unused.get(identity(wanted))?.shift()]));
}

function change(old, wanted) {
	if (old.nodeType === Node.ELEMENT_NODE) morph(old, wanted);
	else if (old.nodeValue !== wanted.nodeValue) old.nodeValue = wanted.nodeValue;
}
