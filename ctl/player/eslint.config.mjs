// The SDK's rules. The type checker knows the browser's names, and the console's files have their own lint.

import sdk from "../../sdk/typescript/eslint.config.js";

export default [...sdk, { ignores: ["console"] }, { rules: { "no-undef": "off" } }];
