# Time to live, transactions, locks, watches and backups on real servers.
kv739_library(kv739_model_harness calls.cc harness.cc)
kv739_unity(kv739_model_harness)
kv739_seldom(kv739_model_harness ONCE)
target_link_libraries(kv739_model_harness PUBLIC kv739_test_cluster kv739_common)

kv739_library(kv739_list_history list_history.cc)
kv739_seldom(kv739_list_history)
target_link_libraries(kv739_list_history PUBLIC absl::status absl::strings)
kv739_test(list_history_test SOURCES list_history_test.cc LIBS kv739_list_history LABELS unit)

function(kv739_model_program name)
  add_executable(kv739_${name} ${ARGN})
  set_target_properties(kv739_${name} PROPERTIES OUTPUT_NAME kv739-${name}
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/fault)
  kv739_unity(kv739_${name})
  kv739_test_options(kv739_${name})
  target_link_libraries(kv739_${name} PRIVATE kv739_model_harness CLI11::CLI11)
endfunction()

kv739_model_program(model contention_check.cc list_check.cc lock_check.cc model_run.cc
  slot_mover.cc transfer_check.cc watch_check.cc backup/backup_run.cc backup/commands.cc
  backup/restore_faults.cc backup/row.cc backup/source.cc)
target_link_libraries(kv739_model PRIVATE kv739_list_history)
add_dependencies(kv739_cluster_tests kv739_model)
add_test(NAME fault_data_model COMMAND kv739_model --seconds 12
  --checks transfers,lists,locks,watches)
# Separately: a transaction loses its place in a queue when a leader dies or a commit
# takes half a second, so on a busy machine fairness would be a matter of luck.
add_test(NAME fault_contention COMMAND kv739_model --seconds 3 --checks contention --kill-every 0)
set_tests_properties(fault_data_model fault_contention PROPERTIES LABELS fault TIMEOUT 600)
add_test(NAME fault_data_model_long COMMAND kv739_model --seconds 300)
set_tests_properties(fault_data_model_long PROPERTIES LABELS "fault;long" TIMEOUT 1200
  RUN_SERIAL ON)
add_test(NAME fault_backup COMMAND kv739_model backup --short)
set_tests_properties(fault_backup PROPERTIES LABELS "fault;long" TIMEOUT 600)
add_test(NAME fault_backup_long COMMAND kv739_model backup)
set_tests_properties(fault_backup_long PROPERTIES LABELS "fault;long" TIMEOUT 1800 RUN_SERIAL ON)

# kv739-scale is built only when it runs.
kv739_model_program(scale scale_run.cc)
add_test(NAME scale_build
  COMMAND flock ${PROJECT_BINARY_DIR}.lock ${CMAKE_COMMAND} --build ${PROJECT_BINARY_DIR} --target kv739_scale)
set_tests_properties(scale_build PROPERTIES LABELS long TIMEOUT 900 FIXTURES_SETUP scale)
add_test(NAME scale_expiry_and_watchers COMMAND kv739_scale)
set_tests_properties(scale_expiry_and_watchers PROPERTIES LABELS "fault;long" TIMEOUT 1800
  FIXTURES_REQUIRED scale RUN_SERIAL ON)

kv739_limit_clusters()
