// Why tests of clients fail or are skipped, by their names.
export type Reasons = readonly (readonly [tests: RegExp, reason: string])[];

export const REDIS_OM_REASONS: Reasons = [
  [/an exact match and stop words/, "they expect a syntax error, but a phrase may have stop words here"],
];

export const NODE_REDIS_REASONS: Reasons = [
  [/^(AGGREGATE WITHCURSOR|FT\.CURSOR) /, "no cursors"],
  [/^FT\.CONFIG /, "no FT.CONFIG"],
  [/^FT\.(DICT|SPELLCHECK|SUG|SYN)/, "no spelling, suggestions or synonyms"],
  [/^EXPLAIN client/, "FT.EXPLAIN has another format"],
  [/^INFO client/, "FT.INFO has 0 for the statistics that only Redis keeps, and always names the language"],
];

export const REDIS_PY_REASONS: Reasons = [
  [/^test_(clear|toggle)$/, "redis-py skips them on every server"],
  [/^test_json_set_fpha/, "skipped: FPHA needs Redis 8.8"],
  [/^test_(svs_vamana|hnsw_sq8)_/, "skipped: approximate and compressed vectors need Redis 8"],
  [/^test_(basic_)?hybrid_search/, "skipped: FT.HYBRID needs Redis 8.4"],
  [/^test_(aliaslist|aggregations_collect_|aggregation_invalid_zero_limit)/, "skipped: these commands need Redis 8"],
  [
    /_with_(new_default_scorer|removed_ftconfig|u?int8_type)$|^test_info_exposes_search_info$/,
    "skipped: the version is below 8",
  ],
  [/^test_search_query_with_timeout/, "skipped: the version is below 8; steps limit a query here, and time does not"],
  [
    /^test_(scores|scorer|aggregations_add_scores)$/,
    "they expect the exact scores of Redis 7.4; the default is BM25STD, as in Redis 8",
  ],
  [
    /^test_client$/,
    "FT.INFO has 0 for the statistics that only Redis keeps, and SLOP 100 does not reach into the next field",
  ],
  [/^test_summarize$/, "passages have other bounds"],
  [/^test_dialect$/, "FT.EXPLAIN has another format, and dialect 1 accepts parameters"],
  [/^test_(auto_complete|spell_?check|dict_operations|phonetic_matcher)/, "no suggestions, spelling or phonetics"],
  [/^test_(synupdate|syndump|parsed_commands_execute_in_pipeline)$/, "no synonyms"],
  [/^test_search_(non_english_stemming|stemming_indonesian|query_language|language_field)$/, "only English has stems"],
  [/^test_geoshape/, "no GEOSHAPE"],
  [/^test_profile/, "no FT.PROFILE: its times would differ between replicas"],
  [/^test_(config|dialect_config)$/, "no FT.CONFIG"],
  [/^test_expire$/, "no TEMPORARY indexes, and no FT.DEBUG"],
  [/^test_get$/, "no FT.MGET, which Redis has deprecated"],
];
