# kv739-fault: clients against a cluster to whose servers faults are done; see
# fault_run.cc. The tests are short forms of it, `./run fault` is the long one.
add_library(kv739_disk_shim MODULE disk_shim.cc)
set_target_properties(kv739_disk_shim PROPERTIES PREFIX "" OUTPUT_NAME kv739-disk-shim)
kv739_warnings(kv739_disk_shim)
target_include_directories(kv739_disk_shim PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(kv739_disk_shim PRIVATE ${CMAKE_DL_LIBS})

add_executable(kv739_fault damage_faults.cc disk_faults.cc fault_run.cc member_faults.cc
  network.cc network_faults.cc process_faults.cc report.cc world.cc)
set_target_properties(kv739_fault PROPERTIES OUTPUT_NAME kv739-fault)
kv739_unity(kv739_fault)
kv739_test_options(kv739_fault)
target_link_libraries(kv739_fault PRIVATE kv739_test_cluster CLI11::CLI11)
add_dependencies(kv739_fault kv739_disk_shim)
add_dependencies(kv739_cluster_tests kv739_fault)

# A cluster that grows and shrinks; `growth_test` is a short form of it.
add_executable(kv739_grow grow_run.cc report.cc)
set_target_properties(kv739_grow PROPERTIES OUTPUT_NAME kv739-grow)
kv739_unity(kv739_grow)
kv739_test_options(kv739_grow)
target_link_libraries(kv739_grow PRIVATE kv739_test_cluster CLI11::CLI11)

function(kv739_fault_test name)
  add_test(NAME ${name} COMMAND kv739_fault --faults ${ARGN})
  # 77: the machine lacks the right; ctest says so.
  set_tests_properties(${name} PROPERTIES LABELS fault TIMEOUT 300 SKIP_RETURN_CODE 77)
endfunction()
kv739_fault_test(fault_kills kill-leader,kill-random,kill-all --seconds 3)
kv739_fault_test(fault_pauses pause --seconds 3)
kv739_fault_test(fault_network partition,one-way,slow --seconds 3)
kv739_fault_test(fault_disks disk-full,fsync-error,fsync-stall --seconds 3)
kv739_fault_test(fault_damage flip,cut --seconds 3)
kv739_fault_test(fault_members membership --seconds 3)

# Of `ctest -L long`.
add_test(NAME fault_mix COMMAND kv739_fault --faults mix --seconds 120)
set_tests_properties(fault_mix PROPERTIES LABELS "fault;long" TIMEOUT 900 SKIP_RETURN_CODE 77)

# kv739-grow is built only when these run.
add_test(NAME grow_build
  COMMAND flock ${PROJECT_BINARY_DIR}.lock ${CMAKE_COMMAND} --build ${PROJECT_BINARY_DIR} --target kv739_grow)
set_tests_properties(grow_build PROPERTIES LABELS long TIMEOUT 900 FIXTURES_SETUP grow)
add_test(NAME grow_and_shrink COMMAND kv739_grow --servers 15 --kill-every 5)
add_test(NAME grow_despite_restarts COMMAND kv739_grow --servers 10 --default-settings
  --grow-only --kill-group 0 --kill-every 16 --minutes 3)
set_tests_properties(grow_and_shrink grow_despite_restarts PROPERTIES LABELS "fault;long" TIMEOUT 1800
  FIXTURES_REQUIRED grow)

add_test(NAME soak COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak/soak.py --build ${PROJECT_BINARY_DIR})
add_test(NAME full_disks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak/full_disks.py --build ${PROJECT_BINARY_DIR})
add_test(NAME file_systems COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/soak/file_systems.py --build ${PROJECT_BINARY_DIR})
set_tests_properties(soak full_disks file_systems PROPERTIES LABELS "fault;long" TIMEOUT 3000 SKIP_RETURN_CODE 77 ENVIRONMENT
  "PYTHONDONTWRITEBYTECODE=1;PYTHONPATH=${PROJECT_SOURCE_DIR}/client/python;LD_LIBRARY_PATH=${PROJECT_BINARY_DIR}/client")

add_subdirectory(model)

kv739_limit_clusters()
