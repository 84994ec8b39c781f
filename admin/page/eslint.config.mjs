// The SDK's rules. The type checker knows the browser's names, and finds those that are undefined.

import sdk from "../../sdk/typescript/eslint.config.js";

export default [...sdk, { ignores: ["admin.d.ts"] }, { rules: { "no-undef": "off" } }];
