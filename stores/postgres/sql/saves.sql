-- The short path for the most common commit: a new value for one state that has one. A whole group is one update.
--
-- It returns the positions of the saves that it has stored. It changes nothing for the others, which go to `commit_all`
-- and get their outcome there. A distributed engine cannot route this update, so a spread schema does not use it.
create procedure @.save_all(
    _stamp text, _mark bigint, _locks int[], _types text[], _shards bigint[], _tokens bytea[], _sessions bigint[],
    _slots text[], _keys bytea[], _hashes bigint[], _versions bigint[], _values bytea[],
    inout marked bigint default null, inout saved int[] default null
) language plpgsql as $$
declare oldest bigint; unused text;
begin
    call @.begin_write();
    unused := @.take_locks(0 || _locks, false);
    oldest := @.verify(_stamp);
    unused := set_config('lock_timeout', '250ms', true) || set_config('plan_cache_mode', 'force_generic_plan', true);
    with updated as (
        update @.heads h set floor = _tokens[n], writer = _tokens[n], version = h.version + 1, value = _values[n]
        from generate_subscripts(_keys, 1) n
        -- With a plain `=`, a plan that was made for a small table could read the whole index, in another order (P4).
        where h.type = any (array[_types[n]]) and h.slot = _slots[n] and h.key = _keys[n] and h.hash = _hashes[n]
            and not h.is_empty and h.version = _versions[n] and h.floor <= _tokens[n] and _sessions[n] >= oldest
            and substr(_tokens[n], 1, 8)
                = (select substr(f.floor, 1, 8) from @.floors f where f.type = _types[n] and f.shard = -1)
            and (_shards[n] < 0 or _tokens[n]
                >= coalesce((select f.floor from @.floors f where f.type = _types[n] and f.shard = _shards[n]), ''))
        returning n
    ) select array(select n from updated) into saved;
    marked := @.mark(_mark);
    commit;
end $$;
