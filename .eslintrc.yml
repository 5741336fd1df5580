root: true
extends: eslint:recommended
parserOptions: {ecmaVersion: 2022, sourceType: module}
env: {es2020: true, node: true, browser: true}
globals: {AggregateError: readonly, globalThis: readonly, structuredClone: readonly}
rules:
  eqeqeq: [error, smart]
  no-var: error
  prefer-const: error
  no-dupe-class-members: "off" # Debian's ESLint 6 takes any two #private methods for duplicates
  require-atomic-updates: "off" # reports every property assignment after an await
