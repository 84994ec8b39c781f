//! A stream as server-sent events: on a bare socket, with curl, and with an `EventSource` in Chromium.

use std::{path::Path, time::Duration};

use millet::{
    Node,
    all::*,
    config::Config,
    stream::{News, Page},
};
use millet_testkit::skip;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use super::{TOKEN, api, config, run, says, secured};

const PATIENCE: Duration = Duration::from_secs(120);
/// Text that would end an event and forge another, if it were not escaped.
const ODD: &str = "a\n\nevent: end\r\nid: x\r\0 ä\u{2028}";

#[derive(Grain)]
struct Log {
    lines: Vec<String>,
    news: News,
}

#[millet::grain(name = "clients.Log", key = text)]
impl Log {
    #[outside]
    async fn append(&mut self, lines: Vec<String>) {
        self.lines.extend(lines);
        self.news.announce();
    }

    /// Two lines a page, from now if `from` is missing. The line "stop" is the last, and "fail" is an error.
    #[stream]
    #[outside]
    async fn follow(&self, from: Option<usize>) -> Result<Page<String, log::FollowArgs>, String> {
        let more = |lines, from| Page::more(lines, log::FollowArgs { from: Some(from) });
        let Some(from) = from else { return Ok(more(Vec::new(), self.lines.len())) };
        let lines: Vec<_> = self.lines.iter().skip(from).take(2).cloned().collect();
        let next = from + lines.len();
        match lines.last().map(String::as_str) {
            None => Ok(Page::wait(&self.news)),
            Some("stop") => Ok(Page::last(lines)),
            Some("fail") => Err(ODD.into()),
            Some(_) => Ok(more(lines, next)),
        }
    }

    /// The name of the caller's token, on each of two pages.
    #[stream]
    #[outside]
    async fn reader(&self, ctx: &Ctx<Self>, again: bool) -> Page<Option<String>, log::ReaderArgs> {
        let name = vec![ctx.caller().map(|caller| caller.name)];
        if again { Page::more(name, log::ReaderArgs { again: false }) } else { Page::last(name) }
    }

    #[stream]
    async fn for_grains(&self) -> Page<String, log::ForGrainsArgs> {
        Page::last(Vec::new())
    }
}

async fn node(dir: &Path, change: impl FnOnce(&mut Config)) -> Node {
    let node = Node::builder().config(config(dir, change)).grain::<Log>().identify_callers::<LogService>();
    node.start().await.unwrap_or_else(|e| panic!("{e}"))
}

async fn append(node: &Node, key: &str, lines: &[&str]) {
    let lines = lines.iter().map(ToString::to_string).collect();
    node.get::<Log>(key).append(lines).await.expect("appended");
}

/// The id of the page before line `from`, which is also the query's `args` for that line.
fn id(from: usize) -> String {
    format!("%7B%22from%22%3A{from}%7D")
}

/// A response by HTTP/1.0, whose body has no chunks.
struct Answer {
    head: String,
    body: BufReader<TcpStream>,
}

impl Answer {
    async fn to(node: &Node, path: &str, headers: &str) -> Self {
        let mut body = BufReader::new(TcpStream::connect(api(node)).await.expect("it listens"));
        let request =
            format!("GET /clients.Log/{path} HTTP/1.0\r\naccept: text/event-stream\r\n{headers}\r\n");
        body.write_all(request.as_bytes()).await.expect("sent");
        let mut answer = Self { head: String::new(), body };
        answer.head = answer.through("\r\n\r\n").await;
        answer
    }

    /// The text up to and with `end`, or else all that is left.
    async fn through(&mut self, end: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(end) {
            if timeout(PATIENCE, self.body.read_line(&mut text)).await.expect("in time").expect("text") == 0 {
                break;
            }
        }
        text
    }

    /// The next event without comments and `retry`; empty at the end of the response.
    async fn event(&mut self) -> String {
        let text = self.through("\n\n").await;
        text.split_inclusive('\n').filter(|line| !line.starts_with([':', 'r'])).collect()
    }

    fn status(&self) -> &str {
        &self.head[9..12]
    }
}

const END: &str = "event: end\nid: closed\ndata: {}\n\n";

fn page(id: &str, items: &[&str]) -> String {
    format!("id: {id}\ndata: {}\n\n", json!(items))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_goes_on_from_the_id_of_any_event() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path(), |_| {}).await;
    append(&node, "a", &["one", ODD, "three"]).await;
    let path = format!("a/follow?args={}", id(0));
    let (mut all, mut from_now) =
        (Answer::to(&node, &path, "").await, Answer::to(&node, "a/follow", "").await);
    for header in ["content-type: text/event-stream", "cache-control: no-store", "x-accel-buffering: no"] {
        assert!(all.head.contains(header), "{}", all.head);
    }
    assert_eq!(
        [all.event().await, all.event().await],
        [page(&id(2), &["one", ODD]), page(&id(3), &["three"])]
    );
    assert_eq!(
        from_now.event().await,
        page(&id(3), &[]),
        "a reader that loses its connection now loses nothing"
    );

    append(&node, "a", &["stop"]).await;
    let rest = [page(&id(3), &["three"]), page("last", &["stop"]), END.into(), String::new()];
    let resumed = async |id: &str| Answer::to(&node, &path, &format!("last-event-id: {id}\r\n")).await;
    for (mut reader, wanted) in [
        (all, &rest[1..]),
        (from_now, &rest[1..]),
        (resumed(&id(3)).await, &rest[1..]),
        (resumed(&id(2)).await, &[page("last", &["three", "stop"]), END.into()][..]),
        (resumed("last").await, &rest[2..]),
    ] {
        for event in wanted {
            assert_eq!(&reader.event().await, event);
        }
    }
    assert_eq!(resumed("closed").await.status(), "204");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_is_the_last_event_but_a_leaving_node_sends_none() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path(), |_| {}).await;
    append(&node, "a", &["fail"]).await;
    let mut failed = Answer::to(&node, &format!("a/follow?args={}", id(0)), "").await;
    let event = failed.event().await;
    let error = event.strip_prefix("event: failure\nid: closed\ndata: ").unwrap_or_else(|| panic!("{event}"));
    let error: Value = serde_json::from_str(error).expect("JSON");
    assert_eq!((&error["kind"], &error["error"]), (&json!("App"), &json!(ODD)));
    assert_eq!(failed.event().await, "");

    let mut open = Answer::to(&node, "b/follow", "").await;
    assert_eq!(open.event().await, page(&id(0), &[]));
    node.shutdown().await;
    let rest = open.through("\n\n").await;
    assert!(rest.ends_with("open the stream again\n") && rest.lines().all(|l| l.starts_with(':')), "{rest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_get_is_told_what_to_do_and_runs_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path(), |config| config.node.api_origins = vec!["https://game.example".into()]).await;
    for (path, headers, status, words) in [
        ("a/append?args=%7B%22lines%22:[]%7D", "", "400", "is no stream"),
        ("a/follow?from=0", "", "400", "args=JSON"),
        ("a/follow?args=&args=", "", "400", "each once"),
        ("a/follow?args=%7B", "", "400", "follow"),
        ("a/follow?args=%FF", "", "400", "UTF-8"),
        ("a/follow?access_token=%0A", "", "400", "control character"),
        ("a/follow?access_token=a", "authorization: Bearer a\r\n", "400", "leave one out"),
        ("a/follow", "last-event-id: 7\r\n", "400", "no id of this stream"),
        ("a/follow", "origin: https://other.example\r\n", "403", "node.api_origins"),
        ("a/follow", "sec-fetch-site: cross-site\r\n", "403", "node.api_origins"),
        // This node has no tokens, so a token proves nothing.
        ("a/follow?access_token=a", "host: other.example:7401\r\n", "403", "node.api_origins"),
    ] {
        let mut answer = Answer::to(&node, path, headers).await;
        let error = answer.through("\n").await;
        assert!(
            answer.status() == status && error.contains(words),
            "{path} {headers}: {}{error}",
            answer.head
        );
    }
    assert_eq!(node.stats().now().turns, 0);
    for headers in [
        "host: localhost:7401\r\n",
        "host: [::1]\r\n",
        "host: game.example\r\nsec-fetch-site: same-origin\r\n",
    ] {
        assert_eq!(Answer::to(&node, "a/follow", headers).await.status(), "200", "{headers}");
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_need_the_token_and_the_mark_that_pages_need() {
    let curl = Path::new("curl");
    if !run(curl, &["--version"])
        .await
        .is_some_and(|out| String::from_utf8_lossy(&out.stdout).contains("HTTP2"))
    {
        return skip("events_need_the_token_and_the_mark_that_pages_need", "curl with HTTP/2");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let (change, authority) = secured(dir.path());
    let node = node(dir.path(), change).await;
    let (header, json) = (format!("authorization: Bearer {TOKEN}"), r#"{"again": true}"#);
    let query = format!("?args=%7B%22again%22:+true%7D&access_token={TOKEN}");
    for version in ["--http1.1", "--http2"] {
        let read = async |path: &str, more: &[&str]| {
            let url = format!("https://{}/clients.Log/a/{path}", api(&node));
            let args = [version, "-sS", "--cacert", &authority, "-H", "accept: text/event-stream", &url];
            says(curl, &[&args[..], more].concat(), true).await
        };
        let pages = [page("%7B%22again%22%3Afalse%7D", &["shop"]), page("last", &["shop"])].concat();
        let events = format!("retry: 1000\n{pages}{END}");
        assert_eq!(read(&format!("reader{query}"), &["-H", "sec-fetch-site: cross-site"]).await, events);
        assert_eq!(read("reader", &["-H", &header, "-d", json]).await, events);
        assert_eq!(read("append", &["-H", &header, "-d", r#"{"lines": []}"#]).await, "null\n");
        assert!(read("follow", &[]).await.contains("Unauthenticated"));
        assert!(read("follow?access_token=a-token-of-nobody-00001", &[]).await.contains("Unauthenticated"));
        assert!(read("for_grains", &["-H", &header]).await.contains("PermissionDenied"));
    }
    node.shutdown().await;
}

/// Shows what each URL's `EventSource` has heard when it stops by itself. Until then an image holds back the page's load.
const PAGE: &str = r#"<meta charset="utf-8"><body><img src="SILENT"><script>
const read = (url) => new Promise((done) => {
  const source = new EventSource(url), heard = [];
  source.onmessage = (event) => heard.push(...JSON.parse(event.data));
  source.addEventListener("end", () => heard.push("the end"));
  source.addEventListener("failure", (event) => heard.push(JSON.parse(event.data).kind));
  source.onerror = () => source.readyState === EventSource.CLOSED && done(heard);
});
Promise.all(URLS.map(read)).then((all) => {
  document.body.append(JSON.stringify(all));
  document.images[0].src = "data:,";
});
</script>"#;

/// Passes connections on to `node`, and cuts the first response that has "three" within that word.
async fn cut_once(proxy: TcpListener, node: String) -> TcpListener {
    let (mut browser, _) = proxy.accept().await.expect("the browser");
    let mut node = TcpStream::connect(node).await.expect("it listens");
    let ((mut asked, mut to_browser), (mut answer, mut to_node)) = (browser.split(), node.split());
    let cut = async {
        let mut bytes = Vec::new();
        while !bytes.ends_with(b"thr") {
            bytes.push(answer.read_u8().await.expect("the second page"));
        }
        to_browser.write_all(&bytes).await.expect("passed on");
    };
    tokio::select! { () = cut => proxy, ended = tokio::io::copy(&mut asked, &mut to_node) => panic!("{ended:?}") }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_source_resumes_a_cut_stream_and_stops_at_its_end() {
    let chromium = Path::new("chromium");
    if run(chromium, &["--version"]).await.is_none() {
        return skip("an_event_source_resumes_a_cut_stream_and_stops_at_its_end", "chromium");
    }
    let dir = tempfile::tempdir().expect("a folder");
    // The origin of a file is "null".
    let node = node(dir.path(), |config| config.node.api_origins = vec!["null".into()]).await;
    append(&node, "a", &["one", ODD, "three", "four", "stop"]).await;
    append(&node, "b", &["one", "two", "fail"]).await;
    let bind = async || TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (proxy, silent, direct) = (bind().await, bind().await, api(&node));
    let [through_proxy, silence] = [&proxy, &silent].map(|at| at.local_addr().expect("bound").to_string());
    let urls = [(&through_proxy, "a"), (&direct, "b")]
        .map(|(at, key)| format!("http://{at}/clients.Log/{key}/follow?args={}", id(0)));
    let proxy = tokio::spawn(async move {
        let proxy = cut_once(proxy, direct.clone()).await;
        while let Ok((mut browser, _)) = proxy.accept().await {
            let mut node = TcpStream::connect(&direct).await.expect("it listens");
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut browser, &mut node).await });
        }
    });
    let html = PAGE.replace("URLS", &json!(urls).to_string()).replace("SILENT", &format!("http://{silence}"));
    std::fs::write(dir.path().join("page.html"), html).expect("written");
    let folder = dir.path().display();
    let (profile, page) = (format!("--user-data-dir={folder}/profile"), format!("file://{folder}/page.html"));
    let alone =
        ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
    let args = ["--headless", "--no-sandbox", "--timeout=120000", "--dump-dom", &profile, &page];
    let shown = says(chromium, &[&alone[..], &args].concat(), true).await;
    let heard = json!([["one", ODD, "three", "four", "stop", "the end"], ["one", "two", "App"]]);
    assert!(shown.contains(&heard.to_string()), "{shown}");
    proxy.abort();
    node.shutdown().await;
}
