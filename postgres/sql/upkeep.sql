-- The owner, the sweep, and the move from the built-in store.

-- Waits for all running writes, and keeps out new ones until the transaction ends.
create procedure @.begin_alone(_stamp text) language plpgsql as $$ begin
    call @.begin_write();
    perform @.take_locks('{0}', true);
    perform @.verify(_stamp);
end $$;

create function @.highest_generation() returns bigint language plpgsql as $$ begin
    return (select max(('x' || encode(substr(floor, 5, 4), 'hex'))::bit(32)::bigint) from @.floors where shard = -1);
end $$;

create procedure @.adopt(_stamp text, _cluster text) language plpgsql as $$ begin
    call @.begin_alone(_stamp);
    update @.owner set cluster = _cluster, era = era + 1, oldest_session = 0, swept_session = 0;
    commit;
end $$;

create procedure @.set_phase(_stamp text, _phase text, _oldest bigint default 0) language plpgsql as $$ begin
    call @.begin_alone(_stamp);
    update @.owner set phase = _phase, has_moved = has_moved or _phase = 'moving',
        oldest_session = greatest(oldest_session, _oldest);
    commit;
end $$;

-- Refuses older sessions. Then visits the next 1,000 heads without a value, and removes those that only such sessions
-- could have written (R2).
create procedure @.sweep(_stamp text, _oldest bigint, inout removed bigint default 0, inout has_more boolean default false)
language plpgsql as $$
declare o @.owner; head record; _era bytea; _index bytea; _from bigint; _to bigint; last_hash bigint := 9223372036854775807;
begin
    if @.verify(_stamp) < _oldest then
        call @.begin_alone(_stamp);
        update @.owner set oldest_session = greatest(oldest_session, _oldest);
        commit;
    end if;
    call @.begin_write();
    -- Another node sweeps, and goes on to the end.
    if not pg_try_advisory_xact_lock('@.owner'::regclass::oid::int, 101) then return; end if;
    perform @.enter(_stamp, '{}', false, '{}', '{}', '{}');
    delete from @.marks where at < now() - interval '7 days';
    -- During a move, a head without a value says that the state must not be copied again.
    update @.owner set swept_session = oldest_session, sweep_from = -last_hash - 1
        where phase = 'done' and sweep_from is null and swept_session < oldest_session;
    select * into o from @.owner;
    if o.sweep_from is not null then
        _era := int4send(o.era); _index := int8send(o.oldest_session); _from := o.sweep_from;
        select hash into _to from @.heads where is_empty and hash >= _from order by hash offset 999 limit 1;
        _to := coalesce(_to, last_hash);
        for head in
            select hash, type, slot, key, floor from @.heads
            where is_empty and hash between _from and _to and (floor < _era or substr(floor, 9, 8) < _index) order by hash
        loop
            delete from @.heads where type = head.type and slot = head.slot and key = head.key and hash = head.hash
                and floor = head.floor and value is null;
            removed := removed + 1;
        end loop;
        update @.owner set sweep_from = nullif(_to, last_hash) + 1;
        if _to = last_hash then delete from @.moved_inboxes; end if;
        has_more := _to < last_hash or o.swept_session < o.oldest_session;
    end if;
    commit;
end $$;

-- Copies a page of each state, or of an inbox where the slot is null. The head comes with the last page, and nothing is
-- copied once it is there. Nobody writes a state before that, so a slow copier brings back nothing that was removed.
-- `positions` has the last key that is stored, or null if the copy is complete.
create procedure @.copy_pages(
    _stamp text, _mark bigint, _types text[], _slots text[], _keys bytea[], _hashes bigint[], _floors bytea[],
    _writers bytea[], _versions bigint[], _values bytea[], _is_last boolean[],
    _row_ends int[], _row_keys bytea[], _row_values bytea[],
    inout marked bigint default null, inout positions bytea[] default '{}'
) language plpgsql as $$
declare
    _hash bigint; _type text; _slot text; _key bytea; reached bytea; new_keys bytea[]; new_values bytea[];
    _version bigint; _floor bytea; _writer bytea; _value bytea;
    state_count bigint := 0; row_count bigint := 0; bytes bigint := 0;
begin
    call @.begin_write();
    perform @.enter(_stamp, '{100}', true, _types, _slots, _floors);
    for i in 1 .. cardinality(_types) loop
        _hash := _hashes[i]; _type := _types[i]; _slot := _slots[i]; _key := _keys[i];
        positions[i] := null;
        if _slot is null then
            perform from @.moved_inboxes where type = _type and key = _key;
            continue when found;
            select id into reached from @.messages where type = _type and key = _key and hash = _hash
                order by id desc limit 1;
        else
            perform from @.heads where type = _type and slot = _slot and key = _key and hash = _hash;
            continue when found;
            select row_key into reached from @.entries where hash = _hash and type = _type and slot = _slot and key = _key
                order by row_key desc limit 1;
        end if;

        new_keys := '{}'; new_values := '{}';
        for r in coalesce(_row_ends[i - 1], 0) + 1 .. _row_ends[i] loop
            continue when _row_keys[r] <= reached;
            reached := _row_keys[r];
            new_keys := array_append(new_keys, reached);
            new_values := array_append(new_values, _row_values[r]);
            bytes := bytes + length(reached) + length(_row_values[r]);
        end loop;
        if _slot is null then
            insert into @.messages select _hash, _type, _key, k, v from unnest(new_keys, new_values) r (k, v);
            perform @.resize_inbox(_hash, _type, _key, cardinality(new_keys));
        elsif new_keys <> '{}' then
            perform @.change_rows(_hash, _type, _slot, _key, new_keys, new_values);
            row_count := row_count + cardinality(new_keys);
        end if;

        if not _is_last[i] then
            positions[i] := reached;
        elsif _slot is null then
            insert into @.moved_inboxes values (_type, _key);
        else
            _version := _versions[i]; _floor := _floors[i]; _writer := _writers[i]; _value := _values[i];
            insert into @.heads values (_hash, _version, _value is null, _type, _slot, _key, _floor, _writer, _value);
            state_count := state_count + 1;
            bytes := bytes + coalesce(length(_values[i]), 0);
        end if;
    end loop;
    update @.owner set moved_states = moved_states + state_count, moved_rows = moved_rows + row_count,
        moved_bytes = moved_bytes + bytes;
    marked := @.mark(_mark);
    commit;
end $$;

create function @.read_cursors(_stamp text) returns setof @.move_cursors language plpgsql as $$ begin
    perform @.verify(_stamp);
    return query select * from @.move_cursors;
end $$;

create procedure @.set_cursor(_stamp text, _type text, _slot text, _key bytea, _is_done boolean) language plpgsql as $$ begin
    call @.begin_write();
    perform @.enter(_stamp, '{100}', true, '{}', '{}', '{}');
    insert into @.move_cursors as c values (_type, _slot, _key, _is_done)
        on conflict (type) do update set slot = _slot, key = _key, is_done = _is_done where not c.is_done;
    commit;
end $$;
