# Fuzz targets, a file each. With clang (preset fuzz) each is a program of
# libFuzzer's, fuzz_<target>; with any compiler all of them are in the tests
# below, which run the corpus and a bounded number of mutations of it. Those
# with gRPC's threads are in a program of their own.
set(fuzz_targets backup_files c_api client_frames client_payloads codecs collection_pages directory encrypted_files host_peers http_requests import_files openings peer_frames raft_core redis_batches redis_commands snapshot_stream state_machine text_files wal_recovery)
set(core_targets ${fuzz_targets})
list(REMOVE_ITEM core_targets c_api)
set(core_libs kv739_server kv739_wal_test_support kv739_test_certificates Boost::headers)
list(APPEND core_libs kv739_memory_engine kv739_raft_describe kv739_records kv739_backup_files kv739_redis)
set(c_api_libs kv739_fake_server 739kv)

set(sources ${core_targets})
list(TRANSFORM sources APPEND .cc)
kv739_test(fuzz_regression_test SOURCES regression_test.cc fuzz.cc ${sources}
  LIBS ${core_libs} GTest::gtest LABELS unit TIMEOUT 300)
kv739_test(fuzz_c_api_regression_test SOURCES regression_test.cc fuzz.cc c_api.cc
  LIBS ${c_api_libs} absl::strings GTest::gtest LABELS unit TIMEOUT 120)
kv739_unity(fuzz_regression_test SECOND raft_core.cc snapshot_stream.cc)
kv739_unity(fuzz_c_api_regression_test)

if(KV739_FUZZ)
  foreach(target ${fuzz_targets})
    add_executable(fuzz_${target} libfuzzer_main.cc fuzz.cc ${target}.cc)
    kv739_warnings(fuzz_${target})
    if(target STREQUAL c_api)
      target_link_libraries(fuzz_${target} PRIVATE ${c_api_libs} absl::strings)
    else()
      target_link_libraries(fuzz_${target} PRIVATE ${core_libs})
    endif()
    target_link_options(fuzz_${target} PRIVATE -fsanitize=fuzzer)
  endforeach()
endif()
