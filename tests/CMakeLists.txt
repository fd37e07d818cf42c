# Programs that tests start. Each has a variable, such as REDIS_CLI; see also support/paths.h.
foreach(tool promtool nginx haproxy etcd etcdctl redis-server redis-cli)
  string(MAKE_C_IDENTIFIER ${tool} variable)
  string(TOUPPER ${variable} variable)
  find_program(${variable} ${tool})
  string(APPEND tool_paths "\"${${variable}}\",")
endforeach()

# From fast to slow; each folder registers its tests with kv739_test().
add_subdirectory(support)
add_subdirectory(unit/support)
add_subdirectory(unit/raft)
add_subdirectory(unit/kv)
add_subdirectory(unit/server)
add_subdirectory(unit/client/backup/files)
add_subdirectory(unit/client)
add_subdirectory(unit/client/command)
add_subdirectory(unit/client/backup/storages)
add_subdirectory(simulation)
add_dependencies(tests_simulation kv739-sim kv739-large-cluster)
add_subdirectory(integration)
add_subdirectory(fault)
add_subdirectory(redis)
add_subdirectory(fuzz)
if(KV739_BUILD_BENCHMARKS)
  find_package(benchmark CONFIG REQUIRED)
  add_subdirectory(benchmark)
endif()

# Includes follow support/includes.txt, and the check notices when they do not.
add_test(NAME include_direction
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/check_includes.sh ${PROJECT_SOURCE_DIR})
add_test(NAME include_direction_check
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/check_includes_test.sh)
set_tests_properties(include_direction include_direction_check PROPERTIES LABELS includes TIMEOUT 60)

# Packages are optimized and hardened, and the check notices when they are not.
if(CMAKE_BUILD_TYPE STREQUAL RelWithDebInfo AND NOT KV739_SANITIZE AND NOT KV739_PRODUCTION)
  add_test(NAME package_flags_test
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/package_flags_test.sh ${PROJECT_BINARY_DIR})
  set_tests_properties(package_flags_test PROPERTIES LABELS unit TIMEOUT 120)
endif()

add_test(NAME run_script_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/run_script_test.sh)
add_test(NAME system_update_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/system_update_test.sh)
set_tests_properties(run_script_test system_update_test PROPERTIES LABELS unit TIMEOUT 300)
add_test(NAME python_sources_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/integration/python/sources.py)
set_tests_properties(python_sources_test PROPERTIES LABELS unit TIMEOUT 120)

# Pages name tests, files and other pages that exist, and the check notices when
# they do not.
add_test(NAME docs_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/check_docs.sh)
add_test(NAME docs_check
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/check_docs_test.sh)
set_tests_properties(docs_test docs_check PROPERTIES LABELS docs TIMEOUT 60)
