# kv739_test(name SOURCES ... LIBS ... [LABELS ...] [TIMEOUT s]): one gtest
# program, registered with ctest as one test named like the program. The name
# of its folder (raft, kv, server, ...) is a label too.
find_package(GTest CONFIG REQUIRED)
# It finds the threads itself, and the precompiled header already has that macro.
set_property(TARGET GTest::gtest PROPERTY INTERFACE_COMPILE_OPTIONS "")

# kv739_label(label tests...): the target tests_LABEL builds the programs of a label.
# docs/internals/testing.md lists the labels.
function(kv739_label label)
  string(REPLACE "/" "_" target tests_${label})
  if(NOT TARGET ${target})
    add_custom_target(${target})
  endif()
  foreach(name ${ARGN})
    set_property(TEST ${name} APPEND PROPERTY LABELS ${label})
    get_property(program GLOBAL PROPERTY KV739_PROGRAM_OF_${name})
    add_dependencies(${target} ${program})
  endforeach()
endfunction()

# A real cluster is five processes and their disk writes, so ctest runs only a few at once.
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
math(EXPR clusters "${cores} / 2 + 1")
set(KV739_TEST_CLUSTERS ${clusters} CACHE STRING "How many tests with real clusters run at once")
set(CTEST_RESOURCE_SPEC_FILE ${PROJECT_BINARY_DIR}/test_resources.json)
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE} CONTENT [[
{"version": {"major": 1, "minor": 0},
 "local": [{"clusters": [{"id": "0", "slots": @KV739_TEST_CLUSTERS@}]}]}
]])

# Applies that limit to the tests that this directory has added. A busy host makes them several
# times slower, and their time limit only ends a test that hangs, so it is at least 15 minutes.
function(kv739_limit_clusters)
  get_directory_property(tests TESTS)
  set_tests_properties(${tests} PROPERTIES RESOURCE_GROUPS clusters:1)
  foreach(test ${tests})
    get_test_property(${test} TIMEOUT timeout)
    if(NOT timeout GREATER 900)
      set_tests_properties(${test} PROPERTIES TIMEOUT 900)
    endif()
  endforeach()
endfunction()

# All that ctest needs, and nothing else: no benchmarks.
add_custom_target(kv739_all_tests)
# Of that, what the labels `integration` and `fault` need.
add_custom_target(kv739_cluster_tests)
add_dependencies(kv739_all_tests kv739_cluster_tests)

# Programs through which exceptions of libraries fly (JSON, YAML, CLI11, Boost).
set(KV739_THROWING_TESTS "^(command|gateway|outer|integration|binding|fuzz_regression|server_peer)_|^kv739_(fault|grow|model|scale)$")

# Sources of tests are not optimized: compiling them takes longer than running
# them. What they test is compiled as for users. Sources that compute much are
# named after OPTIMIZED in kv739_tests().
function(kv739_test_options program)
  kv739_warnings(${program})
  kv739_seldom(${program} ONCE)
  target_compile_options(${program} PRIVATE $<$<BOOL:${KV739_PRODUCTION}>:-O0>)
  if(NOT program MATCHES "${KV739_THROWING_TESTS}")
    kv739_no_exceptions(${program})
    target_compile_options(${program} PRIVATE
      $<$<CONFIG:RelWithDebInfo>:-fno-asynchronous-unwind-tables>)
  endif()
endfunction()

# Each test with its program, so that ./run builds only what a selection of tests needs.
set(KV739_TEST_PROGRAMS ${PROJECT_BINARY_DIR}/test_programs.txt)
file(WRITE ${KV739_TEST_PROGRAMS} "")

# What all tests have, however their programs are made.
function(kv739_add_test name program)
  cmake_parse_arguments(T "" "TIMEOUT" "ARGS;LABELS" ${ARGN})
  if(NOT T_TIMEOUT)
    set(T_TIMEOUT 120)
  endif()
  if(KV739_COVERAGE OR KV739_SANITIZE)  # these take time
    math(EXPR T_TIMEOUT "4 * ${T_TIMEOUT}")
  endif()
  get_filename_component(folder ${CMAKE_CURRENT_SOURCE_DIR} NAME)
  get_property(covers TARGET ${program} PROPERTY KV739_COVERS)
  list(APPEND T_LABELS ${folder} ${covers})
  if(NOT T_LABELS MATCHES "(^|;)(integration|simulation|long)(;|$)")
    list(APPEND T_LABELS asan)
  endif()
  list(REMOVE_DUPLICATES T_LABELS)
  add_dependencies(kv739_all_tests ${program})
  if("integration" IN_LIST T_LABELS)
    add_dependencies(kv739_cluster_tests ${program})
  endif()
  add_test(NAME ${name} COMMAND ${program} ${T_ARGS} WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES TIMEOUT ${T_TIMEOUT})
  set_property(GLOBAL PROPERTY KV739_PROGRAM_OF_${name} ${program})
  file(APPEND ${KV739_TEST_PROGRAMS} "${name} ${program}\n")
  foreach(label ${T_LABELS})
    kv739_label(${label} ${name})
  endforeach()
  if(KV739_SANITIZE MATCHES "thread")
    set_tests_properties(${name} PROPERTIES ENVIRONMENT
      "TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/support/tsan_suppressions.txt")
  endif()
endfunction()

# kv739_encrypted_test(name program labels sources...): those tests again, on encrypted files
# (tests/support/security/test_keys.h).
function(kv739_encrypted_test name program labels)
  kv739_add_test(${name} ${program} ARGS ${ARGN} LABELS ${labels} TIMEOUT 600)
  set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT KV739_TEST_ENCRYPTED=1)
endfunction()

function(kv739_test name)
  cmake_parse_arguments(T "" "TIMEOUT" "SOURCES;LIBS;LABELS" ${ARGN})
  add_executable(${name} ${T_SOURCES})
  kv739_test_options(${name})
  target_link_libraries(${name} PRIVATE ${T_LIBS} kv739_planted_bug kv739_test_paths GTest::gmock_main)
  kv739_order_objects(${name})
  kv739_add_test(${name} ${name} TIMEOUT "${T_TIMEOUT}" LABELS ${T_LABELS})
endfunction()

# kv739_tests(program TESTS source... [SUPPORT source...] [SECOND source...]
#             [APART source...] [OPTIMIZED source...] [AT_MOST n] [PREFIX p]
#             LIBS ... [LABELS ...] [COVERS directory/...] [TIMEOUT s]):
# one program of many sources, which are compiled together, whatever their folder
# (kv739_unity). Each of TESTS is a test of its own for ctest, with the name of the
# source behind the prefix. Tests in SUPPORT get theirs from kv739_add_test(), with
# their sources as ARGS: those with another name, labels or time. `./run test PATH`
# selects tests by COVERS.
function(kv739_tests program)
  cmake_parse_arguments(T "" "TIMEOUT;PREFIX;AT_MOST" "TESTS;SUPPORT;SECOND;APART;OPTIMIZED;LIBS;LABELS;COVERS" ${ARGN})
  set(sources ${T_TESTS} ${T_SUPPORT})
  if(T_OPTIMIZED)
    list(REMOVE_ITEM sources ${T_OPTIMIZED})
    add_library(${program}_optimized OBJECT ${T_OPTIMIZED})
    kv739_warnings(${program}_optimized)
    kv739_unity(${program}_optimized MERGE ALL)
    kv739_no_exceptions(${program}_optimized)
    target_link_libraries(${program}_optimized PRIVATE ${T_LIBS})
    list(APPEND T_LIBS ${program}_optimized)
  endif()
  add_executable(${program} ${sources})
  set_property(TARGET ${program} PROPERTY KV739_COVERS ${T_COVERS})
  kv739_unity(${program} AT_MOST "${T_AT_MOST}" MERGE ALL SECOND ${T_SECOND} APART ${T_APART})
  kv739_test_options(${program})
  target_link_libraries(${program} PRIVATE ${T_LIBS} kv739_planted_bug kv739_test_paths kv739_test_main)
  kv739_order_objects(${program})
  foreach(source ${T_TESTS})
    cmake_path(GET source FILENAME file)
    cmake_path(GET source STEM name)
    kv739_add_test(${T_PREFIX}${name} ${program} ARGS ${file} TIMEOUT "${T_TIMEOUT}"
      LABELS ${T_LABELS})
  endforeach()
endfunction()
