//! As much of the NATS client protocol as the benchmark needs. It blocks, and writes only before it has to wait.

use std::{
    io::{BufRead, BufReader, BufWriter, Read, Write},
    net::TcpStream,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

const BUFFER_BYTES: usize = 256 * 1024;

/// A connection with one subject for all replies.
pub struct Connection {
    reader: BufReader<TcpStream>,
    writer: BufWriter<TcpStream>,
    inbox: String,
    line: String,
    body: Vec<u8>,
}

/// A received message.
pub struct Message<'a> {
    /// The subject that acknowledges it, or nothing.
    pub reply: &'a str,
    pub body: &'a str,
}

impl Connection {
    /// Connects. A later read fails after `patience`.
    pub fn open(address: &str, patience: Duration) -> Result<Self> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(patience))?;
        let inbox = format!("inbox{}", socket.local_addr()?.port());
        let mut writer = BufWriter::with_capacity(BUFFER_BYTES, socket.try_clone()?);
        write!(writer, "CONNECT {{\"verbose\":false,\"pedantic\":false}}\r\nSUB {inbox} 1\r\n")?;
        let reader = BufReader::with_capacity(BUFFER_BYTES, socket);
        Ok(Self { reader, writer, inbox, line: String::new(), body: Vec::new() })
    }

    /// Publishes a message that asks for a reply.
    pub fn publish(&mut self, subject: &str, body: &str) -> Result<()> {
        Ok(write!(self.writer, "PUB {subject} {} {}\r\n{body}\r\n", self.inbox, body.len())?)
    }

    /// Acknowledges a message by its [`Message::reply`].
    pub fn acknowledge(&mut self, reply: &str) -> Result<()> {
        Ok(write!(self.writer, "PUB {reply} 0\r\n\r\n")?)
    }

    /// Calls JetStream's API. No other reply may be under way.
    pub fn request(&mut self, path: &str, body: &str) -> Result<Value> {
        self.publish(&format!("$JS.API.{path}"), body)?;
        let answer: Value = serde_json::from_str(self.receive()?.body)?;
        ensure!(answer["error"].is_null(), "{path}: {}", answer["error"]);
        Ok(answer)
    }

    /// Waits for the next message.
    pub fn receive(&mut self) -> Result<Message<'_>> {
        loop {
            if self.reader.buffer().is_empty() {
                self.writer.flush()?;
            }
            self.line.clear();
            self.reader.read_line(&mut self.line).context("waiting for NATS")?;
            match self.line.split_ascii_whitespace().next() {
                Some("MSG") => break,
                Some("PING") => self.writer.write_all(b"PONG\r\n")?,
                Some("INFO") => {}
                Some(_) => bail!("NATS says {:?}", self.line),
                None => bail!("NATS has closed the connection"),
            }
        }
        // MSG SUBJECT SUBSCRIPTION [REPLY] BYTES
        let mut words = self.line.split_ascii_whitespace();
        let bytes: usize = words.next_back().unwrap_or_default().parse()?;
        self.body.resize(bytes + "\r\n".len(), 0);
        self.reader.read_exact(&mut self.body)?;
        Ok(Message { reply: words.nth(3).unwrap_or_default(), body: str::from_utf8(&self.body[..bytes])? })
    }
}
