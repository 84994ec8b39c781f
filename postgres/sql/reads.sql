-- Reads that need no token. Each returns up to `_limit` items, with empty values once `_bytes` have been passed.

-- The table's version comes as one more row, without a key. One statement reads both, so they agree.
create function @.read_rows(
    _hash bigint, _type text, _slot text, _key bytea, _start bytea, _end bytea, _is_reverse boolean,
    _limit bigint, _bytes bigint
) returns table (_row_key bytea, _value bytea, _version bigint) language plpgsql as $$ begin
    -- One key.
    if _end = _start || '\x00'::bytea then
        return query select row_key, value, 0::bigint from @.entries
            where hash = _hash and type = _type and slot = _slot and key = _key and row_key = _start
        union all
        select null, null, version from @.heads where type = _type and slot = _slot and key = _key and hash = _hash;
    elsif _is_reverse then
        return query (
            select row_key, case when sum(length(value)) over w - length(value) < _bytes then value else '' end, 0::bigint
            from @.entries
            where hash = _hash and type = _type and slot = _slot and key = _key and row_key >= _start and row_key < _end
            window w as (order by row_key desc rows unbounded preceding) order by row_key desc limit _limit
        ) union all
        select null, null, version from @.heads where type = _type and slot = _slot and key = _key and hash = _hash;
    else
        return query (
            select row_key, case when sum(length(value)) over w - length(value) < _bytes then value else '' end, 0::bigint
            from @.entries
            where hash = _hash and type = _type and slot = _slot and key = _key and row_key >= _start and row_key < _end
            window w as (order by row_key rows unbounded preceding) order by row_key limit _limit
        ) union all
        select null, null, version from @.heads where type = _type and slot = _slot and key = _key and hash = _hash;
    end if;
end $$;

-- This and the next read a group of pages. A row without a key ends each. They begin no page after eight pages' bytes,
-- and the node asks again for the rest.
create function @.read_tables(
    _stamp text, _hashes bigint[], _types text[], _keys bytea[], _slots text[], _starts bytea[], _ends bytea[],
    _is_reverse boolean[], _limits bigint[], _bytes bigint
) returns table (_item bytea, _value bytea, _version bigint) language plpgsql as $$
declare bytes bigint := 0; table_version bigint;
begin
    perform @.use_indexes(), @.verify(_stamp), @.keep_plans();
    for i in 1 .. cardinality(_hashes) loop
        table_version := 0;
        for _item, _value, _version in select * from @.read_rows(
            _hashes[i], _types[i], _slots[i], _keys[i], _starts[i], _ends[i], _is_reverse[i], _limits[i], _bytes
        ) loop
            if _item is null then table_version := _version; continue; end if;
            bytes := bytes + 64 + length(_item) + length(_value);
            return next;
        end loop;
        _item := null; _value := null; _version := table_version;
        return next;
        exit when bytes >= 8 * _bytes;
    end loop;
end $$;

create function @.read_inboxes(
    _stamp text, _hashes bigint[], _types text[], _keys bytea[], _starts bytea[], _limits bigint[], _bytes bigint
) returns table (_item bytea, _value bytea) language plpgsql as $$
declare bytes bigint := 0; _hash bigint; _type text; _key bytea; _start bytea; _limit bigint;
begin
    perform @.use_indexes(), @.verify(_stamp), @.keep_plans();
    for i in 1 .. cardinality(_hashes) loop
        _hash := _hashes[i]; _type := _types[i]; _key := _keys[i]; _start := _starts[i]; _limit := _limits[i];
        for _item, _value in
            select id, case when sum(length(body)) over w - length(body) < _bytes then body else '' end
            from @.messages where hash = _hash and type = _type and key = _key and id >= _start
            window w as (order by id rows unbounded preceding) order by id limit _limit
        loop
            bytes := bytes + 64 + length(_value);
            return next;
        end loop;
        _item := null; _value := null;
        return next;
        exit when bytes >= 8 * _bytes;
    end loop;
end $$;

-- The receivers that have a message from `_first_ms` to `_last_ms`, in the order of the primary key.
--
-- The first byte of the hash makes 256 buckets. Up to 2,048 messages are found by their time, and sorted: those of all
-- buckets, else of 16, else of one. Only in a bucket that has more are messages of other times read.
create function @.read_due(
    _stamp text, _first_ms bigint, _last_ms bigint, _after_hash bigint, _after_type text, _after_key bytea, _limit bigint
) returns table (_type text, _key bytea) language plpgsql as $$
declare
    _first bytea := int8send(_first_ms); _last bytea := int8send(_last_ms); _buckets bigint[]; _low bigint; _high bigint;
    bucket bigint := _after_hash >> 56; width int := 256; hashes bigint[]; types text[]; keys bytea[]; added bigint;
begin
    perform @.use_indexes(), @.verify(_stamp);
    while bucket <= 127 and _limit > 0 loop
        _buckets := array(select generate_series(bucket, least(bucket + width - 1, 127)));
        select array_agg(hash), array_agg(type), array_agg(key) into hashes, types, keys from (
            select hash, type, key from @.messages
            where hash >> 56 = any (_buckets) and substr(id, 1, 8) between _first and _last
            order by hash >> 56, substr(id, 1, 8) limit 2049
        ) due;
        if coalesce(cardinality(hashes), 0) <= 2048 then
            return query select t, k from unnest(hashes, types, keys) due (h, t, k)
                where (h, t collate "C", k) > (_after_hash, _after_type, _after_key)
                group by h, t, k order by h, t collate "C", k limit _limit;
        elsif width > 1 then
            width := width / 16;
            continue;
        else
            _low := greatest(bucket << 56, _after_hash); _high := (bucket << 56) + ((1::bigint << 56) - 1);
            return query select type, key from @.messages
                where hash between _low and _high and (hash > _after_hash or (type, key) > (_after_type, _after_key))
                    and substr(id, 1, 8) between _first and _last
                group by hash, type, key order by hash, type, key limit _limit;
        end if;
        get diagnostics added = row_count;
        _limit := _limit - added;
        bucket := bucket + width;
    end loop;
end $$;

create function @.read_slots(_stamp text, _type text) returns setof text language plpgsql as $$ begin
    perform @.verify(_stamp);
    return query select slot from @.slots where type = _type order by slot;
end $$;

-- Values are read one by one, so that a distributed engine does not fetch a page of them from each of its shards.
create function @.scan(_stamp text, _type text, _slot text, _from bytea, _limit bigint, _bytes bigint)
returns table (_key bytea, _floor bytea, _writer bytea, _version bigint, _value bytea) language plpgsql as $$
declare _hash bigint; head record;
begin
    perform @.use_indexes(), @.verify(_stamp);
    for _hash, _key, _floor, _writer, _version, _value in
        select hash, key, floor, writer, version, case when not is_empty then ''::bytea end from @.heads
        where type = _type and slot = _slot and key >= _from and floor <> '' order by key limit _limit
    loop
        if _bytes > 0 and _value is not null then
            select floor, writer, version, value into head from @.heads
                where type = _type and slot = _slot and key = _key and hash = _hash;
            _floor := coalesce(head.floor, '');
            _writer := coalesce(head.writer, '');
            _version := coalesce(head.version, 0);
            _value := head.value;
            _bytes := _bytes - coalesce(length(_value), 0);
        end if;
        return next;
    end loop;
end $$;

-- How many of these acknowledged transactions the server lacks.
create function @.count_lost(_stamp text, _ids bigint[], _counts bigint[]) returns bigint language plpgsql as $$ begin
    perform @.verify(_stamp);
    return (select coalesce(sum(greatest(told.count - coalesce(m.count, 0), 0)), 0)
        from unnest(_ids, _counts) told (id, count) left join @.marks m using (id));
end $$;
