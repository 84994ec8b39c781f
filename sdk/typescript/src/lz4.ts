// `@millet/client/lz4`. It is bundled apart from the client, so that only pages with compression load it.

/** Decodes an LZ4 block that follows its size in four bytes. Give it to `connect` as the option `lz4`. */
export function lz4(block: Uint8Array): ArrayBuffer {
  let read = 0;
  let written = 0;
  const next = () => {
    check(read < block.length);
    return block[read++];
  };
  const length = (sum: number) => {
    for (let more = sum === 15 ? 255 : 0; more === 255; sum += more) more = next();
    return sum;
  };
  const out = new Uint8Array(next() | (next() << 8) | (next() << 16));
  check(next() === 0);
  for (;;) {
    const token = next();
    for (let left = length(token >> 4); left > 0; left--) out[written++] = next();
    if (read === block.length) break;
    const distance = next() | (next() << 8);
    const end = written + length(token & 15) + 4;
    check(distance > 0 && distance <= written && end <= out.length);
    // Byte by byte, since a match may overlap what it writes.
    for (; written < end; written++) out[written] = out[written - distance];
  }
  check(written === out.length);
  return out.buffer;
}

function check(holds: boolean): void {
  if (!holds) throw new Error("a compressed packet is damaged");
}
