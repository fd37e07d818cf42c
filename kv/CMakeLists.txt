add_compile_options(${KV739_COVERAGE_OPTIONS})

# What a group replicates. kv739_common is the part that clients share.
file(GLOB common_sources CONFIGURE_DEPENDS base/*.cc net/*.cc cluster/*.cc request/*.cc
  watch/*.cc)
kv739_library(kv739_common ${common_sources})
target_link_libraries(kv739_common PUBLIC absl::status absl::statusor absl::strings
  absl::any_invocable absl::cleanup absl::flat_hash_map absl::flat_hash_set absl::inlined_vector absl::span
  PkgConfig::XXHASH OpenSSL::SSL OpenSSL::Crypto Threads::Threads resolv)
kv739_unity(kv739_common MERGE ALL)
if(KV739_CLIENT_ONLY)
  return()
endif()

file(GLOB collection_sources CONFIGURE_DEPENDS collection/*.cc)
kv739_library(kv739_collection ${collection_sources})
kv739_unity(kv739_collection)
target_link_libraries(kv739_collection PUBLIC kv739_common absl::node_hash_map)

# Escaping and UTF-8 checks, which run for each key; sizes and durations.
kv739_library(kv739_text text/text.cc text/units.cc)
kv739_unity(kv739_text)
target_link_libraries(kv739_text PUBLIC absl::strings absl::str_format absl::time PRIVATE Boost::headers)

# The JSON of operations, transactions and events.
file(GLOB json_sources CONFIGURE_DEPENDS text/*json*.cc)
kv739_library(kv739_json ${json_sources})
kv739_unity(kv739_json)
kv739_seldom(kv739_json)
target_link_libraries(kv739_json PUBLIC kv739_common kv739_text nlohmann_json::nlohmann_json)

# The WAL needs the ledger and the master keys, but not RocksDB.
kv739_library(kv739_space store/space_ledger.cc store/encryption.cc)
kv739_no_exceptions(kv739_space)
target_link_libraries(kv739_space PUBLIC kv739_common absl::function_ref absl::status absl::strings Threads::Threads)

file(GLOB sources CONFIGURE_DEPENDS apply/*.cc read/*.cc store/*.cc format/*.cc directory/*.cc slots/*.cc
  index/*.cc expiry/*.cc feed/*.cc transaction/*.cc survey/*.cc snapshot/*.cc upgrade/*.cc)
list(FILTER sources EXCLUDE REGEX "/store/(space_ledger|encryption)\\.cc$")
kv739_library(kv739_kv ${sources})
target_compile_definitions(kv739_kv PRIVATE $<$<CONFIG:Debug>:KV739_DEBUG>)
kv739_unity(kv739_kv MERGE apply read format slots index expiry feed transaction survey UNITS "directory,snapshot,upgrade"
  APART snapshot/snapshot_chunk.cc)
kv739_no_exceptions(kv739_kv)
target_link_libraries(kv739_kv PUBLIC kv739_raft kv739_collection kv739_space absl::function_ref absl::span
  absl::inlined_vector RocksDB::rocksdb-shared PkgConfig::ZSTD PRIVATE Boost::headers)
