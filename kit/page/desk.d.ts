// The methods of kit.Desk (kit/src/desk), with the fields that the page reads.

declare namespace Desk {
  /** A string beyond 2^53. */
  type Integer = number | string;
  type Amounts = Record<string, Integer>;
  type Named = { name: string; id: string };
  type Paging = { user: string; before: number | null };

  interface Methods {
    search: [{ text: string; after: Named | null }, { found: Found[]; next: Named | null }];
    player: [{ user: string }, Player];
    ledger: [Paging, { entries: Entry[]; names: Record<string, string> }];
    purchases: [Paging, Purchase[]];
    refused: [{ text: string | null; before: number | null }, { refused: Refused[]; counts: Amounts } | null];
    reports: [{ after: number | null }, Report[] | null];
    history: [Paging, AuditRecord[]];
    submit: [{ id: string; user: string; reason: string; order: Order }, AuditRecord];
  }

  type Order =
    | { grant: Amounts }
    | { reverse: number }
    | { refund: { shop: string; receipt: string } }
    | { rename: string }
    | { ban: { seconds: number; message: string } }
    | { assign: { shop: string; receipt: string } }
    | { allow_sandbox: { seconds: number; count: number } }
    | { remove_message: number }
    | { close_report: number }
    | "unban";

  interface Found {
    user: string;
    by: string;
    profile: Profile;
  }

  interface Profile {
    display_name: string | null;
    login_name: string | null;
    email?: string | null;
    first_login_ms: number | null;
    last_login_ms: number | null;
  }

  interface Player {
    report: {
      status: {
        sessions: { device: string | null; session: Integer; gateway: unknown }[];
        ban: { until_ms: number; reason: string } | null;
      };
      profile: Profile | null;
      goods: Amounts;
      mail: { id: number; letter: Letter; sent_ms: number; is_read: boolean; is_claimed: boolean }[];
      membership: { org: string; role: string } | null;
      game: Record<string, unknown>;
    };
    debt: Amounts;
    scores: { board: string; season: Integer; is_current: boolean; row: { rank: Integer; score: Integer } }[];
    org: { name: string; leader: string; member_count: number } | null;
    links: { provider: string; subject: string }[];
    logins: { id: string; label: string; refreshed_ms: number }[];
  }

  interface Letter {
    subject: string;
    body: string;
    goods: Amounts;
  }

  interface Entry {
    id: number;
    at_ms: number;
    change: Amounts;
    balance: Amounts;
    memo: { cause: string; party?: string; note?: string };
    reverses?: number[];
    reversed_by?: number;
    counterpart?: { user: string; id: number };
    shop?: string;
  }

  interface Purchase {
    number: number;
    shop: string;
    receipt: string;
    product: string;
    quantity: Integer;
    goods: Amounts;
    refunded: Amounts;
    at_ms: number;
    is_sandbox: boolean;
  }

  interface Refused {
    id: number;
    at_ms: number;
    count: number;
    user: string | null;
    shop: string;
    receipt: string;
    product: string;
    cause: string;
    message: string;
    is_assignable: boolean;
  }

  interface Report {
    id: number;
    at_ms: number;
    by: string | null;
    user: string;
    name: string | null;
    reason: string;
    message_id: number | null;
    messages: { id: number; text: string }[];
    is_removed: boolean;
  }

  interface AuditRecord {
    id: number;
    at_ms: number;
    by: { operator: string; reason: string };
    token: string | null;
    user: string | null;
    act: {
      kind: string;
      goods?: Amounts;
      letter?: Letter;
      seconds?: Integer;
      entry?: number;
      name?: string;
      receipt?: string;
    };
    is_done: boolean;
  }
}
