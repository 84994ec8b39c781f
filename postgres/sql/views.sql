-- What people query. No stored value or key makes these fail (P3).

-- Null for what is not JSON, or is more than `jsonb` can hold. U+0000 becomes U+FFFD.
create or replace function @.json_of(value bytea) returns jsonb language plpgsql immutable strict as $$ begin
    return replace(replace(convert_from(value, 'UTF8'), E'\\\\', E'\\u005c'), E'\\u0000', E'\\ufffd')::jsonb;
exception when data_exception or program_limit_exceeded or internal_error then
    return null;
end $$;

-- Null for what is not a number, such as "NaN".
create or replace function @.number(value jsonb) returns numeric language plpgsql immutable strict parallel safe as $$ begin
    if jsonb_typeof(value) = 'number' or value in ('"Infinity"', '"-Infinity"') then
        return (value #>> '{}')::numeric;
    end if;
    return null;
end $$;

-- The numbers and texts of a key, as an array. Null for bytes that are no key.
create or replace function @.key_parts(key bytea) returns jsonb language plpgsql immutable strict as $$
declare
    parts jsonb := '[]'; tag int; n numeric; letters bytea; zero int;
begin
    while key <> '' loop
        tag := get_byte(key, 0);
        key := substr(key, 2);
        if tag in (1, 2) and length(key) >= 8 then
            n := ('x' || encode(substr(key, 1, 8), 'hex'))::bit(64)::bigint;
            parts := parts || to_jsonb(case when tag = 2 and n < 0 then n + 18446744073709551616 else n end);
            key := substr(key, 9);
        elsif tag = 3 then
            letters := '';
            loop
                zero := position(decode('00', 'hex') in key);
                if zero = 0 then return null; end if;
                letters := letters || substr(key, 1, zero - 1);
                key := substr(key, zero + 1);
                exit when substr(key, 1, 1) <> decode('ff', 'hex');
                letters := letters || decode('efbfbd', 'hex');
                key := substr(key, 2);
            end loop;
            parts := parts || to_jsonb(convert_from(letters, 'UTF8'));
        else
            return null;
        end if;
    end loop;
    return parts;
exception when data_exception then
    return null;
end $$;

-- In both views, `key` is the expression of the index `heads_by_key`.
create or replace view @.states as
    select type, @.key_parts(key) ->> 0 as key, slot as name, version, @.json_of(value) as value, value as bytes
    from @.heads where not is_empty and value <> '{"millet.rows":null}';

create or replace view @.table_rows as
    select e.type, @.key_parts(h.key) ->> 0 as key, e.slot as name, @.key_parts(e.row_key) as row_key,
        @.json_of(e.value) as value, e.value as bytes
    from @.entries e join @.heads h on h.hash = e.hash and h.type = e.type and h.slot = e.slot and h.key = e.key
    where h.value <> '{"millet.rows":null}';
