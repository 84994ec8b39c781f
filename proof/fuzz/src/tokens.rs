//! JSON web tokens of players and operators, and the files and key sets that verify them.

use millet_ports::security::fuzzing::{KEY_FILE, accepts, sign};

use crate::bytes::{Input, piece};

const HEADER: &[u8] = br#"{"alg":"HS256","kid":"a","typ":"JWT"}"#;
const CLAIMS: &[u8] = br#"{"sub":"ada","aud":["game"],"iss":"i","exp":9.5,"nbf":0,"iat":1,"role":"view",
    "client_id":"c","millet_device":"phone","millet_channels":2}"#;

pub(crate) fn run(input: &[u8]) {
    let mut input = Input(input);
    let (is_signed, first, second) = (input.byte() & 1 == 0, input.piece(), input.rest());
    if !is_signed {
        accepts(second, first);
        return;
    }
    let mut token = sign(first, second).into_bytes();
    if accepts(KEY_FILE, &token).contains(&true) {
        let at = second.iter().map(|byte| usize::from(*byte)).sum::<usize>() % token.len();
        token[at] ^= 1;
        assert_eq!(accepts(KEY_FILE, &token), [false; 2], "a changed token was accepted");
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    assert_eq!(accepts(KEY_FILE, sign(HEADER, CLAIMS).as_bytes()), [true; 2]);
    let (point, modulus) = ("w".repeat(43), "w".repeat(342));
    let set = |members: String| format!(r#"{{"keys":[{{"kid":"a","use":"sig",{members}}}]}}"#);
    let files = [
        ("HS256", String::from_utf8_lossy(KEY_FILE).into()),
        ("HS256", set(format!(r#""kty":"oct","k":"{point}""#))),
        ("RS256", set(format!(r#""kty":"RSA","n":"{modulus}","e":"AQAB""#))),
        ("ES256", set(format!(r#""kty":"EC","crv":"P-256","x":"{point}","y":"{point}""#))),
        ("EdDSA", set(format!(r#""kty":"OKP","crv":"Ed25519","x":"{point}""#))),
        (
            "EdDSA",
            format!("-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{point}=\n-----END PUBLIC KEY-----\n"),
        ),
    ];
    let mut all = vec![[&[0][..], &piece(HEADER), CLAIMS].concat()];
    all.extend(files.map(|(algorithm, file)| {
        let token = sign(format!(r#"{{"alg":"{algorithm}"}}"#).as_bytes(), CLAIMS);
        [&[1][..], &piece(token.as_bytes()), file.as_bytes()].concat()
    }));
    all
}
