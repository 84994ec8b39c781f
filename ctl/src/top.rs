//! `milletctl top`: a live view of nodes and the busiest grains, drawn anew each second. Without a terminal it
//! prints its frames one after another.

use std::{
    io::{self, IsTerminal as _, Read as _},
    time::Duration,
};

use clap::Args;
use millet_proto::admin::{GetStatusResponse, GrainOrder, ListGrainsRequest, ListGrainsResponse, Page};
use millet_world::terminal::{self, SingleKeys};
use tokio::sync::mpsc;

use crate::{
    exit::{Exit, Trouble, one_line},
    grain::GRAINS,
    output::{Done, Grid, Output, print},
    session::Session,
    status,
    text::{clean, parse_span},
};

/// Grains that a frame shows. More do not fit on a screen.
const GRAINS_SHOWN: u32 = 15;
/// Keys that wait to be looked at; more are dropped.
const KEYS: usize = 8;

/// Of a terminal that does not know its size.
const ROWS: usize = 24;

/// How often, and how long.
#[derive(Args)]
pub struct Top {
    /// Between two frames.
    #[arg(long, value_name = "SPAN", default_value = "1s", value_parser = parse_span)]
    interval: Duration,
    /// Ends after so many frames [default: without a terminal 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
}

pub(crate) async fn run(top: &Top, session: &Session) -> Result<Done, Trouble> {
    if session.form.output != Output::Table {
        let next = "take milletctl status or grain list --sort mailbox";
        return Err(Trouble::usage("top has one form", next));
    }
    let is_live = io::stdout().is_terminal();
    let count = top.count.unwrap_or(if is_live { u32::MAX } else { 1 });
    // The first frame before the screen is taken: an error stays readable.
    let mut frame = frame(session).await;
    if let Err(trouble) = frame {
        return Err(trouble);
    }
    let screen = if is_live { Some(Screen::take()?) } else { None };
    let mut keys = screen.as_ref().map(|_| keys());
    for shown in 1..=count {
        let text = match frame {
            Ok(text) => text,
            Err(trouble) => format!("{}\n at: {}\n", one_line(&trouble.what), clean(&trouble.at)),
        };
        print(&if is_live { Screen::draw(&text) } else { text })?;
        if shown == count || is_quit(&mut keys, top.interval).await {
            break;
        }
        frame = self::frame(session).await;
    }
    drop(screen);
    Ok(Done::Printed)
}

async fn frame(session: &Session) -> Result<String, Trouble> {
    let status = status::ask(session).await?;
    let page = Page { size: GRAINS_SHOWN, token: String::new() };
    let ask = ListGrainsRequest { filter: None, order: GrainOrder::Mailbox.into(), page: Some(page) };
    let mut grains = session.grains().await?;
    let busiest = session.read(grains.list_grains(ask)).await?;
    Ok(draw(&status, &busiest, session.form.colour.0))
}

fn draw(status: &GetStatusResponse, busiest: &ListGrainsResponse, colour: bool) -> String {
    let shown = busiest.grains.len().min(GRAINS_SHOWN as usize);
    let parts = [
        status::headline(status, colour),
        status::warnings(status, colour),
        status::nodes(status),
        Grid::of(&busiest.grains[..shown], GRAINS).plain(),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Waits for the next frame's time. True if somebody wants no more.
async fn is_quit(keys: &mut Option<mpsc::Receiver<u8>>, interval: Duration) -> bool {
    let pause = tokio::time::sleep(interval);
    tokio::pin!(pause);
    loop {
        let Some(open) = keys else {
            pause.await;
            return false;
        };
        tokio::select! {
            () = &mut pause => return false,
            key = open.recv() => match key {
                Some(b'q' | b'Q' | 3 | 4) => return true,
                Some(_) => {}
                None => *keys = None,
            },
        }
    }
}

/// Keys as they are pressed. The thread ends with the process: nothing else ends a read of a terminal.
fn keys() -> mpsc::Receiver<u8> {
    let (tell, keys) = mpsc::channel(KEYS);
    std::thread::spawn(move || {
        for key in io::stdin().lock().bytes() {
            match key {
                Ok(key) => {
                    let _ = tell.try_send(key);
                }
                Err(_) => return,
            }
        }
    });
    keys
}

/// The terminal's second screen, without echo; given back when dropped, also by ctrl-c.
struct Screen {
    _keys: Option<SingleKeys>,
}

impl Screen {
    fn take() -> Result<Self, Trouble> {
        let keys = SingleKeys::begin()
            .map_err(|e| Trouble::new(Exit::Failed, format!("the terminal: {e}"), "take --count 1 | cat"))?;
        print("\x1b[?1049h\x1b[?25l")?;
        Ok(Self { _keys: keys })
    }

    /// As many lines as there is room for, each to its end.
    fn draw(text: &str) -> String {
        let rows = terminal::rows().filter(|rows| *rows > 1).unwrap_or(ROWS);
        let lines: String = text.lines().take(rows - 1).map(|line| format!("{line}\x1b[K\n")).collect();
        format!("\x1b[H{lines}\x1b[J")
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = print("\x1b[?25h\x1b[?1049l");
    }
}
