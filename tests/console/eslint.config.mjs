// The lint rules of tests/console/run.sh, which copies this file next to the npm packages.

import js from "@eslint/js";

// tsc finds undefined names, and knows those of browsers and Node.js.
export default [js.configs.recommended, { rules: { "no-undef": "off", eqeqeq: "error" } }];
