-- The tables. In all these files, an at sign stands for the schema's name.
-- Tokens and floors are 20 bytes that sort as tokens do: era, generation, index, activation.

-- One row. Commits only read it.
create table @.owner (
    is_only boolean primary key default true check (is_only),
    version int not null,
    id text not null default gen_random_uuid(),
    cluster text,
    -- Rises with each adoption, so that a new cluster's tokens are above all stored ones (P5).
    era int not null default 1,
    oldest_session bigint not null default 0,
    -- The oldest session when the last sweep began, and the hash where it goes on. Null once it has ended.
    swept_session bigint not null default 0,
    sweep_from bigint,
    is_spread boolean not null default false,
    phase text not null default 'waiting' check (phase in ('waiting', 'moving', 'done')),
    has_moved boolean not null default false,
    moved_states bigint not null default 0,
    moved_rows bigint not null default 0,
    moved_bytes bigint not null default 0
);
insert into @.owner (version) values (1);

-- Shard -1 is the floor of the whole type (R11).
create table @.floors (type text collate "C", shard bigint, floor bytea not null, primary key (type, shard));
create table @.slots (type text collate "C", slot text collate "C", primary key (type, slot));

-- Counts the write transactions of each connection. A count below the one that a node was told proves a loss (P6).
create table @.marks (id bigint primary key, count bigint not null, at timestamptz not null) with (fillfactor = 20);

-- `hash` is the grain's. A distributed engine spreads the next four tables by it (P9).
create table @.heads (
    hash bigint,
    version bigint not null default 0,
    -- Whether `value` is null. An index that named `value` would have to be updated by every save.
    is_empty boolean not null default true,
    type text collate "C",
    slot text collate "C",
    key bytea,
    -- Empty in a row that exists only because it had to be locked.
    floor bytea not null,
    writer bytea not null default '',
    value bytea,
    primary key (type, slot, key, hash)
) with (fillfactor = 70);
create index heads_empty on @.heads (hash) where is_empty;

create table @.entries (
    hash bigint,
    type text collate "C",
    slot text collate "C",
    key bytea,
    row_key bytea,
    value bytea not null,
    primary key (hash, type, slot, key, row_key)
) with (fillfactor = 85);

create table @.messages (
    hash bigint,
    type text collate "C",
    key bytea,
    -- The time when it is due, then its number.
    id bytea,
    body bytea not null,
    primary key (hash, type, key, id)
) with (autovacuum_vacuum_scale_factor = 0.02);
-- By bucket and time: see `read_due`. An index of the plain columns could be chosen to read one inbox.
create index messages_due on @.messages ((hash >> 56), substr(id, 1, 8));
-- Starts above the numbers of messages that come from the built-in store.
create sequence @.message_numbers start 4611686018427387904;
-- An unused sequence is the sign of a copy: see `numbers.rs`.
select nextval('@.message_numbers');

-- The size of an inbox is the sum of its rows here. It has one for each of the last writers that ran at the same time.
create table @.inbox_sizes (
    hash bigint,
    type text collate "C",
    key bytea,
    number bigint,
    count int not null,
    primary key (hash, type, key, number)
) with (autovacuum_vacuum_scale_factor = 0.02);

do $$ begin
    if (select 'lz4' = any (enumvals) from pg_settings where name = 'default_toast_compression') then
        alter table @.heads alter value set compression lz4;
        alter table @.entries alter value set compression lz4;
        alter table @.messages alter body set compression lz4;
    end if;
end $$;

-- How far the move has come in each type. The type '' stands for the inboxes, with the receiver's type as its `slot`.
create table @.move_cursors (type text collate "C" primary key, slot text, key bytea, is_done boolean not null);
create table @.moved_inboxes (type text collate "C", key bytea, primary key (type, key));
