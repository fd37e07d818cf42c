# Benchmarks of parts. Those of whole clusters: `kv739 bench`, and compare.sh
# for it side by side with etcd.

# Google Benchmark's macros use __COUNTER__.
set_property(TARGET benchmark::benchmark_main APPEND PROPERTY INTERFACE_COMPILE_OPTIONS
  $<$<CXX_COMPILER_ID:Clang>:-Wno-c2y-extensions>)

# Those that ./run bench runs and holds against baseline.json; each measures
# the machine too (calibration.cc).
function(kv739_benchmark name)
  add_executable(${name} ${name}.cc calibration.cc)
  kv739_warnings(${name})
  target_link_libraries(${name} PRIVATE ${ARGN} PkgConfig::XXHASH benchmark::benchmark_main)
endfunction()
kv739_benchmark(core_bench kv739_raft)
kv739_benchmark(log_bench kv739_wal)
kv739_benchmark(apply_bench kv739_memory_engine absl::str_format)
kv739_benchmark(codec_bench kv739_server)
kv739_benchmark(client_bench kv739_client_core)
kv739_benchmark(planner_bench kv739_server)
kv739_benchmark(snapshot_bench kv739_server GTest::gtest)

# With the allocator of the servers.
if(TARGET PkgConfig::JEMALLOC)
  target_link_libraries(apply_bench PRIVATE PkgConfig::JEMALLOC)
endif()

# The program that instructions.py counts.
add_executable(request_path request_path.cc)
kv739_warnings(request_path)
target_link_libraries(request_path PRIVATE kv739_world
  $<TARGET_NAME_IF_EXISTS:PkgConfig::JEMALLOC>)

# The write-ahead log against RocksDB, on a disk; run it by hand.
add_executable(wal_bench wal_bench.cc)
kv739_warnings(wal_bench)
target_link_libraries(wal_bench PRIVATE kv739_wal RocksDB::rocksdb-shared)
# The least that a large value can cost; run it by hand.
add_executable(floor_bench floor_bench.cc)
kv739_warnings(floor_bench)
target_link_libraries(floor_bench PRIVATE absl::strings PkgConfig::XXHASH Threads::Threads
  benchmark::benchmark_main)
# Forms of RocksDB's files; run it by hand.
add_executable(table_bench table_bench.cc)
kv739_warnings(table_bench)
target_link_libraries(table_bench PRIVATE kv739_kv absl::str_format)
# Real servers: the log, snapshots, restarts and stops; run it by hand.
add_executable(upkeep_bench upkeep_bench.cc upkeep_idle.cc)
kv739_unity(upkeep_bench)
kv739_warnings(upkeep_bench)
target_link_libraries(upkeep_bench PRIVATE kv739_test_cluster CLI11::CLI11 absl::str_format)
# `kv739 bench` for Redis and ZooKeeper: compare.sh runs it.
add_executable(rival_bench rival_bench.cc rival_protocols.cc $<TARGET_OBJECTS:kv739_load>)
kv739_warnings(rival_bench)
target_link_libraries(rival_bench PRIVATE kv739_command kv739_api kv739_client_full)
# The client of overload.py.
add_executable(overload_driver overload_driver/main.cc overload_driver/redis_pool.cc
  rival_protocols.cc)
kv739_warnings(overload_driver)
target_link_libraries(overload_driver PRIVATE kv739_load kv739_api kv739_client_full CLI11::CLI11
  nlohmann_json::nlohmann_json)
# Transactions and watches, side by side with etcd; run it by hand.
add_executable(model_bench model/etcd_store.cc model/kv739_store.cc model/measurements.cc
  model/model_bench.cc)
kv739_unity(model_bench)
kv739_warnings(model_bench)
target_link_libraries(model_bench PRIVATE kv739_model_harness kv739_etcd_proto CLI11::CLI11
  absl::str_format)
# The client of wide_table.py. It uses only the shared library's public calls, so that it can
# measure another build.
add_executable(wide_driver wide_driver/etcd_store.cc wide_driver/kv739_store.cc wide_driver/main.cc
  wide_driver/redis_store.cc)
kv739_unity(wide_driver)
kv739_warnings(wide_driver)
target_include_directories(wide_driver PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(wide_driver PRIVATE 739kv kv739_etcd_proto absl::strings Threads::Threads)
