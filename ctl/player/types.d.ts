// What the SDK's two scripts define, and what `milletctl dev` says of the game.

declare const Millet: typeof import("@millet/client");
declare const MilletViews: typeof import("@millet/client/views");

type Client = import("@millet/client").Client<Record<string, unknown>>;
type Fields = Record<string, { shape: Shape }>;
/** As the manifest writes a type. Only the forms that have an example are listed. */
type Shape = string | { list?: Shape; map?: Shape[]; tuple?: Shape[]; struct?: { fields: Fields } };

interface Game {
  gateway: string;
  console: string;
  /** Null until a build has run. */
  manifest: { types: Record<string, { methods: Record<string, { open_to?: string[]; arguments?: Fields }> }> } | null;
}
