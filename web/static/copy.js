// A page shows an invisible character as its code, such as U+200B. A copy has the character itself.

export function copyVerbatim() {
	document.addEventListener("copy", handleCopy);
}

/** @param {ClipboardEvent} event */
function handleCopy(event) {
	const selection = getSelection();
	const codes = [...document.querySelectorAll(".code")].filter((code) => selection.containsNode(code, true)).map((code) => code.firstChild);
	if (codes.length === 0 || event.target.closest?.("input")) return;
	const { anchorNode, anchorOffset, focusNode, focusOffset } = selection;
	const labels = codes.map((code) => code.data);

	for (const code of codes) replaceText(code, String.fromCodePoint(parseInt(code.data.slice("U+".length), 16)));
	event.clipboardData.setData("text/plain", selection.toString());
	event.preventDefault();

	codes.forEach((code, i) => replaceText(code, labels[i]));
	selection.setBaseAndExtent(anchorNode, anchorOffset, focusNode, focusOffset);
}

/**
 * Unlike an assignment to node.data, this keeps a selection that ends in the node.
 *
 * @param {Text} node
 * @param {string} text
 */
function replaceText(node, text) {
	node.insertData(0, text);
	node.deleteData(text.length, node.length);
}
