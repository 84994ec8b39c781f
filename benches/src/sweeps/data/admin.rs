//! An operator's requests to the first member: a backup, a new member, another leader. All of them block.

use std::{
    io::{self, Read},
    net::TcpStream,
    time::Duration,
};

use anyhow::{Result, ensure};
use bytes::{Buf as _, Bytes};
use millet_proto::{
    backup::Reader,
    wire::{
        AddMemberRequest, BackupPiece, BackupRequest, ReplaceMemberRequest, TransferLeadershipRequest,
        members_client::MembersClient,
    },
};
use tonic::{Streaming, transport::Channel};

use super::{player::BYTES, rig::wait};
use crate::host::Members;

/// How long a replacement may take.
const REPLACE_LIMIT_MS: u64 = 1_800_000;

/// Sends the requests.
pub struct Admin {
    url: String,
    cluster: String,
}

impl Admin {
    /// For the cluster of these members.
    pub fn of(members: &Members) -> Self {
        Self { url: format!("http://{}", members.address()), cluster: members.cluster() }
    }

    fn connect(&self) -> Result<MembersClient<Channel>> {
        Ok(wait(MembersClient::connect(self.url.clone()))?)
    }

    /// Takes a backup without storing it. Checks every frame, its end, and that it is large enough for `players`.
    pub fn back_up(&self, players: u64) -> Result<()> {
        let mut client = self.connect()?;
        let pieces = wait(client.backup(BackupRequest { cluster: self.cluster.clone() }))?.into_inner();
        let mut reader = Reader::new(Download { pieces, rest: Bytes::new() })?;
        while reader.next_section()?.is_some() {}
        let bytes = reader.offset();
        // Values are compressed.
        ensure!(bytes >= players * BYTES / 4, "a backup of {players} players has only {bytes} bytes");
        Ok(())
    }

    /// Adds the fresh member that is starting at `addr`.
    pub fn add(&self, addr: &str) -> Result<()> {
        wait_for_listener(addr);
        let request =
            AddMemberRequest { cluster: self.cluster.clone(), addr: addr.into(), ..Default::default() };
        wait(self.connect()?.add(request))?;
        Ok(())
    }

    /// Replaces the member with this id by the fresh one that is starting at `addr`.
    pub fn replace(&self, member: u64, addr: &str) -> Result<()> {
        wait_for_listener(addr);
        let request = ReplaceMemberRequest {
            cluster: self.cluster.clone(),
            member,
            addr: addr.into(),
            limit_ms: REPLACE_LIMIT_MS,
            ..Default::default()
        };
        let changed = wait(self.connect()?.replace(request))?.into_inner();
        ensure!(changed.done, "member {member} is not replaced: {}", changed.text);
        Ok(())
    }

    /// Makes the member with the id `to` the leader of a group.
    pub fn transfer(&self, group: u32, to: u64) -> Result<()> {
        let cluster = self.cluster.clone();
        let request = TransferLeadershipRequest { cluster, group: Some(group), to, ..Default::default() };
        wait(self.connect()?.transfer(request))?;
        Ok(())
    }
}

fn wait_for_listener(addr: &str) {
    millet_testkit::until(
        "the new member listens",
        || TcpStream::connect(addr).is_ok(),
        Duration::from_secs(60),
    );
}

/// The stream of a backup, read as a file.
struct Download {
    pieces: Streaming<BackupPiece>,
    rest: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(piece) = wait(self.pieces.message()).map_err(io::Error::other)? else { return Ok(0) };
            self.rest = piece.data;
        }
        let count = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
