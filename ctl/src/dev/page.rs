//! Serves the folder that the setting `page` names, and the test player, over HTTP/1.1. `proxy` accepts the connections.
//! Each request reads its file anew, so a page needs no build and no node.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    header::{self, HeaderValue},
    http::request::Parts,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use percent_encoding::percent_decode_str;
use tokio::{net::TcpStream, sync::watch, task::spawn_blocking};

use super::{layout::Layout, player};

/// A file is read whole. A larger one is answered with an error.
const MAX_FILE_BYTES: u64 = 256 << 20;
const TEXT: &str = "text/plain; charset=utf-8";

type Reply = Response<Full<Bytes>>;

/// Answers the requests of one connection. `manifest` is for the test player.
pub async fn serve(
    client: TcpStream,
    layout: Layout,
    folder: watch::Receiver<Option<PathBuf>>,
    manifest: PathBuf,
) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (request, _) = request.into_parts();
        let (folder, manifest) = (folder.borrow().clone(), manifest.clone());
        spawn_blocking(move || answer(&request, layout, folder.as_deref(), &manifest))
    });
    // With a timer, hyper closes a connection that sends no request for 30 s.
    let connection =
        http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(client), service);
    let _the_browser_sees_it = connection.await;
}

fn answer(request: &Parts, layout: Layout, folder: Option<&Path>, manifest: &Path) -> Reply {
    // Another site could point its own name at this machine, and then read the files (DNS rebinding).
    let host = request.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let origins = layout.page_origins();
    if !origins.contains(&format!("http://{host}")) {
        return reply(StatusCode::FORBIDDEN, TEXT, format!("open this page at {}", origins[0]));
    }
    if request.method != Method::GET && request.method != Method::HEAD {
        let mut refusal = reply(StatusCode::METHOD_NOT_ALLOWED, TEXT, "this port only serves files");
        refusal.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return refusal;
    }
    let path = request.uri.path();
    if let Some(name) = path.strip_prefix(player::PATH) {
        let name = if name.is_empty() { "index.html" } else { name };
        let mut found = player::read(name, layout, manifest).map_or_else(
            |e| failure(&e, path),
            |bytes| reply(StatusCode::OK, content_type(Path::new(name)), bytes),
        );
        found.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(player::POLICY));
        return found;
    }
    let Some(folder) = folder else {
        let how = "no page; in Cargo.toml, set page = \"FOLDER\" under [package.metadata.millet.dev]";
        return reply(StatusCode::NOT_FOUND, TEXT, how);
    };
    read(folder, path).unwrap_or_else(|e| failure(&e, &format!("{path} in {}", folder.display())))
}

fn failure(e: &io::Error, file: &str) -> Reply {
    let is_missing = matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
    let status = if is_missing { StatusCode::NOT_FOUND } else { StatusCode::INTERNAL_SERVER_ERROR };
    reply(status, TEXT, format!("{file}: {e}"))
}

fn read(folder: &Path, path: &str) -> io::Result<Reply> {
    let refuse = |why: &str| Err(io::Error::new(io::ErrorKind::NotFound, why));
    let folder = fs::canonicalize(folder)?;
    let mut named = folder.clone();
    for name in percent_decode_str(path).decode_utf8_lossy().split('/').filter(|name| !name.is_empty()) {
        // On Windows, `\` and `:` can name another drive or machine.
        if name.starts_with('.') || name.contains(['\\', ':', '\0']) {
            return refuse("a name may not begin with a dot, or hold a backslash, colon or NUL");
        }
        named.push(name);
    }
    if path.ends_with('/') {
        named.push("index.html");
    }
    let file = fs::canonicalize(&named)?;
    if !file.starts_with(&folder) {
        return refuse("a link leads out of the folder");
    }
    let metadata = fs::metadata(&file)?;
    if !metadata.is_file() {
        return refuse("not a file; a folder's address ends with /");
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err(io::Error::other(format!("over {MAX_FILE_BYTES} bytes; use another file server")));
    }
    Ok(reply(StatusCode::OK, content_type(&named), fs::read(&file)?))
}

fn reply(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply: Reply = Response::new(Full::new(body.into()));
    *reply.status_mut() = status;
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    reply
}

fn content_type(file: &Path) -> &'static str {
    match file.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase().as_str() {
        "html" | "htm" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "txt" | "md" | "ts" => TEXT,
        "json" | "map" => "application/json",
        "webmanifest" => "application/manifest+json",
        "wasm" => "application/wasm",
        "xml" => "application/xml",
        "avif" => "image/avif",
        "gif" => "image/gif",
        "ico" => "image/x-icon",
        "jpg" | "jpeg" => "image/jpeg",
        "png" => "image/png",
        "svg" => "image/svg+xml",
        "webp" => "image/webp",
        "mp3" => "audio/mpeg",
        "ogg" => "audio/ogg",
        "wav" => "audio/wav",
        "mp4" => "video/mp4",
        "webm" => "video/webm",
        "otf" => "font/otf",
        "ttf" => "font/ttf",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}
