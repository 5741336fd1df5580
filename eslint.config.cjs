// tools/lint.sh selects the files. This is CommonJS because import ignores the NODE_PATH that leads to the pinned packages.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2026, globals: { ...globals.node, ...globals.browser } },
    rules: {
      eqeqeq: ["error", "smart"],
      "no-constant-condition": ["error", { checkLoops: "all" }],
      "no-extra-semi": "error",
      "no-inner-declarations": ["error", "functions", { blockScopedFunctions: "disallow" }],
      "no-mixed-spaces-and-tabs": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
];
