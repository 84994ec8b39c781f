-- Indexes. `core/src/store/index.rs` has their rules, and `listing.rs` the form in which commits bring entries.

-- Commits only read this. A new index is added under the exclusive lock 0, so every later commit sees it.
create table if not exists @.indexes (
    id bigint primary key,
    type text collate "C" not null,
    slot text collate "C" not null,
    -- 0 while it is filled, 1 when it is ready, 2 while it is dropped.
    phase int not null,
    revision bigint not null,
    notes bytea not null
);

-- `hash` is that of the owner's grain, so a distributed engine keeps entries beside their state (P9).
create table if not exists @.index_entries (
    hash bigint,
    id bigint,
    owner bytea not null,
    place bytea,
    value bytea not null,
    primary key (id, place, hash)
) with (autovacuum_vacuum_scale_factor = 0.02);
create index if not exists index_entries_by_owner on @.index_entries (hash, owner);

-- Spreads the grains over the workers of Citus. The small tables stay on the coordinator.
create or replace function @.spread() returns void language plpgsql as $$ begin
    perform @.take_locks('{0}', true), set_config('citus.multi_shard_modify_mode', 'sequential', true);
    perform create_distributed_table('@.heads', 'hash', colocate_with => 'none');
    perform create_distributed_table('@.entries', 'hash', colocate_with => '@.heads');
    perform create_distributed_table('@.messages', 'hash', colocate_with => '@.heads');
    perform create_distributed_table('@.inbox_sizes', 'hash', colocate_with => '@.heads');
    perform create_distributed_table('@.index_entries', 'hash', colocate_with => '@.heads');
    update @.owner set is_spread = true;
end $$;

-- A released schema may be spread already.
do $$ begin
    if (select is_spread from @.owner) then
        if not exists (select from pg_dist_partition where logicalrelid = '@.index_entries'::regclass) then
            perform create_distributed_table('@.index_entries', 'hash', colocate_with => '@.heads');
        end if;
    end if;
end $$;

-- Whether a row of a commit carries entries, and is no row of a table.
create or replace function @.is_reserved(_row_key bytea) returns boolean language sql immutable as $$
    select substr(_row_key, 1, 3) = '\xfffe69'::bytea
$$;

-- Replaces the entries of owners. With `id + 0`, no plan reads the whole index to find them. `_at_once` needs two statements
-- for all of them. It is for distinct owners, and not for a spread schema, as `saves.sql` explains.
--
-- A mark leaves the old entries. A query reads marks and entries at two instants, and must find one of them.
create or replace function @.put_listings(_hashes bigint[], _ids bigint[], _owners bytea[], _listings bytea[], _at_once boolean)
returns void language plpgsql as $$
declare
    marked constant bytea := '\x0001010000';
    -- For each entry.
    sources int[] := '{}'; places bytea[] := '{}'; vals bytea[] := '{}';
    _hash bigint; _id bigint; _owner bytea; _place bytea; _value bytea; listing bytea; next int; size int; e int := 0;
begin
    for n in 1 .. cardinality(_listings) loop
        listing := _listings[n]; next := 0;
        while next < length(listing) loop
            e := e + 1;
            sources[e] := n;
            size := get_byte(listing, next) * 256 + get_byte(listing, next + 1);
            places[e] := substr(listing, next + 3, size) || _owners[n];
            next := next + 2 + size;
            size := get_byte(listing, next) * 256 + get_byte(listing, next + 1);
            vals[e] := substr(listing, next + 3, size);
            next := next + 2 + size;
        end loop;
        continue when _at_once;
        _hash := _hashes[n]; _id := _ids[n]; _owner := _owners[n];
        if listing <> marked then
            delete from @.index_entries where hash = _hash and owner = _owner and id + 0 = _id and place <> all (places);
        end if;
        for i in 1 .. e loop
            _place := places[i]; _value := vals[i];
            insert into @.index_entries as x values (_hash, _id, _owner, _place, _value)
                on conflict (id, place, hash) do update set value = excluded.value where x.value <> excluded.value;
        end loop;
        places := '{}'; e := 0;
    end loop;
    if not _at_once then return; end if;
    delete from @.index_entries using generate_subscripts(_owners, 1) n
        where _listings[n] <> marked and hash = any (array[_hashes[n]]) and owner = _owners[n] and id + 0 = _ids[n]
            and (id, place) not in (select _ids[sources[i]], places[i] from generate_series(1, e) i);
    insert into @.index_entries as x select _hashes[n], _ids[n], _owners[n], places[i], vals[i]
        from unnest(sources) with ordinality s (n, i)
        on conflict (id, place, hash) do update set value = excluded.value where x.value <> excluded.value;
end $$;

-- The listing that a record has for an index, or null.
create or replace function @.listing_in(_record bytea, _id bigint) returns bytea language plpgsql immutable strict as $$
declare next int := 0; size int;
begin
    while next < length(_record) loop
        size := (get_byte(_record, next + 9) * 256 + get_byte(_record, next + 10)) * 256 + get_byte(_record, next + 11);
        if substr(_record, next + 1, 8) = int8send(_id) then return substr(_record, next + 13, size); end if;
        next := next + 12 + size;
    end loop;
    return null;
end $$;

-- Changes the entries of the parts that `_is_stored`. Their heads are locked. A part's rows are in the order of their keys.
create or replace function @.follow_indexes(
    _types text[], _slots text[], _keys bytea[], _hashes bigint[], _is_stored boolean[], _values bytea[],
    _row_parts int[], _row_keys bytea[], _row_values bytea[], _at_once boolean, _kept bigint[] default '{}'
) returns void language plpgsql as $$
declare
    marked constant bytea := '\x0001010000'; voided constant bytea := '\x0001020000';
    same_key constant bytea := '\xfffe6900'; record_key constant bytea := '\xfffe6901';
    ids bigint[]; types text[]; slots text[]; first_row int; last_row int := 0; r int; listing bytea; unused text;
    -- For each source whose entries are replaced.
    hashes bigint[] := '{}'; of_ids bigint[] := '{}'; owners bytea[] := '{}'; listings bytea[] := '{}'; s int := 0;
begin
    select array_agg(id), array_agg(type), array_agg(slot) into ids, types, slots from @.indexes
        where type = any (_types) and phase < 2 and id <> all (_kept);
    if ids is null then return; end if;
    for p in 1 .. cardinality(_types) loop
        first_row := last_row + 1;
        while _row_parts[last_row + 1] = p loop last_row := last_row + 1; end loop;
        continue when _is_stored[p] is not true;
        for i in 1 .. cardinality(ids) loop
            continue when slots[i] <> _slots[p] or types[i] <> _types[p];
            if _values[p] is null then
                listing := '';
            elsif _values[p] = '{"millet.rows":null}' then
                listing := voided;
            elsif substr(_values[p], 1, 15) = '{"millet.rows":' and encode(_values[p], 'escape') ~ '^[^:]*:\d+}$' then
                listing := '';
            else
                listing := marked;
                for n in first_row .. last_row loop
                    if _row_keys[n] = same_key and position(int8send(ids[i]) in _row_values[n]) > 0 then
                        listing := null;
                    elsif _row_keys[n] = record_key then
                        listing := coalesce(@.listing_in(_row_values[n], ids[i]), listing);
                    end if;
                end loop;
            end if;
            if listing is not null then
                s := s + 1; hashes[s] := _hashes[p]; of_ids[s] := ids[i]; owners[s] := _keys[p]; listings[s] := listing;
            end if;

            -- The records follow in the order of their rows.
            r := first_row;
            for n in first_row .. last_row loop
                continue when @.is_reserved(_row_keys[n]);
                while r < last_row and _row_keys[r] < record_key || _row_keys[n] loop r := r + 1; end loop;
                listing := case when _row_values[n] is null then ''
                    when _row_keys[r] = record_key || _row_keys[n] then @.listing_in(_row_values[r], ids[i]) end;
                s := s + 1; hashes[s] := _hashes[p]; of_ids[s] := ids[i];
                owners[s] := _keys[p] || _row_keys[n]; listings[s] := coalesce(listing, marked);
            end loop;
        end loop;
    end loop;
    if s > 0 then unused := @.put_listings(hashes, of_ids, owners, listings, _at_once); end if;
end $$;

create or replace function @.read_indexes(_stamp text, _type text) returns setof @.indexes language plpgsql as $$ begin
    perform @.verify(_stamp);
    return query select * from @.indexes where type = _type order by id;
end $$;

-- The page is one value: each position and each value, with four bytes of length in front. That costs less than rows do.
-- It is a procedure because a call needs no plan. Without sorts, every plan reads the index.
create or replace procedure @.read_entries(
    _stamp text, _id bigint, _start bytea, _end bytea, _is_reverse boolean, _limit bigint, _mark_limit bigint,
    inout _phase int default null, inout _marks bytea[] default null, inout _page bytea default null
) language plpgsql set enable_sort = off set jit = off as $$
declare o @.owner; unused text; found_one record;
begin
    select w as owner, i.phase into found_one from @.owner w left join @.indexes i on i.id = _id where w.is_only;
    o := found_one.owner; _phase := found_one.phase;
    if @.stamp(o) <> _stamp then
        raise 'the owner or the server has changed' using errcode = 'MI001';
    end if;
    if not o.is_spread then unused := set_config('plan_cache_mode', 'force_generic_plan', true); end if;
    select coalesce(array_agg(place), '{}') into _marks from (
        select place from @.index_entries where id = _id and place >= '\x01'::bytea order by place limit _mark_limit
    ) m;
    if _is_reverse then
        select string_agg(int4send(length(place)) || place || int4send(length(value)) || value, '') into _page from (
            select place, value from @.index_entries where id = _id and place >= _start and place < _end
            order by place desc limit _limit
        ) e;
    else
        select string_agg(int4send(length(place)) || place || int4send(length(value)) || value, '') into _page from (
            select place, value from @.index_entries where id = _id and place >= _start and place < _end
            order by place limit _limit
        ) e;
    end if;
end $$;

-- `_phase` is null if the registration stays. `outcome` is 1 if it was done, 0 if the registration is not as expected, and
-- -1 if the type has too many indexes. The sources come in the order of their locks.
create or replace procedure @.update_index(
    _stamp text, _mark bigint, _type text, _id bigint, _expected bigint, _phase int, _slot text, _revision bigint,
    _notes bytea, _most bigint, _keys bytea[], _hashes bigint[], _rows bytea[], _values bytea[], _listings bytea[],
    inout marked bigint default null, inout outcome int default 0
) language plpgsql as $$
declare
    stored @.indexes; _hash bigint; _key bytea; _row bytea; _value bytea; head record; unused text;
    owners bytea[] := '{}'; at_once boolean;
begin
    call @.begin_write();
    -- Running commits must end before an index begins or is dropped.
    perform @.take_locks('{0}', _phase is not null and (_expected is null or _phase = 2));
    perform @.verify(_stamp), @.keep_plans();
    select * into stored from @.indexes where id = _id for no key update;
    if stored.phase = 2 or (_phase is null and not found)
        or (_phase is not null and stored.revision is distinct from _expected) then
        return;
    end if;
    if _phase is not null then
        if _expected is null and (select count(*) from @.indexes where type = _type) >= _most then
            outcome := -1;
            return;
        end if;
        insert into @.indexes values (_id, _type, _slot, _phase, _revision, _notes)
            on conflict (id) do update set phase = _phase, revision = _revision, notes = _notes;
    end if;
    _slot := coalesce(stored.slot, _slot);
    -- Commits wait for these locks, so it gives up sooner than they do.
    unused := set_config('lock_timeout', '100ms', true);
    for n in 1 .. cardinality(_keys) loop
        _hash := _hashes[n]; _row := _rows[n];
        if _key is distinct from _keys[n] then
            _key := _keys[n];
            head := @.hold(_hash, _type, _slot, _key);
        end if;
        if _row = '' then
            select value into _value from @.heads where type = _type and slot = _slot and key = _key and hash = _hash;
        else
            select value into _value from @.entries
                where hash = _hash and type = _type and slot = _slot and key = _key and row_key = _row;
        end if;
        owners[n] := _key || _row;
        if _value is distinct from _values[n] then
            _listings[n] := case when _value is null then '' else '\x0001010000' end;
        end if;
    end loop;
    at_once := not (select is_spread from @.owner where is_only)
        and cardinality(owners) = (select count(distinct o) from unnest(owners) o);
    unused := @.put_listings(_hashes, array_fill(_id, array[cardinality(owners)]), owners, _listings, at_once);
    outcome := 1;
    marked := @.mark(_mark);
    commit;
end $$;

create or replace procedure @.purge_index(
    _stamp text, _mark bigint, _id bigint, _limit bigint, inout marked bigint default null, inout is_done boolean default true
) language plpgsql as $$
declare _last bytea;
begin
    call @.begin_write();
    perform @.take_locks('{0}', false), @.verify(_stamp);
    perform from @.indexes where id = _id and phase = 2 for update;
    if not found then return; end if;
    select place into _last from @.index_entries where id = _id order by place offset _limit - 1 limit 1;
    is_done := _last is null;
    _last := coalesce(_last, '\xff');
    delete from @.index_entries where id = _id and place <= _last;
    if is_done then delete from @.indexes where id = _id; end if;
    marked := @.mark(_mark);
    commit;
end $$;
