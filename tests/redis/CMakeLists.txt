# The Redis listener of real servers.
add_executable(kv739_check_history check_history.cc)
set_target_properties(kv739_check_history PROPERTIES OUTPUT_NAME kv739-check-history)
kv739_test_options(kv739_check_history)
target_link_libraries(kv739_check_history PRIVATE kv739_test_history)
add_dependencies(kv739_cluster_tests kv739_check_history)

function(kv739_redis_test name labels script)
  add_test(NAME ${name}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${script} --build ${PROJECT_BINARY_DIR} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS "redis;${labels}" TIMEOUT 600
    ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endfunction()

kv739_redis_test(redis_differential integration differential.py Differential)
kv739_redis_test(redis_differential_check integration differential.py PlantedFaults)
kv739_redis_test(redis_differential_long "integration;long" differential.py
  --first-seed 100 --seeds 500 Differential)
kv739_redis_test(redis_faults fault faults.py Faults)
kv739_redis_test(redis_faults_check fault faults.py PlantedFaults)
kv739_redis_test(redis_faults_long "fault;long" faults.py --kills 45 Faults)
kv739_redis_test(redis_queues fault queues.py Queues FullDisk)
kv739_redis_test(redis_largest_commands "integration;serial" queues.py LargestCommands)
# They must meet the default deadline, which needs two cores.
set_tests_properties(redis_largest_commands PROPERTIES RUN_SERIAL ON)
kv739_redis_test(redis_at_leader fault at_leader.py)
kv739_redis_test(first_request_test integration first_request.py)
kv739_redis_test(redis_messages integration messages.py)
kv739_redis_test(redis_collections integration stored_collections.py)
add_executable(listing_program listing_program.c)
target_compile_options(listing_program PRIVATE -Wall -Wextra -Werror)
target_include_directories(listing_program PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(listing_program PRIVATE 739kv)
add_dependencies(kv739_cluster_tests listing_program)
kv739_redis_test(redis_large_hashes integration large_hashes.py)
kv739_redis_test(redis_database_prefix integration database_prefix.py)
kv739_redis_test(redis_watches integration watches.py)
kv739_redis_test(redis_listener integration listener.py)
kv739_redis_test(redis_sentinel integration sentinel.py
  Protocol Plain.test_kill WithTls.test_cut WithTls.test_first_is_not_ready)
kv739_redis_test(redis_sentinel_long "integration;long" sentinel.py --all-clients 1 Plain WithTls)
kv739_redis_test(redis_backlog integration backlog.py)
kv739_redis_test(redis_backlog_long "integration;long" backlog.py --jobs 100000)
set_tests_properties(redis_differential_long redis_faults_long PROPERTIES TIMEOUT 1800)

# Unchanged clients, against redis-server and then kv739.
add_executable(hiredis_program clients/hiredis_program.c)
target_compile_options(hiredis_program PRIVATE -Wall -Wextra -Werror)
target_link_libraries(hiredis_program PRIVATE PkgConfig::HIREDIS)
add_dependencies(kv739_cluster_tests hiredis_program)
kv739_redis_test(redis_clients integration clients/run.py quick)
kv739_redis_test(redis_clients_long "integration;long" clients/run.py frameworks)
kv739_redis_test(redis_clients_backlog_long "integration;long" clients/run.py backlog)
set_tests_properties(redis_clients_backlog_long PROPERTIES TIMEOUT 1800)
kv739_redis_test(redis_job_loss_long "fault;long" job_loss.py --jobs 10000 --kills 3 --stores kv739)

kv739_limit_clusters()
