"""Draws expressions over the table `t` of tests/slt/tables.slt, which PostgreSQL can type."""

import random
import re

LEAVES = {
    "int": ["i", "id", "2::bigint", "(-7)::bigint"],
    "small": ["0", "1", "2", "3", "-1", "-2"],
    "num": ["n", "1.15", "0.5", "(-2.50)"],
    "float": ["f", "0.5::float8"],
    "text": ["s", "'ab c'::text", "'l'::text", "','::text"],
    "bool": ["b", "true", "(i > 0)"],
    "date": ["d", "date '2024-01-31'"],
    "ts": ["ts", "timestamp '2024-03-31 02:30:00'"],
    "tz": ["tz", "timestamptz '2024-10-27 00:30:00Z'"],
    "span": ["span", "interval '1 month'", "interval '90 minutes'", "interval '-1.5 days'"],
    "json": ["j", """'{"a": 1}'::jsonb""", "'[1]'::jsonb"],
    "ints": ["ints", "ARRAY[1, 5]::bigint[]"],
    "words": ["words", "ARRAY['red', 'x']"],
    "zone": ["'America/New_York'", "'UTC'", "'Asia/Kolkata'", "'Europe/Oslo'"],
    "unit": [f"'{unit}'" for unit in "second minute hour day week month quarter year".split()],
    "field": "year quarter month week day dow isodow doy hour minute second epoch".split(),
    "pattern": [r"'\d+'", "'(l+)o'", "'^.?[a-h]'", "','", r"'\s'", "'l*'"],
    "format": ["'YYYY-MM-DD HH24:MI:SS.US'", "'Dy DD Mon YY'", "'FMDay, FMDDth FMMonth'",
               "'IYYY-IW-ID Q DDD'", "'HH12:MI am'"],
}  # fmt: skip

#: `@type` stands for an expression of that type.
FORMS = {
    "int": """@int + @int; @int - @int; @int * @int; @int / @int; @int % @int; - @int; abs(@int)
        mod(@int, 3); @int & @int; @int | @int; @int # @int; @int << 2; @int >> 1; gcd(@int, @int)
        @num::bigint; @float::bigint; @bool::int; length(@text); octet_length(@text); ascii(@text)
        position(@text IN @text); strpos(@text, @text); @date - @date; cardinality(@ints)
        array_length(@words, 1); array_position(@ints, @int); @ints[@small]; array_upper(@ints, 1)
        regexp_count(@text, @pattern); nullif(@int, @int); greatest(@int, @int, @int)
        jsonb_array_length(@json); width_bucket(@num, -5, 5, 4); num_nulls(@int, @text)""",
    "num": """@num + @int; @num - @num; @num * @num; @num / @num; @int / @num; @num % @num
        round(@num); round(@num, @small); trunc(@num); trunc(@num, 1); floor(@num); ceil(@num)
        abs(@num); sign(@num); div(@num, @num); @num::numeric(8,1); @int::numeric
        extract(@field FROM @ts); extract(@field FROM @tz); extract(@field FROM @date)
        extract(epoch FROM @span); extract(day FROM @span); coalesce(@num, @int)
        least(@num, @int); CASE WHEN @bool THEN @int ELSE @num END; (@json ->> 'a')::numeric""",
    "float": """@float + @num; @float * @int; @float / @float; @int::float8; @num::float8
        round(@float); floor(@float); trunc(@float); sqrt(@float); ln(@float); exp(@float / 1000)
        power(@float, 2); @float ^ @small; cbrt(@float); sin(@float); atan2(@float, 1)
        log(@float); degrees(@float); date_part('hour', @tz); sign(@float)""",
    "text": """@text || @text; @text || @int; @int || @text; lower(@text); upper(@text)
        initcap(@text); trim(@text); trim(BOTH 'Hd' FROM @text); ltrim(@text); rtrim(@text, ' c')
        left(@text, @small); right(@text, @small); substr(@text, @small); reverse(@text)
        substring(@text FROM @small FOR @small); substring(@text FROM @pattern); md5(@text)
        lpad(@text, 5, @text); rpad(@text, @small); repeat(@text, @small)
        replace(@text, @text, @text); split_part(@text, @text, @small); translate(@text, 'lo', 'L')
        overlay(@text PLACING 'xy' FROM 2 FOR 1); concat(@text, @int, @bool, @date)
        concat_ws('-', @text, @int, @ts); format('%s, %L, %3$-4s|', @int, @text, @date)
        quote_literal(@text); regexp_replace(@text, @pattern, '<\\&>'); to_hex(@int)
        regexp_replace(@text, @pattern, '', 'gi'); regexp_substr(@text, @pattern); @int::text
        n::text; f::text; @bool::text; @date::text; @ts::text; @tz::text; @span::text; @json::text
        @ints::text; @words::text; @text::varchar(3); @ts::time::text; to_char(@ts, @format)
        to_char(@tz, @format); to_char(@date, @format); to_char(@num, '99990.99')
        @json ->> 'a'; @json ->> @small; @json #>> '{b,c,2}'; jsonb_typeof(@json); @words[@small]
        array_to_string(@ints, @text); array_to_string(@words, ',', '*'); coalesce(@text, 'none')
        encode(convert_to(@text, 'UTF8'), 'hex'); encode(sha256(@text::bytea), 'base64')""",
    "bool": """@bool AND @bool; @bool OR @bool; NOT @bool; @int < @num; @num = @num; @text < @text
        @float >= @int; @date < @ts; @ts <= @tz; @date = @tz; @span > @span; @json = @json
        @ints = @ints; @int BETWEEN @int AND @int; @int IN (@int, 7, @num); @int NOT IN (1, @int)
        @text IS NULL; @bool IS NOT FALSE; @int IS DISTINCT FROM @int; @text LIKE '%l_%'
        @text LIKE @text || '/%' ESCAPE '/'; @text || '\\_' LIKE '%' || '\\/_' ESCAPE '/'
        @text NOT ILIKE '%' || @text ESCAPE ''; @text || '%' LIKE @text || 'x%' ESCAPE 'x'
        @text ILIKE 'h%'; @text NOT LIKE '%\\_%'; @text SIMILAR TO '%(l|b)+%'; @text ~ @pattern
        @text !~* @pattern; starts_with(@text, @text); @int = ANY (@ints); @int <> ALL (@ints)
        @int < ANY (@ints); @int = ANY ('{}'); @ints @> @ints
        @ints <@ @ints; @words && @words; @json @> @json
        @json ? 'a'; @json ?| @words; @tz > '2024-01-01'; @date <= '2023-08-31'
        (@int, @text) < (@int, @text)""",
    "date": """@date + @small; @date - @small; @ts::date; @tz::date; @date::text::date
        make_date(2024, 2, 27 + @small); to_date(to_char(@date, 'DD.MM.YYYY'), 'DD.MM.YYYY')
        greatest(@date, @date)""",
    "ts": """@ts + @span; @ts - @span; @date + @span; @date::timestamp; @tz::timestamp
        @tz AT TIME ZONE @zone; timezone(@zone, @tz); date_trunc(@unit, @ts); @ts::timestamp(0)
        date_bin('7 hours', @ts, timestamp '2001-01-01'); @ts::text::timestamp
        coalesce(@ts, @date); @date + time '08:30'; make_timestamp(2024, 1, 2, 3, 4, 5.5)""",
    "tz": """@tz + @span; @tz - @span; @ts::timestamptz; @date::timestamptz; @ts AT TIME ZONE @zone
        date_trunc(@unit, @tz); date_trunc(@unit, @tz, @zone); date_trunc(@unit, @date)
        to_timestamp(@int * 86400.5); @tz::text::timestamptz; least(@tz, @ts)
        to_timestamp(to_char(@ts, 'YYYY-MM-DD HH24:MI'), 'YYYY-MM-DD HH24:MI')""",
    "span": """@ts - @ts; @tz - @tz; @ts - @date; @span + @span; @span - @span; - @span
        @span * @small; @span * 1.5; @span / 4; @int * interval '1 second'; age(@ts, @ts)
        justify_hours(@span); justify_days(@span); justify_interval(@span); @span::text::interval
        date_trunc('hour', @span); make_interval(days => @small, mins => 5); least(@span, @span)
        (@int || ' days')::interval""",
    "json": """@json -> 'b'; @json -> @small; @json #> '{b,c}'; @json || @json; @json - 'a'
        @json #- '{b,c,0}'; jsonb_set(@json, '{a}', @json); jsonb_strip_nulls(@json)
        to_jsonb(@text); to_jsonb(@ints); to_jsonb(@ts); to_jsonb(@tz); to_jsonb(@span)
        jsonb_build_object('k', @int, 'j', @json); jsonb_build_array(@text, @bool, @date)
        jsonb_extract_path(@json, 'b', 'c'); @json::text::jsonb; coalesce(@json, '{}')
        to_jsonb(row(@int, @text))""",
    "ints": """ARRAY[@int, @int]::bigint[]; @ints || @ints; @ints || @int::bigint; @ints[2:3]
        @ints[:@small]; array_append(@ints, @int::bigint); array_prepend(@int::bigint, @ints)
        array_remove(@ints, 5::bigint); array_replace(@ints, 5::bigint, @int::bigint)
        @ints::text::bigint[]""",
    "words": """string_to_array(@text, @text); regexp_split_to_array(@text, @pattern)
        regexp_match(@text, @pattern); ARRAY[@text, @text]; array_cat(@words, @words)
        @words || @text; @ints::text[]; array_remove(@words, NULL)""",
}
_FORMS = {kind: [form.strip() for form in re.split("[;\n]", all)] for kind, all in FORMS.items()}


def each_form(seed: int, depth: int) -> list[str]:
    """Every form once, with arguments that nest up to `depth` further forms."""
    draw = random.Random(seed)
    return [_fill(form, depth, draw) for forms in _FORMS.values() for form in forms]


def _fill(form: str, depth: int, draw: random.Random) -> str:
    def argument(hole: re.Match[str]) -> str:
        kind = hole[1]
        if kind not in _FORMS:
            return draw.choice(LEAVES[kind])
        if depth > 0 and draw.random() < 0.6:
            return f"({_fill(draw.choice(_FORMS[kind]), depth - 1, draw)})"
        # The first leaf is a column, which has the most values.
        return f"({draw.choice([LEAVES[kind][0], draw.choice(LEAVES[kind])])})"

    return re.sub(r"@([a-z]+)", argument, form)
