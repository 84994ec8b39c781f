// The TypeScript SDK's rules. The script for WebGL may use only ECMAScript 5 and these names.

import rules from "../../../typescript/eslint.config.js";

const names = "mergeInto LibraryManager HEAPU8 milletSockets navigator WebSocket Uint8Array TextDecoder TextEncoder";
const globals = Object.fromEntries(names.split(" ").map((name) => [name, "readonly"]));

export default [...rules, { files: ["**/*.jslib"], languageOptions: { ecmaVersion: 5, sourceType: "script", globals } }];
