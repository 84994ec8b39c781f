//! The files of the page. They are served as they are written, so building a node needs no other tool.

macro_rules! files {
    ($($name:literal),+ $(,)?) => {
        &[$(($name, include_str!(concat!("../../../page/", $name)))),+]
    };
}

const FILES: &[(&str, &str)] = files![
    "index.html",
    "console.css",
    "icon.svg",
    "acts.js",
    "api.js",
    "chart.js",
    "dom.js",
    "format.js",
    "main.js",
    "page.js",
    "panels.js",
    "widgets.js",
    "views/activity.js",
    "views/events.js",
    "views/grain.js",
    "views/grains.js",
    "views/history.js",
    "views/indexes.js",
    "views/messages.js",
    "views/nodes.js",
    "views/players.js",
    "views/ring.js",
    "views/tasks.js",
];

/// A file's content type and text.
pub(super) fn find(name: &str) -> Option<(&'static str, &'static str)> {
    find_in(FILES, if name.is_empty() { "index.html" } else { name })
}

pub(super) fn find_in(files: &[(&str, &'static str)], name: &str) -> Option<(&'static str, &'static str)> {
    let &(_, text) = files.iter().find(|(known, _)| *known == name)?;
    let content = match name.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some((content, text))
}
