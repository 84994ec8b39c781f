-- The short path of commits. Each kind of change is one statement for the whole group.
--
-- It stores all or nothing. `unfit` has the positions of the parts that have stopped it. Their commits go to `commit_all`
-- and get their outcome there. A distributed engine cannot route these statements, so a spread schema does not use them.
--
-- A join names the first column of an index with `= any`. With a plain `=`, a plan that was made for a small table could
-- read the whole index, and lock rows in another order (P4).

-- Locks all heads, and makes the missing ones, with their value if that is their first. Returns the parts that are
-- then done: those first changes, and the checks that hold.
create or replace function @.hold_heads(
    _oldest bigint, _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _is_change boolean[], _values bytea[]
) returns int[] language plpgsql as $$
declare made tid[];
begin
    -- A conflict locks its row, also if it changes nothing.
    with inserted as (
        insert into @.heads as h (hash, type, slot, key, version, is_empty, floor, writer, value)
        select _hashes[n], _types[n], _slots[n], _keys[n], is_first::int, value is null, token, token, value
        from generate_subscripts(_keys, 1) n, lateral (select _is_change[n] and _versions[n] = 0) f (is_first),
            lateral (select case when is_first then _tokens[n] else '' end, case when is_first then _values[n] end) v (token, value)
        where (_keys[n], _slots[n], _types[n]) is distinct from (_keys[n - 1], _slots[n - 1], _types[n - 1])
        on conflict (type, slot, key, hash) do update set floor = h.floor where false
        returning ctid
    ) select array(select ctid from inserted) into made;
    return array(select n from generate_subscripts(_keys, 1) n where case when _is_change[n] and _versions[n] > 0 then false else
        -- The floors are those of `save_heads`.
        _sessions[n] >= _oldest
        and substr(_tokens[n], 1, 8) || textsend(_types[n]) = any (array(
            select substr(f.floor, 1, 8) || textsend(f.type) from @.floors f where f.type = any (_types) and f.shard = -1))
        and (_shards[n] < 0 or _tokens[n]
            >= coalesce((select f.floor from @.floors f where f.type = _types[n] and f.shard = _shards[n]), ''))
        -- Only `commit_all` records a new name of a state.
        and (select case when h.ctid = any (made) then _versions[n] = 0 and (_types[n] || ' ' || _slots[n])
                    = any (array(select s.type || ' ' || s.slot from @.slots s where s.type = any (_types)))
                else not _is_change[n] and h.version = _versions[n] and h.floor <= _tokens[n] end
            from @.heads h where h.type = _types[n] and h.slot = _slots[n] and h.key = _keys[n] and h.hash = _hashes[n]) end);
end $$;

-- Returns the parts that do not fit. A part that only checks is written as it is, which locks it in its turn. That costs
-- less than `hold_heads`, which is for groups with a state's first change.
create or replace function @.save_heads(
    _stamp text, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _is_change boolean[], _values bytea[]
) returns int[] language plpgsql as $$
declare oldest bigint; is_held boolean := 0 = any (_versions); repeated int[]; saved int[] := '{}'; unused text;
begin
    unused := @.set_for_write() || set_config('plan_cache_mode', 'force_generic_plan', true);
    unused := @.take_locks(0 || _locks, false);
    oldest := @.verify(_stamp);
    unused := set_config('lock_timeout', '250ms', true);
    if is_held then
        is_held := exists (select from unnest(_versions, _is_change) p (version, is_change) where version = 0 and is_change);
    end if;
    if is_held then
        -- Only checks can share a state. Otherwise two commits could each change what the other has checked.
        repeated := array(select n from generate_subscripts(_keys, 1) n where (_is_change[n] or _is_change[n - 1])
            and (_keys[n], _slots[n], _types[n]) = (_keys[n - 1], _slots[n - 1], _types[n - 1]));
        if repeated <> '{}' then return repeated; end if;
        saved := @.hold_heads(oldest, _types, _shards, _tokens, _sessions, _slots, _keys, _hashes, _versions, _is_change, _values);
    end if;
    with updated as (
        update @.heads h set version = h.version + _is_change[n]::int,
            floor = case when _is_change[n] then _tokens[n] else h.floor end,
            writer = case when _is_change[n] then _tokens[n] else h.writer end,
            value = case when _is_change[n] then _values[n] else h.value end,
            is_empty = case when _is_change[n] then _values[n] is null else h.is_empty end
        from generate_subscripts(_keys, 1) n
        where (not is_held or _is_change[n] and n <> all (saved))
            and h.type = any (array[_types[n]]) and h.slot = _slots[n] and h.key = _keys[n] and h.hash = _hashes[n]
            and h.version = _versions[n] and h.floor <= _tokens[n] and _sessions[n] >= oldest
            -- The token has the era and generation of its type's floor.
            and substr(_tokens[n], 1, 8) || textsend(_types[n]) = any (array(
                select substr(f.floor, 1, 8) || textsend(f.type) from @.floors f where f.type = any (_types) and f.shard = -1))
            and (_shards[n] < 0 or _tokens[n]
                >= coalesce((select f.floor from @.floors f where f.type = _types[n] and f.shard = _shards[n]), ''))
        returning n
    ) select saved || array(select n from updated) into saved;
    if cardinality(saved) = cardinality(_keys) then return '{}'; end if;
    return array(select generate_subscripts(_keys, 1) except select unnest(saved));
end $$;

-- For a group without rows and messages.
create or replace procedure @.save_all(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _is_change boolean[], _values bytea[],
    inout marked bigint default null, inout unfit int[] default null
) language plpgsql as $$ begin
    if current_setting('transaction_isolation') <> 'read committed' then call @.begin_write(); end if;
    unfit := @.save_heads(
        _stamp, _locks, _types, _shards, _tokens, _sessions, _slots, _keys, _hashes, _versions, _is_change, _values);
    if unfit <> '{}' then rollback; return; end if;
    perform @.follow_indexes(_types, _slots, _keys, _hashes, _is_change, _values, '{}', '{}', '{}', true)
        where exists (select from @.indexes where type = any (_types));
    marked := @.mark(_mark);
    commit;
end $$;

-- For a group whose only rows carry index entries. No part changes its entries in the indexes that are `_kept`,
-- and no row says so again.
create or replace procedure @.save_listed(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _is_change boolean[], _values bytea[],
    _row_parts int[], _row_keys bytea[], _row_values bytea[], _kept bigint[],
    inout marked bigint default null, inout unfit int[] default null
) language plpgsql as $$ begin
    if current_setting('transaction_isolation') <> 'read committed' then call @.begin_write(); end if;
    unfit := @.save_heads(
        _stamp, _locks, _types, _shards, _tokens, _sessions, _slots, _keys, _hashes, _versions, _is_change, _values);
    if unfit <> '{}' then rollback; return; end if;
    perform @.follow_indexes(_types, _slots, _keys, _hashes, _is_change, _values, _row_parts, _row_keys, _row_values, true, _kept)
        where exists (select from @.indexes where type = any (_types) and id <> all (_kept));
    marked := @.mark(_mark);
    commit;
end $$;

-- An array named `_parts` has the position of each item's part.
create or replace procedure @.save_with_items(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _is_change boolean[], _values bytea[],
    _row_parts int[], _row_keys bytea[], _row_values bytea[], _taken_parts int[], _taken bytea[],
    -- For each message. `_rooms` is the size at which its budget may refuse it, or null.
    _sent_parts int[], _to_types text[], _to_keys bytea[], _to_hashes bigint[], _dues bigint[], _bodies bytea[],
    _rooms bigint[],
    inout marked bigint default null, inout unfit int[] default null
) language plpgsql as $$
declare crowded int[] := '{}';
begin
    if current_setting('transaction_isolation') <> 'read committed' then call @.begin_write(); end if;
    unfit := @.save_heads(
        _stamp, _locks, _types, _shards, _tokens, _sessions, _slots, _keys, _hashes, _versions, _is_change, _values);
    if _sent_parts <> '{}' then
        crowded := array(select n from generate_subscripts(_rooms, 1) n
            where _rooms[n] is not null and _rooms[n] <= (select coalesce(sum(count), 0) from @.inbox_sizes
                where hash = _to_hashes[n] and type = _to_types[n] and key = _to_keys[n]));
    end if;
    -- Only a large inbox needs a look at its budgets, once for the group.
    if crowded <> '{}' then
        unfit := unfit || array(select unnest(array_agg(_sent_parts[n])) from unnest(crowded) n
            group by _to_hashes[n], _to_types[n], _to_keys[n], _dues[n] > 0
            having @.is_full(_to_hashes[n], _to_types[n], _to_keys[n], _dues[n] > 0, min(_rooms[n])));
    end if;
    if unfit <> '{}' then rollback; return; end if;

    perform @.follow_indexes(_types, _slots, _keys, _hashes, _is_change, _values, _row_parts, _row_keys, _row_values, true)
        where exists (select from @.indexes where type = any (_types));
    if _row_parts <> '{}' then
        insert into @.entries select _hashes[p], _types[p], _slots[p], _keys[p], _row_keys[n], _row_values[n]
            from unnest(_row_parts) with ordinality r (p, n) where _row_values[n] is not null and not @.is_reserved(_row_keys[n])
            on conflict (hash, type, slot, key, row_key) do update set value = excluded.value;
    end if;
    if array_position(_row_values, null) > 0 then
        delete from @.entries using unnest(_row_parts) with ordinality r (p, n) where _row_values[n] is null
            and hash = any (array[_hashes[p]]) and type = _types[p] and slot = _slots[p] and key = _keys[p]
            and row_key = _row_keys[n];
    end if;
    if _sent_parts <> '{}' or _taken_parts <> '{}' then
        with taken as (
            delete from @.messages using unnest(_taken_parts) with ordinality t (p, n)
            where hash = any (array[_hashes[p]]) and type = _types[p] and key = _keys[p] and id = _taken[n]
            returning hash, type, key, -1 as count
        ), sent as (
            insert into @.messages select _to_hashes[n], _to_types[n], _to_keys[n],
                int8send(_dues[n]) || int8send(nextval('@.message_numbers')), _bodies[n]
            from generate_subscripts(_bodies, 1) n
            returning hash, type, key, 1 as count
        -- The rest is `resize_inbox` for all of them.
        ), changes as (
            select hash, type, key, sum(count)::int as count from (table taken union all table sent) m group by 1, 2, 3
        ), merged as (
            delete from @.inbox_sizes where ctid = any (array(select free.ctid from changes c, lateral (
                select ctid from @.inbox_sizes where hash = c.hash and type = c.type and key = c.key for update skip locked
            ) free)) returning hash, type, key, count
        ) insert into @.inbox_sizes select hash, type, key, nextval('@.message_numbers'), sum(count)
            from (table changes union all table merged) s group by 1, 2, 3 having sum(count) <> 0;
    end if;
    marked := @.mark(_mark);
    commit;
end $$;
