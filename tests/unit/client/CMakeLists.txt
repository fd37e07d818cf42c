# Tests of lib739kv. Those of the C interface link the shared library beside
# the full protobuf runtime and the same .proto files, as a program may.
add_library(kv739_fake_server STATIC ${PROJECT_SOURCE_DIR}/tests/support/fake_kv_server.cc)
kv739_test_options(kv739_fake_server)
target_link_libraries(kv739_fake_server PUBLIC kv739_proto kv739_common)

# The parts without sockets.
kv739_tests(client_parts_tests PREFIX client_
  TESTS engine/routing_test.cc engine/session_test.cc engine/timer_wheel_test.cc runtime/wake_up_test.cc engine/engine_test.cc engine/engine_map_test.cc
    engine/engine_random_test.cc coordination/lock_test.cc runtime/now_test.cc engine/range_and_token_test.cc engine/server_health_test.cc
    engine/first_call_test.cc engine/engine_witness_test.cc
  OPTIMIZED engine/engine_random_test.cc
  COVERS client/
  LIBS kv739_client_full LABELS unit)

# The C interface.
kv739_tests(client_api_tests PREFIX client_
  TESTS api/classic_test.cc api/handle_test.cc api/callbacks_test.cc api/scan_test.cc api/membership_test.cc api/fork_test.cc
    api/coexistence_test.cc api/connect_test.cc api/batch_test.cc api/execute_test.cc api/observe_test.cc
  COVERS client/
  LIBS kv739_fake_server 739kv LABELS unit)

add_executable(client_header_test header_test.c header_extern_c.cc)
target_compile_options(client_header_test PRIVATE $<$<COMPILE_LANGUAGE:C>:-std=c99>
  -Wall -Wextra -Wpedantic -Werror)
target_link_libraries(client_header_test PRIVATE kv739::739kv)
add_dependencies(kv739_all_tests client_header_test)
add_test(NAME client_header_test COMMAND client_header_test)
set_tests_properties(client_header_test PROPERTIES TIMEOUT 30 LABELS unit)

set(package_flags "")
if(KV739_SANITIZE)
  set(package_flags "-fsanitize=${KV739_SANITIZE}")
endif()
add_test(NAME client_package_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/package_test.sh
  ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR} ${CMAKE_COMMAND} ${CMAKE_C_COMPILER}
  ${CMAKE_CXX_COMPILER} "${package_flags}")
set_tests_properties(client_package_test PROPERTIES TIMEOUT 300 LABELS unit)
add_test(NAME client_only_test COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/client_only_test.sh
  ${PROJECT_SOURCE_DIR} ${CMAKE_COMMAND} ${CMAKE_C_COMPILER} ${CMAKE_CXX_COMPILER})
set_tests_properties(client_only_test PROPERTIES TIMEOUT 120 LABELS unit)
