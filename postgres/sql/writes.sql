-- Groups of operations, given as arrays (P4). An array named `_ends` says where each item's share of a longer array ends.
--
-- Each procedure commits before it answers, so no lock waits for a node (P2). Each statement on a grain's data names
-- one grain: it is an index lookup, and a distributed engine sends it to one server. It names it by plain variables:
-- Citus would pass on a whole array for one of its elements, and 13.2 crashes on that in an update.

create or replace procedure @.raise_floors(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    inout marked bigint default null, inout floors bytea[] default null
) language plpgsql as $$
declare oldest bigint; raised bytea;
begin
    call @.begin_write();
    oldest := @.enter(_stamp, _locks, true, _types, '{}', _tokens);
    floors := @.floors_of(oldest, _types, _shards, _sessions);
    for i in 1 .. cardinality(_types) loop
        if _tokens[i] > floors[i] then
            insert into @.floors as f values (_types[i], _shards[i], _tokens[i])
                on conflict (type, shard) do update set floor = greatest(f.floor, excluded.floor)
                returning floor into raised;
            floors[i] := raised;
        end if;
    end loop;
    marked := @.mark(_mark);
    commit;
end $$;

-- Opens or loads states. It stops after 8 MiB of values, and the node asks again for the rest.
create or replace procedure @.read_states(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _is_open boolean,
    inout marked bigint default null, inout floors bytea[] default null,
    inout versions bigint[] default '{}', inout vals bytea[] default '{}'
) language plpgsql as $$
declare
    oldest bigint; bytes bigint := 0;
    _hash bigint; _type text; _slot text; _key bytea; _floor bytea; _version bigint; _value bytea;
begin
    if _is_open then
        call @.begin_write();
        oldest := @.enter(_stamp, _locks, false, _types, _slots, _tokens);
    else
        perform @.use_indexes();
        oldest := @.verify(_stamp);
    end if;
    floors := @.floors_of(oldest, _types, _shards, _sessions);
    for i in 1 .. cardinality(_types) loop
        versions[i] := 0;
        vals[i] := null;
        continue when (_tokens[i] >= floors[i]) is not true;
        _hash := _hashes[i]; _type := _types[i]; _slot := _slots[i]; _key := _keys[i]; _floor := _tokens[i];
        if _is_open then
            insert into @.heads as h (hash, type, slot, key, floor) values (_hash, _type, _slot, _key, _floor)
                on conflict (type, slot, key, hash) do update set floor = greatest(h.floor, excluded.floor)
                returning floor, version, value into _floor, _version, _value;
        else
            select floor, version, value into _floor, _version, _value from @.heads
                where type = _type and slot = _slot and key = _key and hash = _hash;
        end if;
        continue when not found;
        floors[i] := _floor;
        versions[i] := _version;
        vals[i] := _value;
        bytes := bytes + coalesce(length(_value), 0);
        exit when bytes >= 8 * 1024 * 1024;
    end loop;
    if _is_open then marked := @.mark(_mark); end if;
    commit;
end $$;

-- Locks a state, also one that does not exist.
create or replace function @.hold(
    _hash bigint, _type text, _slot text, _key bytea, out _floor bytea, out _version bigint, out _writer bytea
) language plpgsql as $$ begin
    select floor, version, writer into _floor, _version, _writer from @.heads
        where type = _type and slot = _slot and key = _key and hash = _hash for no key update;
    if not found then
        insert into @.heads as h (hash, type, slot, key, floor) values (_hash, _type, _slot, _key, '')
            on conflict (type, slot, key, hash) do update set floor = h.floor
            returning floor, version, writer into _floor, _version, _writer;
    end if;
end $$;

-- Returns whether the state exists, and its floor and version have allowed the write.
create or replace function @.save(_hash bigint, _type text, _slot text, _key bytea, _token bytea, _version bigint, _value bytea)
returns boolean language plpgsql as $$ begin
    update @.heads set floor = _token, writer = _token, version = version + 1, value = _value, is_empty = _value is null
        where type = _type and slot = _slot and key = _key and hash = _hash and version = _version and floor <= _token;
    return found;
end $$;

create or replace function @.inbox_size(_hash bigint, _type text, _key bytea) returns bigint language plpgsql as $$
declare size bigint;
begin
    select sum(count) into size from @.inbox_sizes where hash = _hash and type = _type and key = _key;
    return coalesce(size, 0);
end $$;

-- Counts an inbox's messages from `_first_ms` to `_last_ms`, up to `_limit`.
create or replace function @.count_messages(
    _hash bigint, _type text, _key bytea, _first_ms bigint, _last_ms bigint, _limit bigint
) returns bigint language plpgsql as $$
declare _first bytea := int8send(_first_ms); _last bytea := int8send(_last_ms) || int8send(-1); counted bigint;
begin
    select count(*) into counted from (
        select from @.messages where hash = _hash and type = _type and key = _key and id between _first and _last
        order by id limit _limit
    ) m;
    return counted;
end $$;

-- Whether `_room` messages use the inbox's budget for timed messages, or its other one. Parked messages use both.
-- It reads no message of an inbox that is smaller than `_room`, and never more than 16 timed ones.
create or replace function @.is_full(_hash bigint, _type text, _key bytea, _is_timed boolean, _room bigint)
returns boolean language plpgsql as $$
declare never constant bigint := 9223372036854775807; size bigint := @.inbox_size(_hash, _type, _key); timed bigint;
begin
    if size < _room or _room <= 0 then return _room <= 0; end if;
    if _is_timed then return size - @.count_messages(_hash, _type, _key, 0, 0, size - _room + 1) >= _room; end if;
    timed := @.count_messages(_hash, _type, _key, 1, never - 1, 16);
    if timed < 16 then return size - timed >= _room; end if;
    return @.count_messages(_hash, _type, _key, 0, 0, _room)
        + @.count_messages(_hash, _type, _key, never, never, _room) >= _room;
end $$;

-- Merges the change with the rows that nobody else holds. So senders to one receiver never wait for each other (P9).
create or replace function @.resize_inbox(_hash bigint, _type text, _key bytea, _change bigint) returns void language plpgsql as $$
declare _number bigint; _count int;
begin
    for _number, _count in
        select number, count from @.inbox_sizes where hash = _hash and type = _type and key = _key for update skip locked
    loop
        delete from @.inbox_sizes where hash = _hash and type = _type and key = _key and number = _number;
        _change := _change + _count;
    end loop;
    if _change <> 0 then
        _number := nextval('@.message_numbers');
        insert into @.inbox_sizes values (_hash, _type, _key, _number, _change);
    end if;
end $$;

create or replace function @.send(_hash bigint, _type text, _key bytea, _due bigint, _body bytea) returns void language plpgsql as $$
declare _id bytea := int8send(_due) || int8send(nextval('@.message_numbers'));
begin
    insert into @.messages values (_hash, _type, _key, _id, _body);
end $$;

-- Returns whether the message was there.
create or replace function @.take(_hash bigint, _type text, _key bytea, _id bytea) returns boolean language plpgsql as $$ begin
    delete from @.messages where type = _type and key = _key and hash = _hash and id = _id;
    return found;
end $$;

create or replace function @.change_rows(_hash bigint, _type text, _slot text, _key bytea, _row_keys bytea[], _values bytea[])
returns void language plpgsql as $$
declare n int; _row_key bytea;
begin
    insert into @.entries select _hash, _type, _slot, _key, k, v from unnest(_row_keys, _values) r (k, v)
        where v is not null and not @.is_reserved(k)
        on conflict (hash, type, slot, key, row_key) do update set value = excluded.value;
    -- With `= any`, the planner may choose to read all of the grain's rows.
    foreach n in array array_positions(_values, null) loop
        _row_key := _row_keys[n];
        delete from @.entries where hash = _hash and type = _type and slot = _slot and key = _key and row_key = _row_key;
    end loop;
end $$;

-- A commit's outcome is 0 if it is stored, -1 if `floors` or `versions` refuse it, or else the position of the message
-- whose inbox is full.
create or replace procedure @.commit_all(
    _stamp text, _mark bigint, _locks int[],
    -- For each part.
    _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[], _slots text[], _keys bytea[], _hashes bigint[],
    _versions bigint[], _is_change boolean[], _values bytea[], _row_ends int[], _taken_ends int[],
    -- For each commit.
    _part_ends int[], _sent_ends int[],
    -- The parts in the order of their locks. Empty if they come in that order.
    _lock_order int[],
    _row_keys bytea[], _row_values bytea[], _taken bytea[],
    -- For each message. `_rooms` is the size at which its budget refuses it, or null.
    _to_types text[], _to_keys bytea[], _to_hashes bigint[], _dues bigint[], _bodies bytea[], _rooms bigint[],
    inout marked bigint default null, inout floors bytea[] default null,
    inout versions bigint[] default null, inout outcomes int[] default '{}'
) language plpgsql as $$
declare
    oldest bigint; p int; first_part int; first_sent int; first_row int; taken_count int; head record;
    is_written boolean; is_admitted boolean; is_new boolean; is_repeat boolean;
    is_stored boolean[] := array_fill(false, array[cardinality(_types)]);
begin
    call @.begin_write();
    oldest := @.enter(_stamp, _locks, false, _types, _slots, _tokens);
    perform @.keep_plans();
    floors := @.floors_of(oldest, _types, _shards, _sessions);
    versions := _versions;
    if _lock_order <> '{}' and not (select is_spread from @.owner where is_only) then
        -- This is `hold` for all of them: a conflict locks its row, also if it changes nothing. No state may come twice.
        insert into @.heads as h (hash, type, slot, key, floor)
            select _hashes[n], _types[n], _slots[n], _keys[n], ''
            from (select _lock_order[i], _lock_order[i - 1] from generate_subscripts(_lock_order, 1) i) o (n, previous)
            where (_keys[n], _slots[n], _types[n]) is distinct from (_keys[previous], _slots[previous], _types[previous])
            on conflict (type, slot, key, hash) do update set floor = h.floor where false;
    else
        foreach p in array _lock_order loop
            head := @.hold(_hashes[p], _types[p], _slots[p], _keys[p]);
        end loop;
    end if;
    <<commits>> for c in 1 .. cardinality(_part_ends) loop
        first_part := coalesce(_part_ends[c - 1], 0) + 1;
        first_sent := coalesce(_sent_ends[c - 1], 0) + 1;
        outcomes[c] := 0;

        -- Most commits change one state that exists. One statement checks and writes it.
        p := first_part;
        is_written := false;
        if p = _part_ends[c] and first_sent > _sent_ends[c] and _is_change[p] and _tokens[p] >= floors[p] then
            is_written := @.save(_hashes[p], _types[p], _slots[p], _keys[p], _tokens[p], _versions[p], _values[p]);
        end if;

        if not is_written then
            is_admitted := true; is_new := true; is_repeat := null;
            for i in first_part .. _part_ends[c] loop
                head := @.hold(_hashes[i], _types[i], _slots[i], _keys[i]);
                if head._floor > floors[i] then floors[i] := head._floor; end if;
                versions[i] := head._version;
                is_admitted := is_admitted and (_tokens[i] >= floors[i]) is true;
                is_new := is_new and head._version = _versions[i];
                if _is_change[i] then
                    is_repeat := is_repeat is not false and head._version - 1 = _versions[i] and head._writer = _tokens[i];
                end if;
            end loop;
            if not (is_admitted and is_new) then
                outcomes[c] := case when is_admitted and is_repeat then 0 else -1 end;
                continue;
            end if;
            for m in first_sent .. _sent_ends[c] loop
                continue when _rooms[m] is null;
                if @.is_full(_to_hashes[m], _to_types[m], _to_keys[m], _dues[m] > 0, _rooms[m]) then
                    outcomes[c] := m;
                    continue commits;
                end if;
            end loop;
        end if;

        for i in first_part .. _part_ends[c] loop
            if _is_change[i] and not is_written then
                perform @.save(_hashes[i], _types[i], _slots[i], _keys[i], _tokens[i], _versions[i], _values[i]);
            end if;
            is_stored[i] := _is_change[i];
            first_row := coalesce(_row_ends[i - 1], 0) + 1;
            if first_row <= _row_ends[i] then
                perform @.change_rows(_hashes[i], _types[i], _slots[i], _keys[i],
                    array(select _row_keys[r] from generate_series(first_row, _row_ends[i]) r),
                    array(select _row_values[r] from generate_series(first_row, _row_ends[i]) r));
            end if;
            taken_count := 0;
            for m in coalesce(_taken_ends[i - 1], 0) + 1 .. _taken_ends[i] loop
                taken_count := taken_count + @.take(_hashes[i], _types[i], _keys[i], _taken[m])::int;
            end loop;
            if taken_count > 0 then perform @.resize_inbox(_hashes[i], _types[i], _keys[i], -taken_count); end if;
        end loop;
        continue when first_sent > _sent_ends[c];
        for m in first_sent .. _sent_ends[c] loop
            perform @.send(_to_hashes[m], _to_types[m], _to_keys[m], _dues[m], _bodies[m]);
        end loop;
        perform @.resize_inbox(_to_hashes[m], _to_types[m], _to_keys[m], count(*))
            from generate_series(first_sent, _sent_ends[c]) m group by _to_hashes[m], _to_types[m], _to_keys[m];
    end loop;
    perform @.follow_indexes(_types, _slots, _keys, _hashes, is_stored, _values,
        array(select n from generate_subscripts(_row_ends, 1) n, generate_series(coalesce(_row_ends[n - 1], 0) + 1, _row_ends[n])),
        _row_keys, _row_values, false);
    marked := @.mark(_mark);
    commit;
end $$;
