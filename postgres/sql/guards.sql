-- What every statement begins and ends with.
--
-- Floors are guarded by advisory locks of the transaction, which write no row (P1, P7, P9). They are taken in rising
-- order, before any row: 0 for the owner and the types' floors, 1 to 32 for shards, 100 for the move.
-- The sweep has 101, for which nobody waits.

-- Null on a replica. 0 on a server that does not show its log, such as Aurora.
create or replace function @.timeline() returns bigint language plpgsql as $$ begin
    if pg_is_in_recovery() then return null; end if;
    return ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
exception when object_not_in_prerequisite_state or feature_not_supported then
    return 0;
end $$;

-- Changes with anything that a node must know of before it goes on.
create or replace function @.stamp(o @.owner) returns text language plpgsql as $$ begin
    return concat_ws(' ', o.id, o.version, o.era, o.phase, o.is_spread, @.timeline(),
        extract(epoch from pg_postmaster_start_time()));
end $$;

-- Refuses a node that knows another owner, timeline or phase (P5, P6). Returns the oldest living session.
create or replace function @.verify(_stamp text) returns bigint language plpgsql as $$
declare o @.owner;
begin
    select * into o from @.owner where is_only;
    if @.stamp(o) <> _stamp then
        raise 'the owner or the server has changed' using errcode = 'MI001';
    end if;
    return o.oldest_session;
end $$;

-- Null if the server does not show it. Replicas and base backups share it; pg_upgrade makes a new one.
create or replace function @.system_id(_stamp text) returns bigint language plpgsql as $$ begin
    perform @.verify(_stamp);
    return (select system_identifier from pg_control_system());
exception when object_not_in_prerequisite_state or feature_not_supported or insufficient_privilege then
    return null;
end $$;

-- A plan that was made for an empty table must still be an index lookup when the table is large.
create or replace function @.use_indexes() returns text language plpgsql as $$ begin
    return set_config('enable_seqscan', 'off', true) || set_config('enable_bitmapscan', 'off', true)
        || set_config('enable_sort', 'off', true) || set_config('jit', 'off', true);
end $$;

-- Else a statement with a limit or a series is planned anew each time. A distributed engine needs that to route it.
create or replace function @.keep_plans() returns void language plpgsql as $$ begin
    perform set_config('plan_cache_mode', 'force_generic_plan', true) from @.owner where is_only and not is_spread;
end $$;

create or replace function @.set_for_write() returns text language plpgsql as $$ begin
    return @.use_indexes() || set_config('lock_timeout', '2s', true) || set_config('client_min_messages', 'warning', true);
end $$;

create or replace procedure @.begin_write() language plpgsql as $$
declare unused text;
begin
    -- What is read after a lock must be current.
    if current_setting('transaction_isolation') <> 'read committed' then
        commit;
        set transaction isolation level read committed;
    end if;
    -- An assignment is cheaper than `perform` and `call`, which run a query.
    unused := @.set_for_write();
end $$;

create or replace function @.take_locks(_locks int[], _is_exclusive boolean) returns void language plpgsql as $$ begin
    if _is_exclusive then
        perform pg_advisory_xact_lock('@.owner'::regclass::oid::int, n) from unnest(_locks) n;
    else
        perform pg_advisory_xact_lock_shared('@.owner'::regclass::oid::int, n) from unnest(_locks) n;
    end if;
end $$;

-- Takes the locks, records new names of states, and raises the types' generations. Returns the oldest living session.
create or replace function @.enter(_stamp text, _locks int[], _is_exclusive boolean, _types text[], _slots text[], _tokens bytea[])
returns bigint language plpgsql as $$
declare news int[]; n int; oldest bigint;
begin
    news := array(select i from generate_subscripts(_types, 1) i where case
        when _types[i] = _types[i - 1] and _slots[i] is not distinct from _slots[i - 1]
            and substr(_tokens[i], 1, 8) = substr(_tokens[i - 1], 1, 8) then false
        else (select floor >= substr(_tokens[i], 1, 8) from @.floors where type = _types[i] and shard = -1) is not true
            or _slots[i] is not null and (select true from @.slots where type = _types[i] and slot = _slots[i]) is null end);
    perform @.take_locks('{0}', news <> '{}');
    perform @.take_locks(_locks, _is_exclusive);
    oldest := @.verify(_stamp);
    foreach n in array news loop
        insert into @.floors as f values (_types[n], -1, substr(_tokens[n], 1, 8) || int8send(0) || int4send(0))
            on conflict (type, shard) do update set floor = greatest(f.floor, excluded.floor);
        insert into @.slots select _types[n], _slots[n] where _slots[n] is not null on conflict do nothing;
    end loop;
    -- A locked row delays its group only so long. Then the node sends each operation alone.
    perform set_config('lock_timeout', '250ms', true);
    return oldest;
end $$;

-- For each operation, the higher of its type's and its shard's floor. Null if its session has ended.
create or replace function @.floors_of(_oldest bigint, _types text[], _shards bigint[], _sessions bigint[])
returns bytea[] language plpgsql as $$ begin
    return array(select case when _sessions[i] >= _oldest then greatest(
            (select floor from @.floors where type = _types[i] and shard = -1),
            (select floor from @.floors where _shards[i] >= 0 and type = _types[i] and shard = _shards[i]), '') end
        from generate_subscripts(_types, 1) i);
end $$;

-- Because of this write, a transaction that has only found its work done waits for the replica too (P10).
create or replace function @.mark(_id bigint) returns bigint language plpgsql as $$
declare n bigint;
begin
    insert into @.marks as m values (_id, 1, now())
        on conflict (id) do update set count = m.count + 1, at = excluded.at returning count into n;
    return n;
end $$;
