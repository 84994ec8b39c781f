//! The files of the test player, a page of the console with which a developer tries a game that has no client yet.
//!
//! `milletctl dev` serves it, so no node holds it and no deployed cluster has it. It connects to the gateway with the
//! SDK, and has a player's rights only. Its sources are in `ctl/player`.

use std::{fs, io, path::Path};

use serde_json::{Value, json};

use super::layout::{Layout, Port};

/// At the page's port. A project's own files cannot have a name that begins with a dot.
pub const PATH: &str = "/.millet/player/";

const FILES: &[(&str, &[u8])] = &[
    ("index.html", include_bytes!("../../player/index.html")),
    ("main.js", include_bytes!("../../player/main.js")),
    ("names.js", include_bytes!("../../player/names.js")),
    ("player.css", include_bytes!("../../player/player.css")),
    ("player.js", include_bytes!("../../player/player.js")),
    ("routes.js", include_bytes!("../../player/routes.js")),
    ("millet.js", include_bytes!("../../templates/game/web/millet.js")),
    ("millet-views.js", include_bytes!("../../templates/game/web/millet-views.js")),
];
/// Served below `console/`.
const CONSOLE: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

pub fn address(layout: Layout) -> String {
    format!("http://{}{PATH}", layout.page())
}

/// The page loads only its own files, cannot turn text into markup, and cannot be framed.
pub const POLICY: &str = "default-src 'self'; connect-src 'self' ws:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'";

/// The file of this name. `manifest` is the file with the manifest of the build that runs.
pub fn read(name: &str, layout: Layout, manifest: &Path) -> io::Result<Vec<u8>> {
    if name == "game.json" {
        return game(layout, manifest);
    }
    let (files, name) = name.strip_prefix("console/").map_or((FILES, name), |name| (CONSOLE, name));
    let found = files.iter().find(|(known, _)| *known == name);
    found.map(|(_, bytes)| bytes.to_vec()).ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn game(layout: Layout, manifest: &Path) -> io::Result<Vec<u8>> {
    let manifest = match fs::read(manifest) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Value::Null,
        read => serde_json::from_slice(&read?)?,
    };
    let gateway = format!("ws://{}", layout.proxy(Port::Client));
    let console = format!("http://{}/console/", layout.proxy(Port::Admin));
    Ok(json!({ "gateway": gateway, "console": console, "manifest": manifest }).to_string().into())
}
