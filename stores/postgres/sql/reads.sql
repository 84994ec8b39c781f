-- Reads that need no token. Each returns up to `_limit` items, with empty values once `_bytes` have been passed.

-- The table's version comes as one more row, without a key. One statement reads both, so they agree.
create function @.read_rows(
    _stamp text, _hash bigint, _type text, _slot text, _key bytea, _start bytea, _end bytea, _is_reverse boolean,
    _limit bigint, _bytes bigint
) returns table (_row_key bytea, _value bytea, _version bigint) language plpgsql as $$ begin
    perform @.use_indexes(), @.verify(_stamp);
    -- One key. The ranges below are planned anew for each limit.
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

create function @.read_inbox(_stamp text, _hash bigint, _type text, _key bytea, _from bytea, _limit bigint, _bytes bigint)
returns table (_id bytea, _body bytea) language plpgsql as $$ begin
    perform @.use_indexes(), @.verify(_stamp);
    return query select id, case when sum(length(body)) over w - length(body) < _bytes then body else '' end
        from @.messages where type = _type and key = _key and hash = _hash and id >= _from
        window w as (order by id rows unbounded preceding) order by id limit _limit;
end $$;

-- A few due messages are found by their time, and sorted. Of many, the primary key fills a page sooner.
create function @.read_due(_stamp text, _last_id bytea, _after_type text, _after_key bytea, _limit bigint)
returns table (_type text, _key bytea) language plpgsql as $$
declare _now bytea := substr(_last_id, 1, 8);
begin
    perform @.use_indexes(), @.verify(_stamp);
    perform id from @.messages where substr(id, 1, 8) <= _now order by substr(id, 1, 8) offset 4096 limit 1;
    if not found then
        return query with due as materialized (
            select type, key from @.messages where substr(id, 1, 8) <= _now order by substr(id, 1, 8)
        ) select distinct type collate "C", key from due where (type collate "C", key) > (_after_type, _after_key)
            order by 1, 2 limit _limit;
        return;
    end if;
    return query select type, key from @.messages where (type, key) > (_after_type, _after_key) and id <= _last_id
        group by type, key, hash order by type, key, hash limit _limit;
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
