// The SDK's rules, for scripts in a browser.

import sdk from "../../../sdk/typescript/eslint.config.js";

const globals = { document: "readonly", window: "readonly", Millet: "readonly", MilletViews: "readonly" };

export default [...sdk, { ignores: ["sdk", "api.ts"] }, { languageOptions: { globals } }];
