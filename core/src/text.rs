//! Text files as people save them: settings, tokens, certificates, contracts, arguments of calls. Whoever reads one
//! hands its bytes in here, so that a file is read the same way wherever it is named. No files are opened here.

use std::{
    borrow::Cow,
    io::{self, Read as _},
};

/// How a file in UTF-8 may begin; some editors of Windows write it.
const MARK: &[u8] = b"\xEF\xBB\xBF";

/// Why a file is no text. To be read after the file's name; never quotes what it holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NotText {
    /// Windows calls it "Unicode".
    #[error("is saved as UTF-16; save it as UTF-8")]
    Utf16,
    /// Another encoding, or no text at all.
    #[error("is not UTF-8 in line {line}; save it as UTF-8")]
    Encoding {
        /// The first line that is not UTF-8, counted from 1.
        line: usize,
    },
}

/// The text of a file: without a byte order mark, and with `\n` at the end of each line, whatever it was. Blanks stay:
/// only the reader knows what they mean.
///
/// # Errors
/// The file is not UTF-8.
///
/// ```
/// use millet_core::text;
/// assert_eq!(text::read(b"\xEF\xBB\xBFone\r\ntwo\r\n").unwrap(), "one\ntwo\n");
/// let notepad = text::read(b"\xFF\xFEa\0").unwrap_err();
/// assert_eq!(notepad.to_string(), "is saved as UTF-16; save it as UTF-8");
/// ```
pub fn read(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let bytes = unmarked(bytes);
    if is_utf16(bytes) {
        return Err(NotText::Utf16);
    }
    let text = std::str::from_utf8(bytes).map_err(|e| {
        let before = &bytes[..e.valid_up_to()];
        NotText::Encoding { line: 1 + before.iter().filter(|byte| **byte == b'\n').count() }
    })?;
    Ok(lines_ended(text))
}

/// PEM as people paste it: also indented, and with BEGIN and END in one line. What stands around the sections may be in
/// any encoding.
///
/// # Errors
/// The file is UTF-16.
pub fn read_pem(bytes: &[u8]) -> Result<Vec<u8>, NotText> {
    const EDGE: &str = "-----";
    let bytes = unmarked(bytes);
    if is_utf16(bytes) {
        return Err(NotText::Utf16);
    }
    let text = String::from_utf8_lossy(bytes);
    let mut pem = String::with_capacity(text.len() + 64);
    for line in lines_ended(&text).lines().map(str::trim) {
        // BEGIN and END lines are all that five hyphens stand around.
        let parts: Vec<&str> = line.split(EDGE).collect();
        let is_label = |part: &str| part.starts_with("BEGIN ") || part.starts_with("END ");
        for (i, part) in parts.iter().enumerate() {
            match is_label(part) && i > 0 && i + 1 < parts.len() {
                true => pem.extend([EDGE, part, EDGE, "\n"]),
                false if !part.trim().is_empty() => pem.extend([part.trim(), "\n"]),
                false => {}
            }
        }
    }
    Ok(pem.into_bytes())
}

/// The same bytes without a byte order mark: for parsers that check the encoding themselves.
pub fn unmarked(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(MARK).unwrap_or(bytes)
}

/// Everything that `source` has, if it is no more than `most` bytes: the wrong file may be large, or never end.
///
/// # Errors
/// It cannot be read, or has more.
pub fn at_most(most: usize, source: impl io::Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(most).unwrap_or(u64::MAX).saturating_add(1);
    source.take(limit).read_to_end(&mut bytes)?;
    match bytes.len() > most {
        true => Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("it has more than the limit of {most} bytes; name another file"),
        )),
        false => Ok(bytes),
    }
}

/// By its mark, or by the zeros that ASCII has there.
fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, _, ..] | [_, 0, ..])
}

fn lines_ended(text: &str) -> Cow<'_, str> {
    match text.contains('\r') {
        true => text.replace("\r\n", "\n").replace('\r', "\n").into(),
        false => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_reads_the_same_however_it_was_saved() {
        for saved in ["a\nb\n", "\u{feff}a\nb\n", "a\r\nb\r\n", "a\rb\r", "\u{feff}a\r\nb\r\n"] {
            assert_eq!(read(saved.as_bytes()).as_deref(), Ok("a\nb\n"), "{saved:?}");
        }
        assert_eq!(read(b"").as_deref(), Ok(""));
        assert_eq!(read("ä\u{feff} \n".as_bytes()).as_deref(), Ok("ä\u{feff} \n"), "only at the beginning");
    }

    #[test]
    fn another_encoding_is_named_and_its_text_is_not() {
        for utf16 in [&b"\xFF\xFEa\0b\0"[..], b"\xFE\xFF\0a", b"a\0b\0", b"\0a\0b"] {
            assert_eq!(read(utf16), Err(NotText::Utf16), "{utf16:?}");
            assert_eq!(read_pem(utf16), Err(NotText::Utf16), "{utf16:?}");
        }
        assert_eq!(read(b"one\ntwo\ncaf\xe9\n"), Err(NotText::Encoding { line: 3 }));
    }

    #[test]
    fn a_pem_section_is_found_wherever_it_was_pasted() {
        let good = "-----BEGIN PUBLIC KEY-----\nAAAA\nBBBB\n-----END PUBLIC KEY-----\n";
        let indented = good.replace('\n', "\n    ");
        for pasted in [
            good.to_owned(),
            format!("\u{feff}{good}"),
            good.replace('\n', "\r\n"),
            indented.clone(),
            format!("  {indented}"),
            good.replace('\n', " "),
            format!("{good}   "),
        ] {
            let read = String::from_utf8(read_pem(&pasted.into_bytes()).expect("text")).expect("UTF-8");
            assert_eq!(read.replace("AAAA BBBB", "AAAA\nBBBB"), good);
        }
        let joined = good.replace('\n', "");
        assert_eq!(
            read_pem(joined.as_bytes()).expect("text"),
            good.replace("AAAA\nBBBB", "AAAABBBB").as_bytes()
        );
        let noted = [&b"Gesch\xe4ft -- ours\n"[..], good.as_bytes()].concat();
        assert!(read_pem(&noted).expect("text").ends_with(good.as_bytes()), "a note in Latin-1");
    }

    #[test]
    fn what_never_ends_is_not_read_to_its_end() {
        assert_eq!(at_most(4, &b"four"[..]).expect("fits"), b"four");
        let said = at_most(4, io::repeat(0)).expect_err("too long").to_string();
        assert_eq!(said, "it has more than the limit of 4 bytes; name another file");
    }
}
