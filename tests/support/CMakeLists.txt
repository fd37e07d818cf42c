# What tests share. kv739_test_history and kv739_test_process are free of the
# product; kv739_test_cluster drives real servers through lib739kv.
kv739_library(kv739_test_history history/append_history.cc history/history.cc history/linearizability.cc history/real_time.cc
  history/version_history.cc)
kv739_unity(kv739_test_history)
target_link_libraries(kv739_test_history PUBLIC absl::strings absl::str_format
  absl::synchronization)

kv739_library(kv739_test_process process/ports.cc process/private_world.cc process/process.cc process/tcp.cc)
kv739_unity(kv739_test_process)
kv739_seldom(kv739_test_process ONCE)
target_link_libraries(kv739_test_process PUBLIC absl::cleanup absl::status absl::statusor
  absl::strings absl::time)

# Made in the process, for tests that do not start the kv739 command.
kv739_library(kv739_test_certificates security/certificates.cc security/pki.cc)
kv739_unity(kv739_test_certificates MERGE ALL)
kv739_seldom(kv739_test_certificates ONCE)
target_link_libraries(kv739_test_certificates PUBLIC kv739_test_process kv739_common OpenSSL::Crypto)

kv739_library(kv739_test_paths process/paths.cc)
kv739_seldom(kv739_test_paths ONCE)
target_compile_definitions(kv739_test_paths PRIVATE KV739_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
  KV739_BUILD_DIR="${PROJECT_BINARY_DIR}" KV739_TOOLS=${tool_paths})

# main() of programs with the tests of several sources.
kv739_library(kv739_test_main test_main.cc)
kv739_seldom(kv739_test_main ONCE)
target_link_libraries(kv739_test_main PUBLIC GTest::gmock)

add_library(kv739_planted_bug OBJECT planted_bug.cc)
kv739_warnings(kv739_planted_bug)

# The disk of a write-ahead log, in memory, with faults.
kv739_library(kv739_fake_disk storage/fake_file_system.cc)
kv739_no_exceptions(kv739_fake_disk)
target_link_libraries(kv739_fake_disk PUBLIC kv739_wal)

# Ends a test in which one key and nonce encrypt different bytes.
kv739_library(kv739_nonce_watch security/nonce_watch.cc)
kv739_no_exceptions(kv739_nonce_watch)
target_link_libraries(kv739_nonce_watch PUBLIC OpenSSL::Crypto PkgConfig::XXHASH)
foreach(name EVP_CipherInit_ex EVP_CipherUpdate EVP_CipherFinal_ex RAND_bytes)
  target_link_options(kv739_nonce_watch INTERFACE
    LINKER:--wrap=${name} LINKER:--undefined=__wrap_${name})
endforeach()

# A store in memory.
kv739_library(kv739_memory_engine storage/memory_engine.cc)
kv739_no_exceptions(kv739_memory_engine)
target_link_libraries(kv739_memory_engine PUBLIC kv739_kv)

# Raft's messages and state as text.
kv739_library(kv739_raft_describe raft/raft_describe.cc)
kv739_no_exceptions(kv739_raft_describe)
target_link_libraries(kv739_raft_describe PUBLIC kv739_raft)

kv739_library(kv739_test_cluster process/client.cc process/cluster.cc process/scrape.cc process/workload.cc)
kv739_unity(kv739_test_cluster)
kv739_seldom(kv739_test_cluster ONCE)
target_link_libraries(kv739_test_cluster PUBLIC kv739_test_history kv739_test_process
  kv739_test_paths kv739_proto 739kv absl::status absl::statusor absl::time)
# The programs that the tests start are built with them.
add_dependencies(kv739_test_cluster kv739d kv739 kv739-backup)
