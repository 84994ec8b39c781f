// What the two scripts in sdk/ define.

declare const Millet: typeof import("@millet/client");
declare const MilletViews: typeof import("@millet/client/views");
