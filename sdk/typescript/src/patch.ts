// Reads snapshots and patches (contributing/patches.md). Values are frozen, and share what has not changed.

import { text } from "./wire.js";

const enum Kind {
  Simple,
  Integer,
  NegativeInteger,
  Decimal,
  NegativeDecimal,
  Text,
  List,
  Object,
  Keep,
  Remove,
  Insert,
  Edit,
}

const MAX_BYTES = 4 << 20;
const MAX_DEPTH = 100;
const SCALES = [1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8];

type Container = Record<string | number, unknown>;

/** The keys of each object in the order that patches count in. JavaScript would put "9" before "10". */
const keysOf = new WeakMap<object, string[]>();

/** The value after a snapshot or a patch. `old` is an earlier result, or undefined. Throws if the bytes do not fit. */
export function applyPatch(old: unknown, bytes: Uint8Array): unknown {
  check(bytes.length <= MAX_BYTES);
  const reader = new PatchReader(bytes);
  const value = reader.change(old, 0);
  check(reader.at === bytes.length);
  return value;
}

function check(holds: unknown): asserts holds {
  if (!holds) throw new RangeError("a snapshot or patch is malformed");
}

class PatchReader {
  at = 0;

  constructor(private readonly bytes: Uint8Array) {}

  change(old: unknown, depth: number): unknown {
    return this.kind() === Kind.Edit ? this.edit(old as Container, depth + 1) : this.value(old, depth);
  }

  private edit(old: Container, depth: number): unknown {
    const oldKeys = keysOf.get(old);
    const entries = oldKeys ?? old;
    check(Array.isArray(entries));
    const keys: string[] | undefined = oldKeys && [];
    const values: unknown[] = [];
    let index = 0;
    const next = () => {
      check(index < entries.length);
      keys?.push(entries[index]);
      return old[keys ? entries[index++] : index++];
    };
    for (let steps = this.number(); steps--; ) {
      const kind = this.kind();
      if (kind === Kind.Keep) for (let n = this.number(); n--; ) values.push(next());
      else if (kind === Kind.Remove) check((index += this.number()) <= entries.length);
      else if (kind === Kind.Insert) for (let n = this.number(); n--; ) this.entry(keys, values, depth);
      else values.push(this.change(next(), depth));
    }
    while (index < entries.length) values.push(next());
    return frozen(keys, values);
  }

  /** A whole value. Where it equals `old`, or a part of it in the same place, that is returned instead. */
  private value(old: unknown, depth: number): unknown {
    const kind = this.kind();
    const n = this.number();
    if (kind === Kind.Integer || kind > Kind.Edit) return n;
    if (kind === Kind.NegativeInteger) return -n;
    if (kind === Kind.Decimal) return Math.floor(n / 8) / SCALES[n % 8];
    if (kind === Kind.NegativeDecimal) return -Math.floor(n / 8) / SCALES[n % 8];
    if (kind === Kind.Text) return text(this.bytes.subarray(this.skip(n), this.at));
    if (kind === Kind.Simple) {
      check(n <= 3);
      if (n < 3) return [null, false, true][n];
      return new DataView(this.bytes.buffer, this.bytes.byteOffset).getFloat64(this.skip(8), true);
    }
    check(kind <= Kind.Object && depth < MAX_DEPTH);
    return this.container(kind === Kind.Object ? [] : undefined, this.at + n, old as Container, depth + 1);
  }

  /** An object if there are `keys` to fill, else a list. */
  private container(keys: string[] | undefined, end: number, old: Container, depth: number): unknown {
    const entries = keys ? keysOf.get(old) : old;
    const isAlike = Array.isArray(entries);
    const values: unknown[] = [];
    while (this.at < end) this.entry(keys, values, depth, isAlike ? old : undefined);
    check(this.at === end);
    const isOld = (value: unknown, index: number) => Object.is(value, old[keys ? keys[index] : index]);
    return isAlike && entries.length === values.length && values.every(isOld) ? old : frozen(keys, values);
  }

  private entry(keys: string[] | undefined, values: unknown[], depth: number, old?: Container): void {
    check(!keys || this.kind() === Kind.Text);
    keys?.push(this.value(undefined, depth) as string);
    values.push(this.value(old?.[keys ? keys[values.length] : values.length], depth));
  }

  /** The kind of the next head, which stays unread. */
  private kind(): Kind {
    return this.bytes[this.at] >> 4;
  }

  /** Reads a head, and returns its number. */
  private number(): number {
    let byte = this.bytes[this.skip(1)];
    if (byte >= 0xc0) return ((byte & 63) << 8) | this.bytes[this.skip(1)];
    let n = byte & 7;
    for (let more = byte & 8, weight = 8; more; more = byte & 128, weight *= 128) {
      byte = this.bytes[this.skip(1)];
      n += (byte & 127) * weight;
      check(Math.max(n, weight) < 2 ** 53);
    }
    return n;
  }

  /** Returns where the bytes begin. */
  private skip(count: number): number {
    check((this.at += count) <= this.bytes.length);
    return this.at - count;
  }
}

function frozen(keys: string[] | undefined, values: unknown[]): unknown {
  if (!keys) return Object.freeze(values);
  const object: Container = {};
  keys.forEach((key, index) => {
    // Assigning to `__proto__` would set the prototype.
    if (key in object) Object.defineProperty(object, key, { value: values[index], enumerable: true, writable: true });
    else object[key] = values[index];
  });
  keysOf.set(object, keys);
  return Object.freeze(object);
}
