// The types that several modules share. Those of the admin service are in admin.d.ts.

type Content = Node | string | false | undefined | Content[];
type Attributes = Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>;
type Column<Row> = [heading: string, cell: (row: Row, all: Row[]) => Content, style?: "number" | "wide"];
type Tone = "good" | "warn" | "bad" | "plain";
/** A request, in which every field is optional. */
type Sparse<T> = { [Field in keyof T]?: Sparse<T[Field]> };
/** Builds a view from the parameters of its address. */
type View = (parameters: Record<string, string | undefined>) => Content;

interface Listing<Row> {
  columns: Column<Row>[];
  /** Identifies a row, so that the focus stays with it when the order changes. */
  key: (row: Row) => unknown;
  /** Shown if there are no rows. */
  empty: string;
}

interface RowPage<Row> {
  rows: Row[];
  /** The token of the next page; empty on the last one. */
  next: string;
  /** The nodes or stores whose rows are missing. */
  missing?: string[];
}
