# Tests of lib739kv. Those of the C interface link the shared library beside
# the full protobuf runtime and the same .proto files, as a program may.
add_library(kv739_fake_server STATIC ${PROJECT_SOURCE_DIR}/tests/support/fake_kv_server.cc)
kv739_test_options(kv739_fake_server)
target_link_libraries(kv739_fake_server PUBLIC kv739_proto kv739_common)

# The parts without sockets.
kv739_tests(client_parts_tests PREFIX client_
  TESTS routing_test.cc session_test.cc timer_wheel_test.cc wake_up_test.cc engine_test.cc engine_map_test.cc
    engine_random_test.cc lock_test.cc now_test.cc range_and_token_test.cc server_health_test.cc
    first_call_test.cc
  OPTIMIZED engine_random_test.cc
  COVERS client/
  LIBS kv739_client_full LABELS unit)

# The C interface.
kv739_tests(client_api_tests PREFIX client_
  TESTS classic_test.cc handle_test.cc callbacks_test.cc scan_test.cc membership_test.cc fork_test.cc
    coexistence_test.cc connect_test.cc batch_test.cc execute_test.cc observe_test.cc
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
